//! Generates the manual's page of conditions from the table.

use std::collections::BTreeSet;
use std::{env, fs};

use super::{Condition, Row, Scope};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/conditions.md");
const INTRODUCTION: &str = "# Conditions

<!-- Generated from crates/node/src/conditions/table.rs by `UPDATE=1 cargo test -p cetera-node conditions`. -->

A *condition* is something about a member or a cluster that an operator may need to know. Every
[health check](../operations/monitoring.md#health-checks) follows from the tables below. The codes are stable, and
appear in `cetera status -w json`. A member's conditions also appear in its gauge `cetera_condition`.

| Effect | Meaning |
| --- | --- |
| Unhealthy | `cetera status` exits with 1. It may describe a member's condition by its consequence, such as `no_quorum`. |
| `/livez` | That check fails, and so does systemd's watchdog. This happens only if a restart helps. |
| `/readyz` | The named check fails. `fault_tolerance` applies only to voters. |
| `/health` | That check fails with the given reason, and so does `cetera ctl endpoint health`. |
| Not serving | The gRPC health service reports `NOT_SERVING`. |
| Error | `endpoint status` lists an error, as it does for every alarm. |
| No keys | The member rejects requests for keys. |
| Stale | The member [rejects requests that require a leader](../operations/monitoring.md#stale-members). |
| Unreliable | The member does not count toward the failures that the cluster can survive, and a shrink that keeps it waits. |
| Silent | The member acknowledges no write in time. Without a majority of other voters, the cluster is not available. |
";

fn effects(row: &Row) -> String {
    let named = |applies: bool, name: &str| applies.then(|| name.to_owned());
    let waiver =
        if row.waivers.is_empty() { String::new() } else { format!(", except with `{}`", row.waivers.join("` or `")) };
    let effects = [
        named(row.degrades, "Unhealthy"),
        named(row.needs_restart, "`/livez`"),
        row.readyz.map(|(check, _)| format!("`/readyz` (`{check}`)")),
        row.health.and_then(|reason| reason.split(':').next()).map(|reason| format!("`/health` (`{reason}`{waiver})")),
        named(row.is_not_serving, "Not serving"),
        named(row.error.is_some(), "Error"),
        named(row.withholds_keys, "No keys"),
        named(row.is_stale, "Stale"),
        named(row.is_unreliable, "Unreliable"),
        named(row.is_silent, "Silent"),
    ];
    let effects: Vec<String> = effects.into_iter().flatten().collect();
    let effects = if effects.is_empty() { "None".to_owned() } else { effects.join("; ") };
    format!("{effects}. {}", row.rationale).trim_end().to_owned()
}

/// Names example members, and formats the flags outside of code as code.
fn markdown(text: &str) -> String {
    let flag = |word: &str| match word.trim_end_matches(['.', ',', ';']) {
        flag if flag.starts_with("--") => word.replacen(flag, &format!("`{flag}`"), 1),
        _ => word.to_owned(),
    };
    let part = |(at, part): (usize, &str)| match at % 2 {
        0 => part.split(' ').map(flag).collect::<Vec<_>>().join(" "),
        _ => part.to_owned(),
    };
    text.split('`')
        .enumerate()
        .map(part)
        .collect::<Vec<_>>()
        .join("`")
        .replace("NAME", "m1")
        .replace("PAIR", "m1 and m2")
}

fn page() -> String {
    let table = |title: &str, of_cluster: bool| {
        let conditions = Condition::ALL.iter().filter(|it| (it.row().scope == Scope::Cluster) == of_cluster);
        let lines = conditions.map(|it| {
            let (code, row) = (it.code(), it.row());
            format!("| `{code}` | {} | {} | {} |", row.severity.name(), markdown(&row.text()), effects(row))
        });
        let lines = lines.collect::<Vec<_>>().join("\n");
        format!(
            "\n## {title}\n\n| Code | Severity | Meaning and remedy | Effects |\n| --- | --- | --- | --- |\n{lines}\n"
        )
    };
    [INTRODUCTION, &table("Conditions of a member", false), &table("Conditions of the cluster", true)].concat()
}

#[test]
fn the_page_is_current() {
    if env::var_os("UPDATE").is_some() {
        fs::write(PAGE, page()).expect("the page is writable");
    }
    assert!(fs::read_to_string(PAGE).is_ok_and(|text| text == page()), "{PAGE} is stale; run this test with UPDATE=1");
}

#[test]
fn codes_are_unique() {
    assert_eq!(Condition::ALL.iter().map(|it| it.code()).collect::<BTreeSet<_>>().len(), Condition::ALL.len());
}

//! Generates the manual's flag reference from the flag table, and checks that the page is current.

use std::fmt::Write as _;
use std::{env, fs};

use super::environment::variable_of;
use super::file::{COMMAND_LINE_ONLY, GROUPS};
use super::table::SECTIONS;
use super::{Effect, Flag, Kind};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/flags.md");

const INTRODUCTION: &str = "\
<!-- Generated from crates/config/src/flags/table.rs by `UPDATE=1 cargo test -p cetera-config flag_reference`. -->

# Server flags

This page lists the server's flags, as `cetera --help-all` does. A flag overrides its environment variable, and a
[configuration file](configuration.md#configuration-file) replaces all flags and variables. In that file, the key is the
flag's name unless the entry gives another; dots separate nested keys. `cetera config show` prints the values that a
server would use.

- Write a boolean as `--pre-vote` or `--pre-vote=false`. Its value needs the equals sign.
- Write a duration as `500ms`, `1h30m` or `7d`, and a size as `8GiB` or `2GB`. See [Values](configuration.md#values).
- The server also accepts [flags that etcd has removed](../contract/flags.md), such as `--experimental-*`.

The flags of the [command-line tools](command-line.md) and [proxies](../operations/proxy.md) are in their `--help`.
";

/// The guide that explains a flag, by the start of its name. The first match applies.
const GUIDES: [(&str, &str); 30] = [
    (
        "allow-managed-data-dir",
        "[Migrating from etcd](../operations/from-etcd.md#tools-that-delete-the-data-directory)",
    ),
    ("audit-log", "[Audit log](../operations/audit.md)"),
    ("auth-", "[Authentication](../operations/auth.md)"),
    ("auto-compaction-", "[Compaction](../operations/compaction.md)"),
    ("auto-tls", "[TLS](../operations/tls.md)"),
    ("backup-", "[Continuous backup](../operations/continuous-backup.md)"),
    ("cert-file", "[TLS](../operations/tls.md)"),
    ("client-cert-auth", "[TLS](../operations/tls.md)"),
    ("compact-when-full", "[Compaction](../operations/compaction.md#when-the-quota-is-used-up)"),
    ("compression", "[Compression](../operations/compression.md)"),
    ("console", "[Web console](../getting-started/console.md)"),
    ("force-new-cluster", "[Recovery](../operations/recovery.md)"),
    ("initial-cluster-replaces", "[Managing members manually](../operations/manual-membership.md#bootstrap-a-cluster)"),
    ("initial-cluster", "[Running a cluster](../operations/cluster.md#start-a-cluster)"),
    ("key-file", "[TLS](../operations/tls.md)"),
    ("leader-priority", "[Zones and regions](../operations/regions.md#choose-the-leader)"),
    ("listen-", "[Listeners](listeners.md)"),
    ("log-", "[Logs](../operations/monitoring.md#logs)"),
    ("memory-limit", "[Sizing](../operations/sizing.md#set-the-limit)"),
    ("metrics", "[Monitoring](../operations/monitoring.md)"),
    ("nospace-", "[Compaction](../operations/compaction.md#when-the-quota-is-used-up)"),
    ("peer-", "[TLS](../operations/tls.md)"),
    ("quota-", "[Compaction](../operations/compaction.md#when-the-quota-is-used-up)"),
    ("read-replica", "[Zones and regions](../operations/regions.md#read-replicas)"),
    ("restore-", "[Kubernetes](../operations/kubernetes.md)"),
    ("root-password-file", "[Authentication](../operations/auth.md)"),
    ("stalled-leader-", "[Slow disks](../operations/cluster.md#slow-disks)"),
    ("threads", "[Sizing](../operations/sizing.md#cpu)"),
    ("trusted-ca-file", "[TLS](../operations/tls.md)"),
    ("warning-", "[Slow requests](../operations/monitoring.md#slow-requests)"),
];

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for section in SECTIONS {
        let _ = write!(page, "\n## {}\n", section.title);
        section.flags.iter().for_each(|flag| page += &entry(flag));
    }
    page
}

fn entry(flag: &Flag) -> String {
    let Flag { name, default, .. } = flag;
    let mut text = format!("\n### `--{name}`\n\n");
    text += &match flag.effect {
        Effect::NoEffect => format!("**Has no effect;** changing it logs a warning. In etcd: {}", markdown(flag.help)),
        Effect::Active | Effect::Unused | Effect::Ignored => markdown(flag.help),
    };
    if let Some((_, guide)) = GUIDES.iter().find(|(start, _)| name.starts_with(start)) {
        let _ = write!(text, " See {guide}.");
    }
    let _ = write!(text, "\n\n- Value: {}", flag.unit.map_or_else(|| values(flag.kind), |it| it.syntax().into()));
    if !default.is_empty() {
        let _ = write!(text, "; the default is `{default}`");
    }
    // ETCD_VERSION does not set a flag.
    if *name != "version" {
        let _ = write!(text, "\n- Variable: `{}`", variable_of(name));
    }
    for (section, keys) in GROUPS {
        if let Some((key, _)) = keys.iter().find(|(_, flag)| flag == name) {
            let _ = write!(text, "\n- Configuration key: `{section}.{key}`");
        }
    }
    text + if COMMAND_LINE_ONLY.contains(name) { "\n- Not read from the configuration file\n" } else { "\n" }
}

fn values(kind: Kind) -> String {
    let text = match kind {
        Kind::Text => "text",
        Kind::Bool => "`true` or `false`",
        Kind::Int => "an integer",
        Kind::Uint => "a non-negative integer",
        Kind::Duration | Kind::Period => "a duration",
        Kind::Size => "a size, or `auto`",
        Kind::Urls => "comma-separated URLs",
        Kind::List => "a comma-separated list",
        Kind::Level => "a log level",
        Kind::Choice(choices) => return format!("`{}`", choices.join("` or `")),
    };
    text.to_owned()
}

/// Formats the flags, paths and patterns in a help text as code, so that Markdown does not interpret them.
fn markdown(help: &str) -> String {
    let word = |word: &str| {
        let core = word.trim_end_matches(['.', ',', ';', ':']);
        let is_code = core.starts_with("--") || core.contains(['=', '/', '*', '$', '_']);
        if is_code { word.replacen(core, &format!("`{}`", core.trim_matches('\'')), 1) } else { word.to_owned() }
    };
    help.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_flag_reference_is_current() {
    if env::var_os("UPDATE").is_some() {
        fs::write(PAGE, page()).expect("the page is writable");
    }
    assert!(fs::read_to_string(PAGE).is_ok_and(|text| text == page()), "{PAGE} is stale; run this test with UPDATE=1");
}

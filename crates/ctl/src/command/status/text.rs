//! Formats a status for the terminal. Members choose their names, so control characters are escaped.

use cetera_args::report::bytes;
use cetera_formats::report_line;
use serde_json::Value;

use crate::printer::columns;

/// Returns the verdict, the findings, a line per member, the space, the backup and the round trips.
pub(super) fn overview(status: &Value) -> String {
    let list = |name: &str| status[name].as_array().map_or(&[][..], Vec::as_slice);
    let members = list("members");
    let mut lines = vec![text(&status["summary"])];
    lines.extend(list("details").iter().map(|detail| format!("- {}", text(detail))));
    lines.extend(member_lines(members));
    lines.extend(space(members));
    lines.extend(backup(members));
    let round_trips: Vec<_> = list("round_trips").iter().filter_map(round_trip).collect();
    // Five members have ten links, and must still fit one screen.
    let per_line = if round_trips.len() > 6 { 2 } else { 1 };
    let round_trips: Vec<_> = round_trips.chunks(per_line).map(|links| links.join("; ")).collect();
    lines.extend((!round_trips.is_empty()).then(|| format!("Round trips:\n  {}", round_trips.join("\n  "))));
    lines.join("\n") + "\n"
}

fn text(value: &Value) -> String {
    report_line(value.as_str().unwrap_or_default())
}

fn member_lines(members: &[Value]) -> Vec<String> {
    let row = |member: &Value| {
        let revision = member["revision"].as_i64().map_or("?".to_owned(), |revision| revision.to_string());
        vec![text(&member["name"]), text(&member["id"]), text(&member["role"]), revision, text(&member["state"])]
    };
    let rows: Vec<_> = members.iter().map(row).collect();
    if rows.is_empty() { Vec::new() } else { columns::lines(&["MEMBER", "ID", "ROLE", "REVISION", "STATE"], 0, &rows) }
}

fn space(members: &[Value]) -> Option<String> {
    let all = |field: &'static str| members.iter().filter_map(move |it| Some((it[field].as_u64()?, text(&it["name"]))));
    let (used, _) = all("db_bytes").max()?;
    let quota = all("quota_bytes").min().map(|(quota, _)| format!(" of {}", bytes(quota)));
    let free = all("free_bytes").min().map(|(free, name)| format!("; {} free on {name}'s disk", bytes(free)));
    Some(format!("Space: the store uses {}{}{}", bytes(used), quota.unwrap_or_default(), free.unwrap_or_default()))
}

fn backup(members: &[Value]) -> Option<String> {
    let is_on = members.iter().filter_map(|it| it["has_backup"].as_bool()).max()?;
    Some(match members.iter().filter_map(|it| it["archived_revision"].as_i64()).max() {
        Some(revision) => format!("Backup: archived through revision {revision}"),
        None if is_on => "Backup: on, but no archived revision is known".to_owned(),
        None => "Backup: off".to_owned(),
    })
}

fn round_trip(link: &Value) -> Option<String> {
    let name = |at: usize| link["between"][at].as_str().map(report_line);
    let ms = link["ms"].as_u64().map(|ms| if ms == 0 { "<1".to_owned() } else { ms.to_string() })?;
    Some(format!("{} and {}: {ms} ms", name(0)?, name(1)?))
}

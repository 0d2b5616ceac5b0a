//! Implements `cetera backup verify`, which replays the archive and compares hashes.

use std::time::Duration;

use cetera_archive::restore::{self, Counts, Verified};
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use serde_json::json;

use super::output::{count, counts_text, field, mark_json, with_counts};
use super::session::{self, Session};

pub(super) const COMMAND: Command = Command {
    long: "Import every base, replay every window and compare the state with the archived hashes.

Checks all timelines unless --timeline is set. The temporary files take about twice the size of the
database. Exits with 1 if it finds corruption, a mismatch or a gap.",
    flags: &[Flag::text("temp-dir", "", "directory for temporary files (default: $TMPDIR)")],
    ..Command::new("verify URL", "Replay the archive and compare hashes", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let session = Session::open(invocation)?;
    let scratch = session::scratch(invocation, &std::env::temp_dir())?;
    let archive = session.load()?;
    let catalogs = archive.select(session.timeline)?;
    let (mut lines, mut timelines, mut all_problems) = (Vec::new(), Vec::new(), Vec::new());
    let (mut total, mut total_time) = (Counts::default(), Duration::ZERO);
    for catalog in catalogs {
        let Verified { counts, problems, latest } = restore::verify(&session.reader(&scratch), &archive, catalog)?;
        let (number, time) = (catalog.number, session.take_replay_time());
        let cluster_id = format!("{:x}", catalog.timeline.cluster_id.0);
        lines.push(format!("Timeline {number} of cluster {cluster_id}"));
        lines.push(field("Checked", counts_text(counts, time)));
        lines.extend(latest.map(|latest| field("Latest", archive.point(number, latest))));
        lines.extend(problems.iter().map(|problem| field("Problem", problem)));
        let latest = latest.map(mark_json);
        let value = json!({ "timeline": number, "cluster_id": cluster_id, "latest": latest, "problems": problems });
        timelines.push(with_counts(value, counts, time));
        all_problems.extend(problems.iter().map(|problem| format!("timeline {number}: {problem}")));
        total += counts;
        total_time += time;
    }
    for (number, error) in archive.unreadable.iter().filter(|_| session.timeline.is_none()) {
        lines.extend([format!("Timeline {number}"), field("Problem", error)]);
        all_problems.push(format!("timeline {number}: {error}"));
    }
    if all_problems.is_empty() && total.bases == 0 {
        all_problems.push("there is no complete base, so nothing can be restored".to_owned());
    }
    if all_problems.is_empty() {
        lines.push("No problems found.".to_owned());
    }
    session.progress.clear();
    let value = json!({
        "ok": all_problems.is_empty(),
        "timelines": timelines,
        "problems": all_problems,
        "warnings": *session.warnings.borrow(),
    });
    session.format.print(&lines, &with_counts(value, total, total_time))?;
    match &all_problems[..] {
        [] => Ok(()),
        [problem] => Err(Exit::error(format!("verification failed: {problem}"))),
        [first, ..] => {
            let problems = count(all_problems.len() as u64, "problem", "problems");
            Err(Exit::error(format!("verification found {problems}; the first is in {first}")))
        }
    }
}

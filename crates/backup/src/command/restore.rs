//! Implements `cetera backup restore`, which writes the state at a revision or time as an ordinary snapshot file.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use cetera_archive::restore::{self, Archive, Restored, Target, time_text};
use cetera_archive::snapshot;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, Values};
use cetera_formats::shell_word;
use serde_json::json;

use super::output::{bytes, counts_text, field, mark_json, with_counts};
use super::progress::Progress;
use super::scratch::Scratch;
use super::session::{self, Session};
use crate::parse_time;

const TAKEOVER_POLL: Duration = Duration::from_secs(2);

pub(super) const COMMAND: Command = Command {
    long: "Write the state at a revision or time as a snapshot file, and print the command that restores it.

The default is the latest state of the archive's owner. If the requested point cannot be restored,
the command fails and names the nearest one that can. It never overwrites a file.",
    flags: &[
        Flag::text("output", "", "snapshot file to create (required)"),
        Flag::int("to-revision", "0", "restore the last state that has this revision"),
        Flag::text("to-time", "", "restore the state at this RFC 3339 time, such as 2026-03-01T09:30:00Z"),
        Flag::text("temp-dir", "", "directory for temporary files (default: the directory of --output)"),
    ],
    ..Command::new("restore URL --output FILE", "Write a point of the archive as a snapshot file", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let target = read_target(&invocation.flags)?;
    let session = Session::open(invocation)?;
    let output = invocation.flags.path("output");
    let dir = check_output(&output)?;
    let unwritable = |error: io::Error| Exit::error(format!("cannot write {}: {error}", output.display()));
    let staging = Scratch::create(dir).map_err(unwritable)?;
    let scratch = session::scratch(invocation, dir)?;
    let is_default = target == Target::Latest && session.timeline.is_none();
    let archive = if is_default { await_takeover(&session)? } else { session.load()? };
    let mut restored = restore::restore(&session.reader(&scratch), &archive, session.timeline, target)?;
    restored.raise_term(&archive);
    let replay_time = session.take_replay_time();
    let size = write(&restored, &staging, &output, &session.progress).map_err(unwritable)?;
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(unwritable)?;
    session.progress.clear();

    let Restored { state, timeline, cluster_id, time_ms, base, bump, counts } = restored;
    let (revision, file) = (state.view.revision(), argument(&output));
    let command = format!("cetera util snapshot restore {file} --bump-revision {bump} --mark-compacted");
    let lines = [
        format!("Wrote {} ({})", output.display(), bytes(size)),
        field("Revision", revision),
        field("Time", time_text(time_ms)),
        field("Timeline", format!("{timeline} of cluster {:x}", cluster_id.0)),
        field("Read", counts_text(counts, replay_time)),
        String::new(),
        "To restore the cluster, stop all members and run this for each one, adding its --name, --data-dir,".to_owned(),
        "--initial-cluster and --initial-advertise-peer-urls, and a new --initial-cluster-token that all".to_owned(),
        "members share. The bump makes watchers resynchronize.".to_owned(),
        format!("  {command}"),
        String::new(),
        "To recover only one prefix into a running cluster:".to_owned(),
        format!("  cetera ctl export PREFIX --snapshot {file} --output keys.jsonl"),
        "  cetera ctl import keys.jsonl".to_owned(),
    ];
    let value = json!({
        "output": output.to_string_lossy(),
        "bytes": size,
        "revision": revision,
        "index": state.applied_index,
        "time": time_text(time_ms),
        "timeline": timeline,
        "cluster_id": format!("{:x}", cluster_id.0),
        "base": mark_json(base),
        "bump_revision": bump,
        "next_command": command,
        "warnings": *session.warnings.borrow(),
    });
    session.format.print(&lines, &with_counts(value, counts, replay_time))
}

/// Lists the archive. If a takeover is in progress, waits for its outcome, which decides what the latest state is.
fn await_takeover(session: &Session) -> Result<Archive, Exit> {
    let archive = session.load()?;
    let takeover_ms = |it: &Archive| it.takeover_ms(jiff::Timestamp::now().as_millisecond().unsigned_abs());
    let wait_ms = takeover_ms(&archive);
    if wait_ms == 0 {
        return Ok(archive);
    }
    session.progress.line(&format!(
        "Waiting up to {} s to confirm that the archive's owner has stopped; --timeline skips this",
        wait_ms.div_ceil(1_000)
    ));
    let started = Instant::now();
    loop {
        let left = Duration::from_millis(wait_ms).saturating_sub(started.elapsed());
        std::thread::sleep(left.min(TAKEOVER_POLL));
        let archive = session.load()?;
        if left <= TAKEOVER_POLL || takeover_ms(&archive) == 0 {
            return Ok(archive);
        }
    }
}

fn read_target(flags: &Values) -> Result<Target, Exit> {
    match (flags.changed("to-revision"), flags.changed("to-time")) {
        (true, true) => Err(Exit::error("--to-revision and --to-time cannot be used together")),
        (true, false) if flags.int("to-revision") < 1 => Err(Exit::error("--to-revision must be at least 1")),
        (true, false) => Ok(Target::Revision(flags.int("to-revision"))),
        (false, true) => parse_time("--to-time", flags.text("to-time")).map(Target::Time).map_err(Exit::error),
        (false, false) => Ok(Target::Latest),
    }
}

/// Checks that `output` names a new file, and returns its directory.
fn check_output(output: &Path) -> Result<&Path, Exit> {
    let text = output.as_os_str().as_encoded_bytes();
    if text.is_empty() {
        return Err(Exit::error("--output is required; it names the snapshot file to create"));
    }
    if text == b"-" || text.ends_with(b"/") || text.ends_with(b"/.") || output.is_dir() {
        return Err(Exit::error(format!("--output {} must name a new file, such as restored.db", output.display())));
    }
    match output.symlink_metadata() {
        Ok(_) => Err(Exit::error(format!("{} already exists; choose another --output", output.display()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Ok(output.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new(".")))
        }
        Err(error) => Err(Exit::error(format!("cannot write {}: {error}", output.display()))),
    }
}

/// Writes and syncs the snapshot in `staging`, and then moves it to `output` unless that exists. Returns its size.
fn write(restored: &Restored, staging: &Scratch, output: &Path, progress: &Progress) -> io::Result<u64> {
    // The file's mode is 0600.
    let file = tempfile::NamedTempFile::new_in(staging.path())?;
    let mut out = file.as_file();
    let size = snapshot::write(&restored.state, &mut out, &mut |total| {
        progress.update("Writing the snapshot", file.as_file().metadata()?.len(), total.unwrap_or(0), bytes);
        Ok(())
    })?;
    out.flush()?;
    out.sync_all()?;
    file.persist_noclobber(output)?;
    Ok(size)
}

/// Formats a path as one argument of a shell command, which must not look like a flag.
fn argument(path: &Path) -> String {
    let raw = path.as_os_str().as_encoded_bytes();
    let prefix = if raw.starts_with(b"-") { "./" } else { "" };
    format!("{prefix}{}", shell_word(raw))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_quoted_for_the_shell() {
        let cases = [("/a/b.db", "/a/b.db"), ("-x", "./-x"), ("it's $a", r"'it'\''s $a'")];
        for (path, word) in cases {
            assert_eq!(argument(Path::new(path)), word);
        }
    }

    #[test]
    fn bad_input_is_rejected_without_leaving_files() {
        let (archive, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::fs::write(path("taken"), "kept").unwrap();
        let cases = [
            (vec![], "--output is required"),
            (vec!["--output".into(), path("taken")], "already exists"),
            (vec!["--output".into(), path("")], "must name a new file"),
            (vec!["--output".into(), path("missing/new")], "cannot write"),
            (vec!["--output".into(), path("new"), "--temp-dir".into(), path("missing")], "temporary files"),
            (vec!["--output".into(), path("new")], "no backup archive"),
            (vec!["--to-revision=0".into()], "at least 1"),
            (vec!["--to-revision=2".into(), "--to-time=2026-03-01T09:30:00Z".into()], "together"),
            (vec!["--timeline=0".into()], "--timeline"),
            (vec!["-w=table".into()], "use simple or json"),
        ];
        for (flags, expected) in cases {
            let args = ["backup".into(), "restore".into(), format!("file://{}", archive.path().display())];
            let args = args.into_iter().chain(flags).map(String::into_bytes).collect();
            let error = cetera_args::run(&crate::command::ROOT, args).unwrap_err().text.unwrap();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(dir.path().read_dir().unwrap().count(), 1);
        assert_eq!(archive.path().read_dir().unwrap().count(), 0);
        assert_eq!(std::fs::read_to_string(path("taken")).unwrap(), "kept");
    }
}

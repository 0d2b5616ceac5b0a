//! Implements `snapshot save`. The offline subcommands come from `cetera-util`.

use super::MAINTENANCE;
use super::progress::Progress;
use crate::connect::{Session, hint, rpc};
use crate::printer::bytes_text;
use cetera_args::exit::{Exit, INTERRUPTED};
use cetera_args::log;
use cetera_args::{Command, Invocation, print};
use cetera_etcd::raw::{Destination, Status};
use cetera_formats::{format_duration, json_string};
use std::ffi::OsStr;
use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, IsTerminal, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

const EXAMPLE: &str = "# Save snapshot to a given file
etcdctl snapshot save /backup/etcd-snapshot.db

# Get snapshot from given address and save it to file
etcdctl snapshot save --endpoints=127.0.0.1:3000 /backup/etcd-snapshot.db

# Get snapshot from given address with certificates
etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd.crt \
--key=/etc/etcd/etcd.key snapshot save /backup/etcd-snapshot.db

# Get snapshot with certain user and password
etcdctl --user=root --password=password123 snapshot save /backup/etcd-snapshot.db

# Get snapshot from given address with timeout
etcdctl --endpoints=https://127.0.0.1:2379 --dial-timeout=20s snapshot save /backup/etcd-snapshot.db

# Save snapshot with desirable time format
etcdctl snapshot save /mnt/backup/etcd/backup_$(date +%Y%m%d_%H%M%S).db";

pub(super) const COMMAND: Command = Command {
    usage: "snapshot <subcommand>",
    short: "Manages etcd node snapshots",
    example: EXAMPLE,
    group: MAINTENANCE,
    children: &[
        Command {
            usage: "save <filename>",
            short: "Stores an etcd node backend snapshot to a given file",
            example: EXAMPLE,
            run: Some(save),
            ..Command::EMPTY
        },
        // `snapshot s` means `save`, as in etcdctl 3.7.
        Command { needs_full_name: true, ..cetera_util::ctl::STATUS },
        cetera_util::ctl::RESTORE,
    ],
    ..Command::EMPTY
};

fn save(invocation: &Invocation) -> Result<(), Exit> {
    let [name] = &invocation.args[..] else {
        return Err(Exit::bad_args("snapshot save expects one argument <filename>"));
    };
    let path = Path::new(OsStr::from_bytes(name));
    let destination = Destination::of(path);
    let version = download(invocation, path, &destination).inspect_err(|_| release_reader(path))?;
    let mut text = [&b"Snapshot saved at "[..], name, b"\n"].concat();
    if !version.is_empty() {
        text.extend(format!("Server version {version}\n").as_bytes());
    }
    if destination == Destination::Stream && Destination::duplicate_if_same(io::stdout(), path).is_some() {
        return Ok(io::stderr().write_all(&text)?);
    }
    print(&text)
}

/// Saves the snapshot and returns its etcd version.
fn download(invocation: &Invocation, path: &Path, destination: &Destination) -> Result<String, Exit> {
    let session = Session::open(invocation)?;
    let [endpoint] = &session.endpoints[..] else {
        let all = session.endpoints.join(" ");
        let text = format!("snapshot must be requested to one selected node, not multiple [{all}]");
        return Err(hint::needs_one_endpoint(Exit::new(INTERRUPTED, text), &session.endpoints[0]));
    };
    let wait = session.config.dial_timeout.min(session.explicit_timeout.unwrap_or(std::time::Duration::MAX));
    if let Some(error) = session.connection_error(wait) {
        return Err(Exit::new(INTERRUPTED, error));
    }
    let part = match destination {
        Destination::File(file) => Some(create_part_file(file)?),
        Destination::Stream => check_stream(path).map(|()| None)?,
    };
    let saving = fetch(&session, endpoint, path);
    let version = match session.explicit_timeout {
        None => session.block_on(saving),
        Some(limit) => session.block_on(async {
            tokio::time::timeout(limit, saving)
                .await
                .unwrap_or_else(|_| Err(Exit::new(INTERRUPTED, "context deadline exceeded")))
        }),
    };
    if version.is_err() {
        match part {
            // Best effort: the download has already failed.
            Some(part) => drop(fs::remove_file(part)),
            // Dropping the runtime would wait for a writer that may be blocked on the pipe forever.
            None => std::mem::forget(session),
        }
    }
    version
}

/// Rejects a stream that would corrupt the snapshot: a terminal, or the one that also receives the log.
fn check_stream(path: &Path) -> Result<(), Exit> {
    let [stdout, stderr] =
        [Destination::duplicate_if_same(io::stdout(), path), Destination::duplicate_if_same(io::stderr(), path)];
    // `/dev/null` may take both.
    let is_device = fs::metadata(path).is_ok_and(|found| found.file_type().is_char_device());
    let problem = if stdout.iter().chain(&stderr).any(IsTerminal::is_terminal) {
        "it is a terminal; redirect it to a file or a pipe"
    } else if stderr.is_some() && !is_device {
        "log messages go there too; redirect stderr elsewhere"
    } else {
        return Ok(());
    };
    Err(Exit::new(INTERRUPTED, format!("cannot save a snapshot to {}: {problem}", path.display())))
}

/// Sends end-of-file to a process that is waiting to read from a FIFO. Opening it for both directions never blocks.
fn release_reader(path: &Path) {
    if fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo()) {
        drop(OpenOptions::new().read(true).write(true).open(path));
    }
}

/// Creates the `.part` file up front, so that an unwritable path fails before the download starts.
fn create_part_file(path: &Path) -> Result<PathBuf, Exit> {
    let mut name = path.as_os_str().to_os_string();
    name.push(".part");
    let part = PathBuf::from(name);
    let created = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&part);
    let file = created.map_err(|e| Exit::new(INTERRUPTED, format!("could not open {} ({e})", part.display())))?;
    // An existing file would keep its mode. This is best effort, because some file systems have no modes.
    if file.metadata().is_ok_and(|found| found.is_file()) {
        let _ = file.set_permissions(Permissions::from_mode(0o600));
    }
    info("created temporary db file", &[("path", text(&part.display().to_string()))]);
    Ok(part)
}

/// Downloads the endpoint's snapshot and returns its etcd version.
async fn fetch(session: &Session, endpoint: &str, path: &Path) -> Result<String, Exit> {
    let start = Instant::now();
    // Setting the dial timeout again undoes `wait_for_connection`, so an unreachable endpoint fails after that time.
    let client = session.config.builder(endpoint).dial_timeout(session.config.dial_timeout).build();
    let member = client.map_err(Exit::bad_args)?.with_timeout(None).member_at(endpoint).map_err(failed)?;
    let opened = member.snapshot().await;
    if !matches!(opened, Err(cetera_etcd::Error::Unreachable { .. })) {
        log::step("info", Some("client"), "opened snapshot stream; downloading", &[]);
    }
    let snapshot = opened.map_err(|error| {
        let status = rpc::Error::from(error.clone()).status_text();
        let message = "failed to receive from snapshot stream; closing";
        log::step("warn", Some("client"), message, &[("error", text(&status))]);
        failed(error)
    })?;
    info("fetching snapshot", &[("endpoint", text(endpoint))]);
    let version = snapshot.version().to_string();
    let size = bytes_text(i64::try_from(snapshot.size()).unwrap_or(i64::MAX));
    let mut progress = Progress::new();
    let saved = snapshot.save_with(path, |snapshot| progress.show(snapshot.received(), snapshot.size(), &size)).await;
    drop(progress);
    saved.map_err(failed)?;
    log::step("info", Some("client"), "completed snapshot read; closing", &[]);
    let fields = [
        ("endpoint", text(endpoint)),
        ("size", text(&size)),
        ("took", text(&format_duration(start.elapsed()))),
        ("etcd-version", text(&version)),
    ];
    info("fetched snapshot", &fields);
    info("saved", &[("path", text(&path.display().to_string()))]);
    Ok(version)
}

/// Converts a download error. Under the name `etcdctl`, server errors include their status code.
fn failed(error: cetera_etcd::Error) -> Exit {
    let failure = rpc::Error::from(Status::from(error.clone()));
    let text = match failure.0.is_etcd() {
        true if crate::program::is_cetera() => failure.to_string(),
        true => failure.status_text(),
        false => error.to_string(),
    };
    Exit::new(INTERRUPTED, text)
}

fn info(message: &str, fields: &[(&str, String)]) {
    log::step("info", None, message, fields);
}

fn text(value: &str) -> String {
    json_string(value.as_bytes())
}

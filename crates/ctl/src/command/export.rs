//! Implements `export`, which writes the keys under a prefix as JSON Lines.

mod output;

use super::KEY_VALUE;
use crate::connect::{Session, read_environment, rpc};
use crate::printer::Format;
use crate::transfer::client::{Bounded, describe, is_too_large};
use crate::transfer::{is_json, keys, open_seekable, quoted};
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, bytes_text, warn_always};
use cetera_bolt::file::{Database, ReadError};
use cetera_bolt::snapshot::{Prefix, Unavailable, check_sum};
use cetera_etcd::raw::Destination;
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::RangeRequest;
use output::Output;
use prost::Message as _;
use std::io::{self, Write};
use std::path::Path;

pub(super) const COMMAND: Command = Command {
    usage: "export [options] <prefix>",
    short: "Writes the keys under a prefix as JSON Lines",
    long:
        "Writes the keys under a prefix at one revision, sorted by key, with one JSON object per line. The prefix \"\"
selects all keys. Reads from an etcd or Cetera cluster, or from a snapshot file. Load the output with \"import\".
A summary goes to stderr.",
    example: "  etcdctl export /app/ --output app.jsonl
  etcdctl export /app/ --rev 1041 | etcdctl import - --dry-run
  etcdctl export /app/ --snapshot backup.db",
    group: KEY_VALUE,
    flags: &[
        Flag::int("rev", "0", "Revision to export (default: the latest)"),
        Flag::text("snapshot", "", "Read this snapshot file instead of a cluster"),
        Flag::text("output", "", "Write to this file instead of stdout").letter('o'),
        Flag::bool("prefix", "Has no effect; the argument is always a prefix"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    ..Command::EMPTY
};

/// The number of keys in the first page. It is small because the size of the values is still unknown.
const FIRST_PAGE_KEYS: usize = 16;
/// The most keys in a page. It bounds the server's memory when large values follow small ones.
const PAGE_KEYS_MAX: usize = 1_000;
/// The target size of a page, which a slow link can deliver within the default timeout.
const PAGE_BYTES: usize = 2 << 20;

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let flags = &invocation.flags;
    let [prefix] = &invocation.args[..] else {
        return Err(Exit::bad_args("export takes one argument: the prefix, or \"\" for all keys"));
    };
    if flags.changed("prefix") && !flags.bool("prefix") {
        return Err(Exit::bad_args("--prefix=false is not supported: export always selects keys by prefix"));
    }
    let revision = flags.int("rev");
    if revision < 0 {
        return Err(Exit::bad_args("--rev must not be negative"));
    }
    // An unset shell variable must not silently select the cluster or stdout.
    if let Some(name) = ["snapshot", "output"].iter().find(|name| flags.changed(name) && flags.text(name).is_empty()) {
        return Err(Exit::bad_args(format!("--{name} needs a file name")));
    }
    let (format, session) = if flags.changed("snapshot") {
        let mut flags = flags.clone();
        read_environment(&mut flags);
        (Format::named(flags.text("write-out"), false), None)
    } else {
        let session = Session::open(invocation)?;
        (Some(session.format), Some(session))
    };
    let is_json = is_json(format)?;
    let path = flags.path("output");
    let mut output = Output::create(&path)?;
    let revision = match &session {
        Some(session) => session.block_on(from_cluster(&Bounded::new(session)?, prefix, revision, &mut output))?,
        None => from_snapshot(&flags.path("snapshot"), &path, prefix, revision, &mut output)?,
    };
    let (count, bytes) = output.finish()?;
    let summary = if is_json {
        format!(r#"{{"keys":{count},"bytes":{bytes},"revision":{revision}}}"#)
    } else if count == 0 {
        let hint = "to export deleted keys, pass an earlier revision with --rev";
        format!("Exported 0 keys: no key starts with {} at revision {revision}; {hint}", quoted(prefix))
    } else {
        format!("Exported {} ({}) at revision {revision}", keys(count), bytes_text(bytes.cast_signed()))
    };
    Ok(writeln!(io::stderr(), "{summary}")?)
}

/// Exports from a cluster in pages, and returns the revision that all of them were read at.
async fn from_cluster(client: &Bounded, prefix: &[u8], revision: i64, output: &mut Output) -> Result<i64, Exit> {
    let (key, range_end) = rpc::prefix_range(prefix);
    let mut request = RangeRequest { key, range_end, revision, ..Default::default() };
    let (mut limit, mut total) = (FIRST_PAGE_KEYS, None);
    loop {
        request.limit = limit as i64;
        let page = match client.call(&request, limit).await {
            Ok(page) => page,
            Err(error) if limit > 1 && is_too_large(&error) => {
                // Each failed attempt makes the server build a large response, so shrink quickly.
                limit = limit.div_ceil(16);
                continue;
            }
            Err(error) => return Err(Exit::error(explain(&error, request.revision, total.is_some()))),
        };
        if request.revision == 0 {
            request.revision = page.header.map_or(0, |header| header.revision);
        }
        let total = *total.get_or_insert(page.count.cast_unsigned());
        for pair in &page.kvs {
            output.write(pair, total)?;
        }
        let Some(last) = page.kvs.last().filter(|_| page.more) else { return Ok(request.revision) };
        request.key = [&last.key[..], b"\0"].concat().into();
        limit = (page.kvs.len() * PAGE_BYTES / page.encoded_len()).clamp(1, PAGE_KEYS_MAX.min(limit * 4));
    }
}

fn explain(error: &rpc::Error, revision: i64, has_started: bool) -> String {
    let cause = error.0.reason();
    if cause == Cause::Compacted && has_started {
        format!(
            "revision {revision} was compacted during the export; run it again, or use `snapshot save FILE` and export \
             with --snapshot FILE"
        )
    } else if cause == Cause::Compacted && crate::program::is_cetera() {
        format!("revision {revision} has been compacted ({error})")
    } else if cause == Cause::Compacted {
        format!(
            "revision {revision} has been compacted; export it from a snapshot with --snapshot FILE. To create one \
             from a continuous backup, run `cetera backup restore URL --to-revision {revision} --output FILE`"
        )
    } else if cause == Cause::FutureRevision {
        format!(
            "revision {revision} is a future revision; omit --rev to export the latest one, which `endpoint status -w \
             json` shows"
        )
    } else {
        describe(error)
    }
}

/// Exports from the snapshot at `path`, and returns the revision.
fn from_snapshot(path: &Path, target: &Path, prefix: &[u8], revision: i64, output: &mut Output) -> Result<i64, Exit> {
    let name = path.display();
    let failed = |error| match error {
        ReadError::Sum { .. } => Exit::error(format!("{name} is corrupt: {error}")),
        _ => Exit::error(format!("{name}: {error}")),
    };
    let file = open_seekable(path).map_err(Exit::error)?;
    if Destination::duplicate_if_same(&file, target).is_some() {
        return Err(Exit::bad_args(format!("--output would replace the snapshot {name}; choose another file")));
    }
    let database = Database::open(&file).map_err(failed)?;
    if !check_sum(&file).map_err(failed)? {
        warn_always(format_args!("{name} has no checksum, so corrupt values cannot be detected"));
    }
    let found = Prefix::read(&database, prefix, revision).map_err(failed)?.map_err(|Unavailable { first, last }| {
        let problem = if revision < first { "has been compacted" } else { "is a future revision" };
        Exit::error(format!(
            "revision {revision} {problem}: {name} has revisions {first} to {last}. Use another snapshot, or create \
             one from a continuous backup with `cetera backup restore URL --to-revision {revision} --output FILE`"
        ))
    })?;
    let pairs = found.pairs();
    let total = pairs.len() as u64;
    for pair in pairs {
        output.write(&pair.map_err(failed)?, total)?;
    }
    Ok(found.revision)
}

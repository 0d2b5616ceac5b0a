//! Implements `du`, which reports storage usage by prefix.

use super::KEY_VALUE;
use crate::connect::Session;
use crate::printer::Output;
use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_args::{Command, Flag, Invocation};
use cetera_proto::ceterapb::{Folder, FoldersRequest};
use std::cmp::Reverse;

pub(super) const COMMAND: Command = Command {
    usage: "du [options] [prefix]",
    short: "Shows storage usage by key prefix",
    long:
        "Shows the storage used by each folder under a prefix, or under the root if no prefix is given. Usage includes
live keys, their values, and history that has not been compacted. The first row is the total.
Requires a Cetera server; etcd does not support this command.",
    example: "  etcdctl du
  etcdctl du /registry/ --depth=2 --sort-by=HISTORY",
    group: KEY_VALUE,
    flags: &[
        Flag::int("depth", "1", "Number of folder levels to show"),
        Flag::text("delimiter", "/", "Separator between folder names"),
        Flag::text("sort-by", "SIZE", "Sort by SIZE, LIVE, HISTORY, KEYS or REVISIONS (descending), or by PREFIX"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let (flags, args) = (&invocation.flags, &invocation.args);
    if args.len() > 1 {
        return Err(Exit::bad_args("du command accepts at most one prefix"));
    }
    if flags.int("depth") < 1 {
        return Err(Exit::bad_args("--depth must be at least 1"));
    }
    let sort = order(flags.text("sort-by"))?;
    let session = Session::open(invocation)?;
    let mut request = FoldersRequest {
        prefix: args.first().cloned().unwrap_or_default().into(),
        delimiter: flags.text("delimiter").to_owned().into(),
        depth: flags.int("depth"),
        ..Default::default()
    };
    let fetch = |request: &FoldersRequest| session.call_own("du", request);
    let mut found = fetch(&request)?;
    // The server also limits a page by bytes, so only the cursor marks the end.
    while !found.after.is_empty() {
        request.after = std::mem::take(&mut found.after);
        let more = fetch(&request)?;
        found.folders.extend(more.folders);
        found.after = more.after;
    }
    // The sort is stable, so ties stay in prefix order.
    if let Some(size) = sort {
        found.folders.sort_by_key(|folder| Reverse(size(folder)));
    }
    session.show(&Output::Space(&found))
}

/// Extracts the sort key of a folder.
type Size = fn(&Folder) -> i64;

/// Parses `--sort-by`. `None` keeps the prefix order.
fn order(name: &str) -> Result<Option<Size>, Exit> {
    Ok(Some(match name.to_uppercase().as_str() {
        "SIZE" => |folder| folder.bytes + folder.history_bytes,
        "LIVE" => |folder| folder.bytes,
        "HISTORY" => |folder| folder.history_bytes,
        "KEYS" => |folder| folder.keys,
        "REVISIONS" => |folder| folder.history_revisions,
        "PREFIX" => return Ok(None),
        _ => return Err(Exit::new(BAD_FEATURE, format!("bad sort target {name}"))),
    }))
}

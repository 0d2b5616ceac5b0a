//! `du`: what is kept where.

use super::KEY_VALUE;
use crate::cli::{Command, Flag, Invocation};
use crate::connect::Session;
use crate::exit::{BAD_FEATURE, Exit};
use crate::printer::Answer;
use cetera_etcd::Code;
use cetera_proto::ceterapb::{Folder, FoldersRequest};
use std::cmp::Reverse;

pub(super) const COMMAND: Command = Command {
    usage: "du [options] [prefix]",
    short: "Tells how much is kept below a prefix, folder by folder",
    long:
        "Tells how much is kept below a prefix, or of all keys, folder by folder: live keys with their values, and the
history that is there until it is compacted. The first line is the sum. Of a Cetera only: an etcd cannot tell.",
    example: "  etcdctl du
  etcdctl du /registry/ --depth=2 --sort-by=HISTORY",
    group: KEY_VALUE,
    flags: &[
        Flag::int("depth", "1", "Levels of folders"),
        Flag::text("delimiter", "/", "What separates folders"),
        Flag::text("sort-by", "SIZE", "Largest first by SIZE, LIVE, HISTORY, KEYS or REVISIONS; or by PREFIX"),
    ],
    run: Some(run),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let (flags, args) = (&invocation.flags, &invocation.args);
    if args.len() > 1 {
        return Err(Exit::bad_args("du command accepts one prefix at most"));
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
    let ask = |request: &FoldersRequest| {
        session.call(request).map_err(|error| match error.0.code {
            Code::Unimplemented => {
                Exit::error("this server cannot tell: etcd has no such call, nor had Cetera at first")
            }
            _ => error.into(),
        })
    };
    let mut found = ask(&request)?;
    while !found.after.is_empty() {
        request.after = std::mem::take(&mut found.after);
        let more = ask(&request)?;
        found.folders.extend(more.folders);
        found.after = more.after;
    }
    // They came by prefix, and those that are alike stay so.
    if let Some(size) = sort {
        found.folders.sort_by_key(|folder| Reverse(size(folder)));
    }
    session.show(&Answer::Space(&found))
}

/// What of a folder is compared.
type Size = fn(&Folder) -> i64;

/// What to sort by; `None`: by prefix.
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

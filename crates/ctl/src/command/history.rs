//! Implements `history`, which lists the changes to a key.

mod replay;

use super::KEY_VALUE;
use crate::connect::Session;
use crate::printer::{Listing, Object, Row, kv_fields, lease_text, printable};
use crate::transfer::quoted;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, warn_always};
use cetera_proto::mvccpb::KeyValue;
use replay::Replay;
use std::collections::VecDeque;

pub(super) const COMMAND: Command = Command {
    usage: "history [options] <key>",
    short: "Shows the changes to a key",
    long: "Shows the revision and value of each change to a key, oldest first, including deletions.
The history goes back to the last compaction.",
    example: "  etcdctl history /app/config --limit=5 -w table",
    group: KEY_VALUE,
    flags: &[
        Flag::int("limit", "0", "Show only this many of the latest changes"),
        Flag::int("rev", "0", "Revision to start at (default: the oldest)"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    needs_full_name: true,
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "history takes one argument: the key")?;
    let (key, flags) = (&invocation.args[0], &invocation.flags);
    let (Ok(limit), start @ 0..) = (usize::try_from(flags.int("limit")), flags.int("rev")) else {
        return Err(Exit::bad_args("--limit and --rev must not be negative"));
    };
    let session = Session::open(invocation)?;
    let mut listing = Listing::new(session.format)?;
    session.block_on(async {
        let mut replay = Replay::start(&session, key.clone().into(), start.max(1)).await?;
        let mut latest = VecDeque::new();
        while let Some(changes) = replay.next().await? {
            latest.extend(changes.into_iter().map(Change));
            match limit {
                0 => latest.drain(..).try_for_each(|change| listing.push(change))?,
                _ => drop(latest.drain(..latest.len().saturating_sub(limit))),
            }
        }
        latest.into_iter().try_for_each(|change| listing.push(change))?;
        let count = listing.count;
        listing.finish(Some(replay.header), |o| o.scalar_unless_zero("compact_revision", replay.compacted))?;
        if count == 0 {
            warn_always(format_args!("found no changes to {}", quoted(key)));
        }
        if replay.compacted > 0 && (limit == 0 || count < limit as u64) {
            warn_always(format_args!("the history before revision {} has been compacted", replay.compacted));
        }
        Ok(())
    })
}

/// A key after a change. A deleted key has version 0.
struct Change(KeyValue);

impl Change {
    fn kind(&self) -> &'static str {
        if self.0.version == 0 { "DELETE" } else { "PUT" }
    }
}

impl Row for Change {
    const FIELD: &str = "events";
    const TITLES: &[&str] = &["revision", "event", "version", "lease", "value"];

    fn line(&self, hex: bool) -> String {
        let gap = if self.0.value.is_empty() { "" } else { " " };
        format!("{} {}{gap}{}", self.0.mod_revision, self.kind(), printable(&self.0.value, hex))
    }

    fn cells(&self, hex: bool) -> Vec<String> {
        let KeyValue { mod_revision, version, lease, value, .. } = &self.0;
        vec![
            mod_revision.to_string(),
            self.kind().into(),
            version.to_string(),
            lease_text(*lease),
            printable(value, hex),
        ]
    }

    fn json(&self, object: &mut Object) {
        object.text("type", self.kind());
        object.nested("kv", |object| kv_fields(object, &self.0));
    }
}

//! Implements `compaction`.

use super::KEY_VALUE;
use crate::connect::{Session, rpc};
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, print};
use cetera_formats as go;
use cetera_proto::etcdserverpb::CompactionRequest;

pub(super) const COMMAND: Command = Command {
    usage: "compaction [options] <revision>",
    short: "Compacts the event history in etcd",
    group: KEY_VALUE,
    flags: &[Flag::bool("physical", "'true' to wait for compaction to physically remove all old revisions")],
    run: Some(run),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "compaction command needs 1 argument")?;
    let revision = match invocation.arg(0).as_str() {
        "latest" if crate::program::is_cetera() => None,
        number => Some(go::parse_int(number, 10).map_err(Exit::error)?),
    };
    let session = Session::open(invocation)?;
    let revision = match revision {
        Some(revision) => revision,
        // A read of any key returns the current revision.
        None => session.block_on(rpc::get(&session.client, "\0"))?.header.map_or(0, |header| header.revision),
    };
    session.call(&CompactionRequest { revision, physical: invocation.flags.bool("physical") })?;
    print(format!("compacted revision {revision}\n").as_bytes())
}

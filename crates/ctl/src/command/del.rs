//! Implements `del`.

mod dry_run;
mod in_parts;

use super::KEY_VALUE;
use crate::connect::{Session, rpc};
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use cetera_formats as go;
use cetera_proto::etcdserverpb::DeleteRangeRequest;
use std::time::Duration;

/// The delay that lets the user cancel a range deletion without `--range`.
const RANGE_DELETE_DELAY: Duration = Duration::from_secs(2);

pub(super) const COMMAND: Command = Command {
    usage: "del [options] <key> [range_end]",
    short: "Removes the specified key or range of keys [key, range_end)",
    group: KEY_VALUE,
    flags: &[
        Flag::bool("prefix", "delete keys with matching prefix"),
        Flag::bool("prev-kv", "return deleted key-value pairs"),
        Flag::bool("from-key", "delete keys that are greater than or equal to the given key using byte compare"),
        Flag::bool("range", "delete range of keys"),
        Flag::bool("dry-run", "list the keys that would be deleted, without deleting them"),
        Flag::bool(
            "in-parts",
            "delete in parts that fit a full disk; not atomic, and discards the history of all keys",
        ),
        Flag::bool("hex-keys", "read the key and the range end as hexadecimal"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let delete = request(invocation)?;
    let session = Session::open(invocation)?;
    if invocation.flags.bool("dry-run") {
        return session.block_on(dry_run::run(&session, delete));
    }
    let response = if invocation.flags.bool("in-parts") {
        session.block_on(in_parts::run(&session, delete))?
    } else {
        session.call(&delete)?
    };
    session.show(&Output::Delete(&response))
}

pub(super) fn request(invocation: &Invocation) -> Result<DeleteRangeRequest, Exit> {
    let (flags, args) = (&invocation.flags, &invocation.args);
    let (prefix, from_key) = (flags.bool("prefix"), flags.bool("from-key"));
    if args.is_empty() || args.len() > 2 {
        return Err(Exit::bad_args("del command needs one argument as key and an optional argument as range_end"));
    }
    if prefix && from_key {
        return Err(Exit::bad_args("`--prefix` and `--from-key` cannot be set at the same time, choose one"));
    }
    if flags.bool("in-parts") && flags.bool("prev-kv") {
        return Err(Exit::bad_args("`--in-parts` cannot be used with `--prev-kv`; save the keys with `export` first"));
    }
    let decode = |arg: &Vec<u8>| if flags.bool("hex-keys") { from_hex(arg) } else { Ok(arg.clone()) };
    let args = args.iter().map(decode).collect::<Result<Vec<_>, _>>()?;
    let mut delete = DeleteRangeRequest { key: args[0].clone().into(), ..Default::default() };
    if let Some(end) = args.get(1) {
        if prefix || from_key {
            let text = "too many arguments, only accept one argument when `--prefix` or `--from-key` is set";
            return Err(Exit::bad_args(text));
        }
        delete.range_end = end.clone().into();
        if !flags.bool("range") && !flags.bool("dry-run") {
            let (from, to) = (go::quote(&args[0]), go::quote(end));
            eprintln!(
                "Warning: Keys between {from} and {to} will be deleted. Please interrupt the command within next \
                 2 seconds to cancel. You can provide `--range` flag to avoid the delay."
            );
            std::thread::sleep(RANGE_DELETE_DELAY);
        }
    }
    if prefix {
        (delete.key, delete.range_end) = rpc::prefix_range(&args[0]);
    }
    if from_key {
        (delete.key, delete.range_end) = rpc::open_range(&args[0]);
    }
    delete.prev_kv = flags.bool("prev-kv");
    Ok(delete)
}

fn from_hex(text: &[u8]) -> Result<Vec<u8>, Exit> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let bytes = text.chunks(2).map(|pair| Some((digit(&pair[0])? * 16 + digit(pair.get(1)?)?) as u8));
    let invalid = || Exit::bad_args(format!("`--hex-keys` needs pairs of hexadecimal digits, not {}", go::quote(text)));
    bytes.collect::<Option<_>>().ok_or_else(invalid)
}

//! Implements `put`.

mod ttl;

use super::KEY_VALUE;
use crate::connect::{Session, input_limit};
use crate::input;
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use cetera_formats as go;
use cetera_proto::etcdserverpb::PutRequest;
use std::io::{ErrorKind, stdin};

pub(super) const COMMAND: Command = Command {
    usage: "put [options] <key> <value> (<value> can also be given from stdin)",
    short: "Puts the given key into the store",
    long: "
Puts the given key into the store.

When <value> begins with '-', <value> is interpreted as a flag.
Insert '--' for workaround:

$ put <key> -- <value>
$ put -- <key> <value>

If <value> isn't given as a command line argument and '--ignore-value' is not specified,
this command tries to read the value from standard input.

If <lease> isn't given as a command line argument and '--ignore-lease' is not specified,
this command tries to read the value from standard input.

For example,
$ cat file | put <key>
will store the content of the file to <key>.
",
    group: KEY_VALUE,
    flags: &[
        Flag::text("lease", "0", "lease ID (in hexadecimal) to attach to the key"),
        Flag::text("ttl", "", "delete the key after this many seconds, or a duration such as 5m, using a new lease")
            .seconds(),
        Flag::bool("prev-kv", "return the previous key-value pair before modification"),
        Flag::bool("ignore-value", "updates the key using its current value"),
        Flag::bool("ignore-lease", "updates the key using its current lease"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    ..Command::EMPTY
};

const USAGE_ERROR: &str = "put command needs 1 argument and input from stdin or 2 arguments";

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let ttl = ttl::seconds(&invocation.flags)?;
    let put = request(invocation, true)?;
    let session = Session::open(invocation)?;
    let response = match ttl {
        Some(ttl) => ttl::put(&session, put, ttl)?,
        None => session.call(&put)?,
    };
    session.show(&Output::Put(&response))
}

pub(super) fn request(invocation: &Invocation, may_read_stdin: bool) -> Result<PutRequest, Exit> {
    let (flags, args) = (&invocation.flags, &invocation.args);
    let ignore_value = flags.bool("ignore-value");
    let key = args.first().ok_or_else(|| Exit::bad_args(USAGE_ERROR))?;
    if ignore_value && args.len() > 1 {
        return Err(Exit::bad_args("put command needs only 1 argument when 'ignore-value' is set"));
    }
    let value = match args.get(1) {
        _ if ignore_value => Vec::new(),
        Some(value) => value.clone(),
        None if may_read_stdin => from_stdin(input_limit(flags))?,
        None => return Err(Exit::bad_args(USAGE_ERROR)),
    };
    invocation.warn_after_args(2);
    let lease = go::parse_int(flags.text("lease"), 16)
        .map_err(|e| Exit::bad_args(format!("bad lease ID ({e}), expecting ID in Hex")))?;
    let (prev_kv, ignore_lease) = (flags.bool("prev-kv"), flags.bool("ignore-lease"));
    Ok(PutRequest { key: key.clone().into(), value: value.into(), lease, prev_kv, ignore_value, ignore_lease })
}

fn from_stdin(limit: usize) -> Result<Vec<u8>, Exit> {
    match input::read_all(stdin().lock(), limit) {
        Ok(value) if !value.is_empty() => Ok(value),
        Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(error.into()),
        _ => Err(Exit::bad_args(USAGE_ERROR)),
    }
}

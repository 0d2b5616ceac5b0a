//! Implements `txn`, which reads a transaction from standard input.

mod compare;
mod sections;

use super::{KEY_VALUE, del, get, put};
use crate::argify::argify;
use crate::connect::{Session, input_limit};
use crate::printer::Output;
use cetera_args::exit::{Exit, INVALID_INPUT};
use cetera_args::{Command, Flag, Invocation, parse_line, print};
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_proto::etcdserverpb::{RequestOp, TxnRequest};
use sections::Sections;

pub(super) const COMMAND: Command = Command {
    usage: "txn [options]",
    short: "Txn processes all the requests in one transaction",
    long: "Txn reads multiple etcd requests from standard input and applies them as a single atomic transaction.

A transaction consists of three components:
1) a list of conditions,
2) a list of requests to apply if all the conditions are true,
3) a list of requests to apply if any condition is false.

Example interactive stdin usage:

---
etcdctl txn -i
# compares:
mod(\"key1\") > \"0\"

# success requests (get, put, delete):
put key1 \"overwrote-key1\"

# failure requests (get, put, delete):
put key1 \"created-key1\"
put key2 \"some extra key\"
---

Refer to https://github.com/etcd-io/etcd/blob/main/etcdctl/README.md#txn-options.",
    group: KEY_VALUE,
    flags: &[Flag::bool("interactive", "Input transaction in interactive mode").letter('i')],
    run: Some(run),
    ..Command::EMPTY
};

/// An error shows only this much of a line, so that it does not flood the terminal.
const EXCERPT_BYTES_MAX: usize = 1_000;

/// The commands allowed in a transaction.
static OPERATIONS: [Command; 3] = [put::COMMAND, get::COMMAND, del::COMMAND];

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "txn command does not accept argument")?;
    let session = Session::open(invocation)?;
    let prompt = |text: &str| match invocation.flags.bool("interactive") {
        true => print(text.as_bytes()),
        false => Ok(()),
    };
    let mut input = Sections::new(input_limit(&invocation.flags));
    prompt("compares:\n")?;
    let compares = input
        .read(Some(("compares", "the success and failure requests")))?
        .iter()
        .map(|line| compare::parse(line))
        .collect::<Result<Vec<_>, _>>()?;
    prompt("success requests (get, put, del):\n")?;
    let success = input
        .read(Some(("success requests", "the failure requests")))?
        .iter()
        .map(|line| operation(line))
        .collect::<Result<Vec<_>, _>>()?;
    prompt("failure requests (get, put, del):\n")?;
    let failure = input.read(None)?.iter().map(|line| operation(line)).collect::<Result<Vec<_>, _>>()?;
    let txn = TxnRequest { compare: compares, success, failure };
    session.require_server()?;
    let response = session.call_with(&session.without_timeout(), &txn)?;
    input.warn_about_rest();
    session.show(&Output::Txn(&response))
}

/// Returns the start of a line, for an error message.
fn excerpt(line: &[u8]) -> String {
    let more = if line.len() > EXCERPT_BYTES_MAX { "..." } else { "" };
    format!("{}{more}", String::from_utf8_lossy(&line[..line.len().min(EXCERPT_BYTES_MAX)]))
}

fn operation(line: &[u8]) -> Result<RequestOp, Exit> {
    let shown = excerpt(line);
    let mut args = argify(line).map_err(|e| Exit::new(INVALID_INPUT, e))?;
    if args.len() < 2 {
        return Err(Exit::new(INVALID_INPUT, format!("invalid txn compare request: {shown}")));
    }
    let name = args.remove(0);
    let invalid = || Exit::new(INVALID_INPUT, format!("invalid txn request: {shown}"));
    let command = OPERATIONS.iter().find(|c| c.name().as_bytes() == name).ok_or_else(invalid)?;
    let call = parse_line(command, args).map_err(|_| invalid())?;
    if let Some(flag) = ["dry-run", "in-parts", "ttl"].into_iter().find(|flag| call.flags.changed(flag)) {
        return Err(Exit::new(INVALID_INPUT, format!("invalid txn request: {shown} (txn does not support --{flag})")));
    }
    call.warn_about_flags(&["help", "print-value-only", "stream"], "it has no effect in a transaction");
    let request = match command.name() {
        "put" => Request::RequestPut(put::request(&call, false)?),
        "get" => Request::RequestRange(get::request(&call)?),
        _ => Request::RequestDeleteRange(del::request(&call)?),
    };
    Ok(RequestOp { request: Some(request) })
}

/// Parses a line both as a comparison and as an operation, for the fuzz targets.
#[cfg(feature = "fuzz")]
pub(crate) fn read_line(line: &[u8]) -> (Option<cetera_proto::etcdserverpb::Compare>, Option<RequestOp>) {
    (compare::parse(line).ok(), operation(line).ok())
}

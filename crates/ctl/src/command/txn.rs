//! Implements `txn`, which reads a transaction from standard input.

mod compare;

use super::{KEY_VALUE, del, get, put};
use crate::argify::argify;
use crate::cli::{Command, Flag, Invocation, parse_line, print};
use crate::connect::Session;
use crate::exit::{Exit, INVALID_INPUT};
use crate::printer::Output;
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_proto::etcdserverpb::{RequestOp, TxnRequest};
use std::io::BufRead;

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

/// The commands allowed in a transaction.
static OPERATIONS: [Command; 3] = [put::COMMAND, get::COMMAND, del::COMMAND];

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "txn command does not accept argument")?;
    let session = Session::open(invocation)?;
    let prompt = |text: &str| match invocation.flags.bool("interactive") {
        true => print(text.as_bytes()),
        false => Ok(()),
    };
    prompt("compares:\n")?;
    let compares = read_section(Some(("compares", "the success and failure requests")))?
        .iter()
        .map(|line| compare::parse(line))
        .collect::<Result<Vec<_>, _>>()?;
    prompt("success requests (get, put, del):\n")?;
    let success = read_section(Some(("success requests", "the failure requests")))?
        .iter()
        .map(|line| operation(line))
        .collect::<Result<Vec<_>, _>>()?;
    prompt("failure requests (get, put, del):\n")?;
    let failure = read_section(None)?.iter().map(|line| operation(line)).collect::<Result<Vec<_>, _>>()?;
    let txn = TxnRequest { compare: compares, success, failure };
    let response = session.call_with(&session.without_timeout(), &txn)?;
    session.show(&Output::Txn(&response))
}

/// Reads the lines of one section, up to an empty line. `following` names this section and the ones that must follow
/// it. It is `None` for the last section, which may also end at EOF.
fn read_section(following: Option<(&str, &str)>) -> Result<Vec<Vec<u8>>, Exit> {
    let mut stdin = std::io::stdin().lock();
    let mut lines = Vec::new();
    loop {
        let mut line = Vec::new();
        stdin.read_until(b'\n', &mut line).map_err(|e| Exit::new(INVALID_INPUT, e))?;
        let is_end = line.last() != Some(&b'\n');
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line).trim_ascii();
        if !line.is_empty() {
            lines.push(line.to_vec());
        }
        match following {
            Some((section, missing)) if is_end => {
                let text = format!(
                    "unexpected end of input in the {section}: {missing} are missing \
                     (end each section with an empty line)"
                );
                return Err(Exit::new(INVALID_INPUT, text));
            }
            _ if is_end || line.is_empty() => return Ok(lines),
            _ => {}
        }
    }
}

fn operation(line: &[u8]) -> Result<RequestOp, Exit> {
    let shown = String::from_utf8_lossy(line);
    let mut args = argify(line).map_err(|e| Exit::new(INVALID_INPUT, e))?;
    if args.len() < 2 {
        return Err(Exit::new(INVALID_INPUT, format!("invalid txn compare request: {shown}")));
    }
    let name = args.remove(0);
    let invalid = || Exit::new(INVALID_INPUT, format!("invalid txn request: {shown}"));
    let command = OPERATIONS.iter().find(|c| c.name().as_bytes() == name).ok_or_else(invalid)?;
    let call = parse_line(command, args).map_err(|_| invalid())?;
    let request = match command.name() {
        "put" => Request::RequestPut(put::request(&call)?),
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

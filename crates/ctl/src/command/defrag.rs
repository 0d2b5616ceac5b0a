//! Implements `defrag`.

use super::MAINTENANCE;
use crate::connect::Session;
use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Flag, Invocation, print};
use cetera_formats::{format_duration, quote};
use cetera_proto::etcdserverpb::DefragmentRequest;
use std::time::{Duration, Instant};

pub(super) const COMMAND: Command = Command {
    usage: "defrag",
    short: "Defragments the storage of the etcd members with given endpoints",
    group: MAINTENANCE,
    flags: &[Flag::text("data-dir", "", "run `etcdutl defrag` on this data directory, and contact no endpoint")],
    persistent: &[Flag::bool("cluster", "use all endpoints from the cluster member list")],
    run: Some(run),
    ..Command::EMPTY
};

/// Defragments one member, with the messages that `check` prints.
pub(super) fn defragment(session: &Session, endpoint: &str, timeout: Duration) -> Result<(), Exit> {
    let name = quote(endpoint.as_bytes());
    print(format!("Defragmenting {name}\n").as_bytes())?;
    let client = session.endpoint_client(endpoint)?.with_timeout(Some(timeout));
    session.call_with(&client, &DefragmentRequest {})?;
    print(format!("Defragmented {name}\n").as_bytes())
}

fn run(invocation: &Invocation) -> Result<(), Exit> {
    if !invocation.flags.text("data-dir").is_empty() {
        return cetera_util::ctl::defrag(invocation);
    }
    invocation.warn_after_args(0);
    let session = Session::open(invocation)?;
    let mut failed = false;
    for endpoint in session.target_endpoints(invocation)? {
        let client = session.endpoint_client(&endpoint)?;
        let start = Instant::now();
        let result = session.call_with(&client, &DefragmentRequest {});
        let took = format_duration(start.elapsed());
        match result {
            Ok(_) => print(format!("Finished defragmenting etcd member[{endpoint}]. took {took}\n").as_bytes())?,
            Err(e) => {
                let text = format!("Failed to defragment etcd member[{endpoint}]. took {took}. ({e})");
                session.report_at(&endpoint, &e, &text);
                failed = true;
            }
        }
    }
    if failed { Err(Exit::silent(ERROR)) } else { Ok(()) }
}

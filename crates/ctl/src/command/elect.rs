//! Implements `elect`, which campaigns and leads until interrupted, or observes an election.

use super::CONCURRENCY;
use super::holder::{Holder, Subject};
use crate::connect::{Session, rpc, show};
use crate::printer::{Format, Output};
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use cetera_etcd::Client;
use cetera_etcd::concurrency::{self, Election, is_waiter};
use cetera_etcd::raw::RawWatcher;
use cetera_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use cetera_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader, WatchCreateRequest, WatchResponse};
use cetera_proto::mvccpb::KeyValue;
use cetera_proto::mvccpb::event::EventType;

pub(super) const COMMAND: Command = Command {
    usage: "elect <election-name> [proposal]",
    short: "Observes and participates in leader election",
    group: CONCURRENCY,
    flags: &[Flag::bool("listen", "observation mode").letter('l')],
    run: Some(run),
    ..Command::EMPTY
};

const LEADERSHIP: Subject = Subject { name: "leadership", expired: "elect: session expired" };

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let args = &invocation.args;
    if args.is_empty() || args.len() > 2 {
        let text = "elect takes one election name argument and an optional proposal argument";
        return Err(Exit::bad_args(text));
    }
    let listen = invocation.flags.bool("listen");
    // As in etcdctl, errors in the global flags take precedence over a missing or unexpected proposal.
    let session = Session::open(invocation)?;
    match args.get(1) {
        None if !listen => return Err(Exit::bad_args("no proposal argument but -l not set")),
        Some(_) if listen => return Err(Exit::bad_args("proposal given but -l is set")),
        _ => {}
    }
    session.warn_without_server();
    let name = &args[0];
    session.block_on(async {
        let mut holder = Holder::new(&session, &LEADERSHIP, concurrency::Session::DEFAULT_TTL).await?;
        let Some(proposal) = args.get(1) else {
            let client = session.without_timeout();
            tokio::select! {
                _ = holder.signals.first() => {}
                result = observe(&client, session.format, name) => result?,
            }
            return holder.finish();
        };
        let election = Election::new(&holder.lease, name);
        let leadership = holder.acquire(rpc::pace(|| election.campaign(proposal))).await?;
        holder.hold(leadership.key(), leadership.lost()).await?;
        holder.release(leadership.resign()).await?;
        holder.finish()
    })
}

/// Prints each leader and its proposals until an error occurs. [`Election::observe`] would omit the response headers,
/// which the output formats print.
async fn observe(client: &Client, format: Format, name: &[u8]) -> Result<(), Exit> {
    let print = |header, kv| show(format, &Output::Get(&RangeResponse { header, kvs: vec![kv], ..Default::default() }));
    loop {
        let (header, leader) = wait_for_leader(client, name).await?;
        let (key, start_revision) = (leader.key.clone(), header.map_or(0, |h| h.revision) + 1);
        let mut watcher = RawWatcher::new(client, WatchCreateRequest { key, start_revision, ..Default::default() });
        print(header, leader)?;
        loop {
            let WatchResponse { header, events, .. } = next_events(&mut watcher).await?;
            let deleted = events.iter().position(|event| event.r#type() == EventType::Delete);
            // If the leader has already resigned, only its last proposal is printed.
            let proposals = deleted.map_or(&events[..], |end| &events[end.saturating_sub(1)..end]);
            proposals.iter().filter_map(|event| event.kv.clone()).try_for_each(|kv| print(header, kv))?;
            if deleted.is_some() {
                break;
            }
        }
    }
}

/// Returns the oldest candidate's key, with a header at the revision where it was seen.
async fn wait_for_leader(client: &Client, name: &[u8]) -> Result<(Option<ResponseHeader>, KeyValue), Exit> {
    let (key, range_end) = rpc::prefix_range(&[name, b"/"].concat());
    let mut oldest = RangeRequest { key, range_end, limit: 1, ..Default::default() };
    oldest.set_sort_target(SortTarget::Create);
    oldest.set_sort_order(SortOrder::Ascend);
    let prefix = oldest.key.clone();
    let is_candidate = |kv: &KeyValue| is_waiter(&prefix, &kv.key);
    let mut found: RangeResponse = rpc::paced(client, &oldest).await.map_err(lost)?;
    if !found.kvs.iter().all(is_candidate) {
        found = rpc::paced(client, &RangeRequest { limit: 0, ..oldest.clone() }).await.map_err(lost)?;
    }
    let header = found.header;
    if let Some(leader) = found.kvs.into_iter().find(is_candidate) {
        return Ok((header, leader));
    }
    let RangeRequest { key, range_end, .. } = oldest;
    let start_revision = header.map_or(0, |h| h.revision);
    let candidates = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let mut watcher = RawWatcher::new(client, candidates);
    loop {
        let WatchResponse { header, events, .. } = next_events(&mut watcher).await?;
        let puts = events.into_iter().filter(|event| event.r#type() == EventType::Put);
        if let Some(leader) = puts.filter_map(|event| event.kv).find(is_candidate) {
            // The batch may extend to later revisions, which the caller must still watch.
            return Ok((header.map(|h| ResponseHeader { revision: leader.mod_revision, ..h }), leader));
        }
    }
}

/// Returns the next response. Fails if the watch has ended.
async fn next_events(watcher: &mut RawWatcher) -> Result<WatchResponse, Exit> {
    let response = rpc::next_response(watcher).await.map_err(lost)?.ok_or_else(|| lost("the watch ended"))?;
    rpc::watch_error(&response).map_or(Ok(response), |reason| Err(lost(reason)))
}

/// Describes the end of an observation. etcdctl omits the cause.
fn lost(cause: impl std::fmt::Display) -> Exit {
    let cause = if crate::program::is_cetera() { format!(": {cause}") } else { String::new() };
    Exit::error(format!("elect: observer lost{cause}"))
}

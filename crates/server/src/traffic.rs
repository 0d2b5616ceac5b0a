//! Collects the usage of all members for `cetera top` and `cetera limit list`.

pub(crate) mod watches;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cetera_net::clock;
use cetera_node::event::Ticket;
use cetera_peer::remote;
use cetera_proto::ceterapb::{LimitListResponse, TopRequest, TopResponse};
use cetera_proto::etcdserverpb::ResponseHeader;
use cetera_services::status::Error;
use cetera_services::{TrafficCall, usage};
use prost::Message as _;

use crate::node_thread::NodeHandle;

/// The route on the peer port. The period in seconds follows it, or 0 to get only the limits.
pub(crate) const PATH: &str = "/cetera/traffic/";

/// Each call uses a thread per member, and a few megabytes.
const IN_FLIGHT_MAX: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(2);
/// The wait for members that have no connection to this one.
const DISCONNECTED_TIMEOUT: Duration = Duration::from_millis(300);
/// A member may not have applied the caller's login yet, so a denied request is repeated.
const DENIED_RETRY: Duration = Duration::from_millis(100);
const DENIED_ATTEMPTS: usize = 5;

static IN_FLIGHT: AtomicUsize = AtomicUsize::new(0);

/// Serves an RPC of the Traffic service on a new thread.
pub(crate) fn serve(node: &NodeHandle, ticket: Ticket, call: TrafficCall, token: Option<String>) {
    let handle = node.clone();
    let run = move || {
        let body = match call {
            TrafficCall::Top(request) => {
                let growth = handle.forecast().growth(&handle.published(), false).unwrap_or_default();
                TopResponse { growth, ..collect(&handle, &request, token) }.encode_to_vec()
            }
            TrafficCall::LimitList => {
                let TopResponse { limits, missing, .. } = collect(&handle, &TopRequest::default(), token);
                LimitListResponse { header: None, limits, missing }.encode_to_vec()
            }
        };
        IN_FLIGHT.fetch_sub(1, Ordering::AcqRel);
        handle.complete_job(ticket, Ok((handle.published().view.revision(), vec![body.into()])));
    };
    if IN_FLIGHT.fetch_add(1, Ordering::AcqRel) >= IN_FLIGHT_MAX
        || std::thread::Builder::new().name("traffic-rpc".into()).spawn(run).is_err()
    {
        IN_FLIGHT.fetch_sub(1, Ordering::AcqRel);
        node.complete_job(ticket, Err(Error::RequestTooManyRequests.into()));
    }
}

/// Returns this member's part of the response.
pub(crate) fn own_report(node: &NodeHandle, seconds: i64) -> TopResponse {
    let (published, now_ms) = (node.published(), clock::now_ms());
    let (cluster_id, member_id) = (published.cluster_id, published.member_id);
    let report = match seconds {
        0 => TopResponse { limits: node.usage().limits(&published, now_ms), ..TopResponse::default() },
        _ => node.usage().report(&published, seconds, now_ms),
    };
    TopResponse { header: Some(ResponseHeader { cluster_id, member_id, ..ResponseHeader::default() }), ..report }
}

fn collect(node: &NodeHandle, request: &TopRequest, token: Option<String>) -> TopResponse {
    let (members, own_id, cluster_id) = {
        let published = node.published();
        (published.members.clone(), published.member_id, published.cluster_id)
    };
    // A member without a name has never started.
    let others = members.iter().filter(|member| member.id != own_id && !member.name.is_empty());
    let urls = others.clone().flat_map(|member| member.peer_urls.iter().map(|url| (member.id, url.clone())));
    let (path, started) = (format!("{PATH}{}", request.seconds), Instant::now());
    let responses = remote::ask_all(urls, move |url| fetch(url, &path, token.as_deref()));
    let mut reports = vec![own_report(node, request.seconds)];
    let mut missing: BTreeMap<u64, &str> = others.clone().map(|member| (member.id, SILENT)).collect();
    while !missing.is_empty() {
        let is_any_connected = missing.keys().any(|id| node.connected_since_ms(*id).is_some());
        let timeout = if is_any_connected { TIMEOUT } else { DISCONNECTED_TIMEOUT };
        let Ok((id, _, response)) = responses.recv_timeout(timeout.saturating_sub(started.elapsed())) else { break };
        let is_own =
            |report: &TopResponse| report.header.is_some_and(|it| (it.cluster_id, it.member_id) == (cluster_id, id));
        match response {
            Ok(report) if is_own(&report) => reports.extend(missing.remove(&id).map(|_| report)),
            Ok(_) => {}
            Err(reason) => drop(missing.entry(id).and_modify(|known| *known = reason)),
        }
    }
    let missing =
        others.filter_map(|member| Some(format!("{} is not included: {}.", member.name, missing.get(&member.id)?)));
    TopResponse { missing: missing.collect(), ..usage::merge(&reports, request) }
}

const SILENT: &str = "it did not respond";

fn fetch(url: &str, path: &str, token: Option<&str>) -> Result<TopResponse, &'static str> {
    for _ in 0..DENIED_ATTEMPTS {
        let response = remote::post_with_token(url, path, token, TIMEOUT).map_err(|_| SILENT)?;
        match response.status {
            200 => return TopResponse::decode(&response.body[..]).map_err(|_| SILENT),
            403 => std::thread::sleep(DENIED_RETRY),
            404 => return Err("it runs etcd"),
            _ => return Err(SILENT),
        }
    }
    Err("it could not verify the login; log in with a password, or give the members peer certificates")
}

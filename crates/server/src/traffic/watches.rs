//! Asks the other members how many limited watches they have. `services/usage/shares.rs` explains the protocol.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cetera_net::clock;
use cetera_node::event::Ticket;
use cetera_peer::remote;
use cetera_services::status::Error;
use cetera_services::usage::{PeerWatches, WatchReport};
use prost::Message as _;

use super::{DISCONNECTED_TIMEOUT, TIMEOUT};
use crate::node_thread::NodeHandle;

/// The route on the peer port. `true` follows it if the caller claims more than its share, and `false` otherwise.
pub(crate) const PATH: &str = "/cetera/watches/";

/// The pause after a survey, which bounds the load that a client at its limit can cause.
const PAUSE: Duration = Duration::from_millis(20);

/// Completes the job of `ticket` after the next survey. One thread runs the surveys for all waiting streams.
pub(crate) fn request(node: &NodeHandle, ticket: Ticket) {
    let handle = node.clone();
    let run = move || {
        while let Some(tickets) = handle.usage().take_waiting() {
            survey(&handle);
            tickets.into_iter().for_each(|ticket| handle.complete_job(ticket, Ok((0, Vec::new()))));
            std::thread::sleep(PAUSE);
        }
    };
    if node.usage().await_survey(ticket) && std::thread::Builder::new().name("watch-survey".into()).spawn(run).is_err()
    {
        for ticket in std::iter::from_fn(|| node.usage().take_waiting()).flatten() {
            node.complete_job(ticket, Err(Error::RequestTooManyRequests.into()));
        }
    }
}

fn survey(node: &NodeHandle) {
    let published = node.published();
    let path = format!("{PATH}{}", node.usage().begin_survey(&published, clock::now_ms()));
    // A member without a name has never started.
    let others = published.members.iter().filter(|it| it.id != published.member_id && !it.name.is_empty());
    let urls = others.clone().flat_map(|member| member.peer_urls.iter().map(|url| (member.id, url.clone())));
    let (responses, started) = (remote::ask_all(urls, move |url| fetch(url, &path)), Instant::now());
    let mut peers: BTreeMap<u64, Option<PeerWatches>> = others.map(|member| (member.id, None)).collect();
    drop(published);
    let is_connected = |id: u64| node.connected_since_ms(id).is_some();
    let timeout = |id: u64| if is_connected(id) { TIMEOUT } else { DISCONNECTED_TIMEOUT };
    while let Some(longest) = peers.iter().filter(|(_, peer)| peer.is_none()).map(|(id, _)| timeout(*id)).max()
        && let Ok((id, _, response)) = responses.recv_timeout(longest.saturating_sub(started.elapsed()))
    {
        if response.is_some() {
            peers.insert(id, response);
        }
    }
    let missing = |id| if is_connected(id) { PeerWatches::Silent } else { PeerWatches::Absent };
    let peers: Vec<_> = peers.into_iter().map(|(id, peer)| peer.unwrap_or_else(|| missing(id))).collect();
    node.usage().end_survey(&peers, clock::now_ms());
}

fn fetch(url: &str, path: &str) -> Option<PeerWatches> {
    let response = remote::post_with_token(url, path, None, TIMEOUT).ok()?;
    match response.status {
        200 => WatchReport::decode(&response.body[..]).ok().map(PeerWatches::Reported),
        410 => Some(PeerWatches::Absent),
        _ => None,
    }
}

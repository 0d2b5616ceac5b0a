//! Serves the two requests that open a tunnel; see [`crate::tunnel`].

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use cetera_interop::rafthttp::OutletBody;
use cetera_net::timeout::within;
use http::StatusCode;
use http::header::HeaderMap;
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_local};

use super::{Caller, check, check_cluster, header, serve_peer};
use crate::dial;
use crate::kind::Kind;
use crate::net::{Net, snapshot};
use crate::receive::receive;
use crate::tunnel::{self, Inbound, OPEN_HEADER, Outbound, RETURN_HEADER};

const UNKNOWN_TUNNEL: (StatusCode, &str) = (StatusCode::NOT_FOUND, "unknown tunnel\n");

pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    headers.contains_key(OPEN_HEADER) || headers.contains_key(RETURN_HEADER)
}

/// Returns the response body for either request. `hang_up` closes the connection.
pub(super) async fn respond(
    headers: &HeaderMap,
    ip: Option<IpAddr>,
    net: &Rc<Net>,
    hang_up: Arc<Notify>,
) -> Result<OutletBody, (StatusCode, String)> {
    let owned = |(status, why): (StatusCode, &str)| (status, why.to_owned());
    let id = |name| u64::from_str_radix(header(headers, name), 16).map_err(|_| owned(UNKNOWN_TUNNEL));
    if headers.contains_key(RETURN_HEADER) {
        let from = check_cluster(headers, false, net).map_err(owned)?;
        return net.tunnels.complete(from, id(RETURN_HEADER)?, hang_up).ok_or_else(|| owned(UNKNOWN_TUNNEL));
    }
    let caller @ Caller { from, kind, .. } = check(headers, ip, net).await?;
    let inbound = call_back(from, kind, id(OPEN_HEADER)?, net).await.map_err(|error| {
        (StatusCode::BAD_GATEWAY, format!("the peer cannot connect back to the dialing member: {error}\n"))
    })?;
    let (outbound, body) = Outbound::new(hang_up);
    let (stream, net) = (tunnel::join(inbound, outbound, net.options.read_timeout), Rc::clone(net));
    spawn_local(async move {
        let receiving = async {
            match kind {
                Kind::Snapshot => snapshot::receive(stream, from, &net).await,
                _ => receive(stream, from, &net).await,
            }
        };
        serve_peer(caller, &net, receiving).await;
    });
    Ok(body)
}

/// Tries all URLs of the dialer at once, because it is waiting. It grants only the first request.
async fn call_back(from: u64, kind: Kind, id: u64, net: &Net) -> Result<Inbound, String> {
    let mut attempts = JoinSet::new();
    for url in net.urls_of(from) {
        let (hello, history) = (net.hello(from, kind), net.history());
        attempts.spawn_local(async move { dial::call_back(&url, &hello, history, id).await });
    }
    let first_success = async {
        let mut last = "it has no known URL".to_owned();
        while let Some(attempt) = attempts.join_next().await {
            match attempt.map_err(|error| error.to_string())? {
                Ok(inbound) => return Ok(inbound),
                Err(error) => last = error.to_string(),
            }
        }
        Err(last)
    };
    within(net.options.dial_timeout, first_success).await.unwrap_or_else(|_| Err("timed out".to_owned()))
}

//! Queries the status of the members through etcd's API, whether or not authentication is enabled.

use std::time::Duration;

use cetera_ctl::connect::http;
use cetera_etcd::{Client, Error};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(1);
/// A member that has just responded is running, so it gets more time.
const PAGES_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(super) struct MemberStatus {
    pub(super) id: u64,
    pub(super) leader: Option<u64>,
    pub(super) is_learner: bool,
    pub(super) term: u64,
    pub(super) revision: u64,
    pub(super) applied: u64,
    pub(super) version: String,
}

impl MemberStatus {
    pub(super) fn is_leader(&self) -> bool {
        self.leader == Some(self.id)
    }
}

#[derive(Debug)]
pub(super) struct StatusClient(Runtime);

impl StatusClient {
    pub(super) fn new() -> Result<StatusClient, String> {
        Ok(StatusClient(Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?))
    }

    /// Queries the endpoints concurrently. The result is `None` for an endpoint that is `None` or does not respond.
    pub(super) fn query(&self, endpoints: &[Option<String>]) -> Vec<Option<MemberStatus>> {
        let mut statuses = vec![None; endpoints.len()];
        LocalSet::new().block_on(&self.0, async {
            let mut queries = JoinSet::new();
            for (n, endpoint) in endpoints.iter().enumerate() {
                if let Some(endpoint) = endpoint.clone() {
                    queries.spawn_local(async move { (n, status(&endpoint).await) });
                }
            }
            while let Some(finished) = queries.join_next().await {
                if let Ok((n, status)) = finished {
                    statuses[n] = status;
                }
            }
        });
        statuses
    }
}

async fn status(endpoint: &str) -> Option<MemberStatus> {
    let client = Client::builder(endpoint).dial_timeout(TIMEOUT).wait_for_connection().timeout(TIMEOUT).build().ok()?;
    match client.member_at(endpoint).ok()?.status().await {
        Ok(status) => Some(MemberStatus {
            id: status.header.member_id,
            leader: status.leader,
            is_learner: status.is_learner,
            term: status.header.raft_term,
            revision: status.header.revision.max(0) as u64,
            applied: status.raft_applied_index,
            version: status.version,
        }),
        Err(Error::UserEmpty) => timeout(PAGES_TIMEOUT, from_pages(endpoint)).await.ok()?,
        Err(_) => None,
    }
}

/// Reads the status from pages that need no login. A login would need the user's password, and a quorum.
async fn from_pages(endpoint: &str) -> Option<MemberStatus> {
    let vars: Value = serde_json::from_slice(&http::get(endpoint, None, "/debug/vars").await.ok()?).ok()?;
    let metrics = String::from_utf8(http::get(endpoint, None, "/metrics").await.ok()?).ok()?;
    let raft = &vars["raft.status"];
    let id = |name: &str| u64::from_str_radix(raft[name].as_str()?, 16).ok();
    let after = |start: &str| metrics.lines().find_map(|line| line.strip_prefix(start));
    Some(MemberStatus {
        id: id("id")?,
        leader: id("lead").filter(|id| *id != 0),
        is_learner: after("etcd_server_is_learner ") == Some("1"),
        term: raft["term"].as_u64()?,
        revision: after("etcd_debugging_mvcc_current_revision ")?.parse::<f64>().ok()? as u64,
        applied: raft["applied"].as_u64()?,
        version: after("etcd_server_version{")?.split('"').nth(1)?.to_owned(),
    })
}

//! Queries the status of the members through etcd's API.

use std::time::Duration;

use cetera_etcd::{Client, MemberStatus};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct StatusClient(Runtime);

impl StatusClient {
    pub(super) fn new() -> Result<StatusClient, String> {
        Ok(StatusClient(Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?))
    }

    /// Queries the endpoints concurrently. The result is `None` for an endpoint that is `None` or does not respond.
    pub(super) fn query(&self, endpoints: &[Option<String>]) -> Vec<Option<MemberStatus>> {
        let mut statuses = vec![None; endpoints.len()];
        self.0.block_on(async {
            let mut queries = JoinSet::new();
            for (n, endpoint) in endpoints.iter().enumerate() {
                if let Some(endpoint) = endpoint.clone() {
                    queries.spawn(async move { (n, status(&endpoint).await) });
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
    client.member_at(endpoint).ok()?.status().await.ok()
}

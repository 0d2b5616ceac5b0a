//! Refuses peers whose release is too old, and asks a peer for its feature level if its handshake has none.
//!
//! A new connection carries no message until the first query has ended. If the peer does not respond, the connection is
//! used, and the query is repeated.
//!
//! Invariant: a peer is refused only on evidence that it has just given. A release without authentication gives that
//! evidence in the handshake, so its clients' requests never reach the node.

use std::future::pending;
use std::time::Duration;

use cetera_config::Url;
use cetera_log as log;
use cetera_net::timeout::within;
use cetera_node::history::History;
use tokio::task::JoinSet;

use super::Net;
use super::link::End;
use crate::dial::{self, DialError, Dialled, Hello};
use crate::kind::Kind;
use crate::lock;
use crate::release::{FEATURE_LEVEL_HEADER, Release, refusal};
use crate::stream::look_up;

/// Limits how long a query delays a new connection. It is less than the default read and write timeouts.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before a peer that did not respond is queried again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Net {
    /// Opens a native connection to `url`, unless the peer is too old.
    pub(crate) async fn dial(&self, url: &Url, hello: &Hello) -> Result<Dialled, DialError> {
        // A refused peer would log every connection that opens and closes.
        if self.recheck(hello.to, Release::Unknown).await == Release::TooOld {
            return Err(DialError::TooOld);
        }
        let dialled = dial::in_time(url, hello, self.history(), &self.tunnels).await?;
        match self.vet(hello.to, dialled.release).await {
            Release::TooOld => Err(DialError::TooOld),
            release => Ok(Dialled { release, ..dialled }),
        }
    }

    /// Returns the release of `peer`, and queries it if that is not `known`.
    pub(crate) async fn vet(&self, peer: u64, known: Release) -> Release {
        let release = if known == Release::Unknown { self.query(peer).await } else { known };
        if release != Release::TooOld {
            lock(&self.shared.0.facts).too_old.remove(&peer);
        } else if lock(&self.shared.0.facts).too_old.insert(peer) {
            log::error!(
                "refused a peer whose release is too old",
                "remote-peer-id" = log::Hex(peer),
                "error" = refusal("The peer")
            );
        }
        release
    }

    /// Works like [`Net::vet`], but queries only a peer that was refused last time. Any other may be slow to respond,
    /// and must not make a handshake time out.
    pub(crate) async fn recheck(&self, peer: u64, known: Release) -> Release {
        let is_deferred = known == Release::Unknown && !lock(&self.shared.0.facts).too_old.contains(&peer);
        if is_deferred { known } else { self.vet(peer, known).await }
    }

    /// Completes when a peer with this vetted `release` turns out to be too old.
    pub(crate) async fn until_too_old(&self, peer: u64, mut release: Release) -> End {
        loop {
            match release {
                Release::Unknown => tokio::time::sleep(RETRY_DELAY).await,
                Release::TooOld => return End::TooOld,
                Release::Supported => pending().await,
            }
            release = self.vet(peer, release).await;
        }
    }

    /// Asks all URLs of `peer` at once. The highest level counts, because a stale URL may lead to another member.
    async fn query(&self, peer: u64) -> Release {
        let (mut queries, mut release) = (JoinSet::new(), Release::Unknown);
        for url in self.urls_of(peer) {
            queries.spawn_local(query_at(url, self.hello(peer, Kind::Other), self.history()));
        }
        let responses = async {
            while release != Release::Supported
                && let Some(response) = queries.join_next().await
            {
                release = release.max(response.ok().flatten().unwrap_or(Release::Unknown));
            }
        };
        let _ = within(QUERY_TIMEOUT, responses).await;
        release
    }
}

/// Returns `None` unless a member of this cluster responds.
async fn query_at(url: Url, hello: Hello, history: History) -> Option<Release> {
    let mut connection = dial::plain(&url, &look_up(&url).await.ok()?, &hello, history).await.ok()?;
    let response = connection.get("/version", &[]).await.ok()?;
    let header = |name| response.headers().get(name)?.to_str().ok();
    let is_ours = header("x-etcd-cluster-id")? == format!("{:x}", hello.cluster_id);
    is_ours.then(|| Release::of_level(header(FEATURE_LEVEL_HEADER)))
}

//! Publishes this member's name and client URLs through the Raft log (B-9).
//!
//! Once that entry is applied locally, so is every write that the member acknowledged before a restart, and it is ready
//! to serve.

use std::thread;
use std::time::{Duration, Instant};

use cetera_config::{self as config, Config};
use cetera_log as log;
use cetera_proto::cause::Cause;
use cetera_proto::{etcdserverpb as pb, membershippb};

use crate::proposer::{ProposeError, Proposer};
use crate::versions;

/// Publishes this member and waits for a cluster version, without which all requests are rejected. A sole member sets
/// the version itself. Retries indefinitely.
///
/// # Errors
/// Fails if the node stops.
pub fn publish(proposer: &Proposer, config: &Config) -> Result<(), String> {
    // A published state keeps its store on disk, even after a snapshot has replaced it. The member may need that space
    // to apply this request.
    let (member_id, cluster_id) = {
        let published = proposer.node.published();
        (published.member_id, published.cluster_id)
    };
    // Like etcd, publish on every start.
    let attributes = membershippb::ClusterMemberAttrSetRequest {
        member_id,
        member_attributes: Some(membershippb::Attributes {
            name: config.name.clone(),
            client_urls: config.advertise_client.clone(),
        }),
    };
    propose_until_applied(proposer, || pb::InternalRaftRequest {
        cluster_member_attr_set: Some(attributes.clone().into()),
        ..Default::default()
    })?;
    log::info!(
        "published local member to cluster through raft",
        "local-member-id" = log::Hex(member_id),
        "cluster-id" = log::Hex(cluster_id),
        "publish-timeout" = proposer.timeout,
    );
    let published = proposer.node.published();
    let sets_version = published.cluster_version.is_empty() && published.members.len() == 1;
    drop(published);
    if sets_version {
        let version = membershippb::ClusterVersionSetRequest { ver: config::STORAGE_VERSION.to_owned() };
        propose_until_applied(proposer, || pb::InternalRaftRequest {
            cluster_version_set: Some(version.clone().into()),
            ..Default::default()
        })?;
    }
    while proposer.node.published().cluster_version.is_empty() {
        if proposer.node.has_ended() {
            return Err(STOPPED.to_owned());
        }
        proposer.node.wait_for_change(RETRY);
    }
    versions::upgrade_permissions(proposer);
    Ok(())
}

/// Retries with a new request ID each time. The request must be idempotent, because a failed attempt may still apply.
fn propose_until_applied(proposer: &Proposer, request: impl Fn() -> pb::InternalRaftRequest) -> Result<(), String> {
    let (started, mut last_error) = (Instant::now(), None);
    loop {
        match proposer.propose(request()) {
            Ok(()) => return Ok(()),
            Err(ProposeError::Stopped) => return Err(STOPPED.to_owned()),
            Err(ProposeError::Failed(error)) => {
                // A snapshot or a new leader ends an attempt early with a timeout, which is normal while joining.
                let is_interrupted = Cause::of(&error) == Cause::Timeout && started.elapsed() < proposer.timeout;
                // Log each error once: a fenced member rejects proposals until it is repaired.
                if !is_interrupted && last_error.as_ref() != Some(&error) {
                    log::warning!(
                        "failed to publish local member to cluster through raft",
                        "publish-timeout" = proposer.timeout,
                        "error" = error,
                    );
                    last_error = Some(error);
                }
                thread::sleep(RETRY);
            }
        }
    }
}

const STOPPED: &str = "the node has stopped";
const RETRY: Duration = Duration::from_millis(100);

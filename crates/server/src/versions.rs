//! Decides the cluster version and feature level (V-1 to V-5).
//!
//! The leader polls all members and proposes changes, and every member logs them. Once the cluster has reached this
//! server's version, polling stops unless a downgrade or a higher feature level is requested. While the cluster
//! is migrating from etcd, both stay as they are.

mod compression;
mod decide;
mod support;

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cetera_config::VERSION;
use cetera_log as log;
use cetera_node::auto::is_replica;
use cetera_node::published::Published;
use cetera_peer::remote::{self, Versions};
use cetera_proto::{etcdserverpb as pb, membershippb};
use cetera_services::storage_version;
use cetera_state::member::Member;
use cetera_state::version::{EMPTY_KEY_FEATURE_LEVEL, KNOWN_FEATURE_LEVEL, Version};

use self::decide::Inputs;
pub(crate) use self::support::check_support;
use crate::proposer::{ProposeError, Proposer};

/// etcd's `monitorVersionInterval`.
const DECIDE_INTERVAL: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval once the cluster has this server's version.
const SETTLED_POLL_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The feature level requested at startup. It is 0 because a higher level prevents etcd members from joining; features
/// raise the level on first use instead.
pub(crate) const FEATURE_LEVEL_WANTED: u64 = 0;

/// Returns the body of `/version` (H-4).
pub fn json(published: &Published) -> String {
    let cluster = match &*published.cluster_version {
        "" => "not_decided",
        decided => decided,
    };
    let storage = storage_version(published).unwrap_or("unknown");
    format!("{{\"etcdserver\":\"{VERSION}\",\"etcdcluster\":\"{cluster}\",\"storage\":\"{storage}\"}}")
}

pub fn monitor(proposer: Proposer, feature_level_wanted: u64) -> io::Result<JoinHandle<()>> {
    let monitor = Monitor { proposer, wanted: feature_level_wanted.min(KNOWN_FEATURE_LEVEL), seen: Arc::from("") };
    std::thread::Builder::new().name("cetera-versions".into()).spawn(move || monitor.run())
}

struct Monitor {
    proposer: Proposer,
    wanted: u64,
    /// The last cluster version logged.
    seen: Arc<str>,
}

impl Monitor {
    fn run(mut self) {
        // The term of the last decision, and when the next is due.
        let mut decided = (0, Instant::now());
        let mut next_upgrade = Instant::now() + DECIDE_INTERVAL;
        let mut compression = compression::Enabler::default();
        while !self.proposer.node.has_ended() {
            let published = self.proposer.node.published();
            self.log_change(&published);
            let (term, due) = decided;
            // A new leader decides immediately.
            if published.leader == published.member_id && (published.term != term || Instant::now() >= due) {
                self.decide(&published);
                decided = (published.term, Instant::now() + DECIDE_INTERVAL);
            }
            if Instant::now() >= next_upgrade {
                upgrade_permissions(&self.proposer);
                next_upgrade = Instant::now() + DECIDE_INTERVAL;
            }
            let is_settled = minor(&self.seen) == minor(VERSION) && published.downgrade_target.is_none();
            // Writes copy the parts of the index that an old state still uses.
            drop(published);
            if self.seen.is_empty() {
                // Clients wait for the first decision.
                self.proposer.node.wait_for_change(POLL_INTERVAL);
            } else {
                compression.poll(&self.proposer);
                self.proposer.node.wait_for_end(if is_settled { SETTLED_POLL_INTERVAL } else { POLL_INTERVAL });
            }
        }
    }

    fn log_change(&mut self, published: &Published) {
        if self.seen == published.cluster_version {
            return;
        }
        let (cluster_id, member_id) = (log::Hex(published.cluster_id), log::Hex(published.member_id));
        let version = minor(&published.cluster_version);
        match &*self.seen {
            "" => log::info!(
                "set initial cluster version",
                "cluster-id" = cluster_id,
                "local-member-id" = member_id,
                "cluster-version" = version,
            ),
            from => log::info!(
                "updated cluster version",
                "cluster-id" = cluster_id,
                "local-member-id" = member_id,
                "from" = minor(from),
                "to" = version,
            ),
        }
        log::info!("enabled capabilities for version", "cluster-version" = version);
        self.seen = published.cluster_version.clone();
    }

    fn decide(&self, published: &Published) {
        let cluster = Version::parse(&published.cluster_version);
        let downgrade = published.downgrade_target.as_deref().and_then(Version::parse);
        let own = Version { patch: 0, ..Version::SERVER };
        // A sole member sets the version when it publishes itself.
        if cluster.is_none() && published.members.len() == 1 {
            return;
        }
        // etcd members of the cluster's version must be able to return until the migration is finalized.
        if published.migrating && cluster > Some(Version::CLUSTER_MIN) {
            return;
        }
        let wanted = if published.migrating { 0 } else { self.wanted };
        let raise = published.feature_level < wanted;
        if cluster == Some(own) && downgrade.is_none() && !raise {
            return;
        }
        let others: Vec<&Member> = published.members.iter().filter(|member| member.id != published.member_id).collect();
        let responses = fetch_versions(&others);
        let mut servers = vec![Some(Version::SERVER)];
        let mut levels = vec![Some(KNOWN_FEATURE_LEVEL)];
        // A read replica that is down must not hold the cluster back.
        for (member, response) in others.iter().zip(&responses).filter(|(it, says)| says.is_some() || !is_replica(it)) {
            servers.push(response.as_ref().and_then(|versions| server_version(member.id, versions)));
            levels.push(response.as_ref().and_then(|versions| versions.feature_level));
        }
        match decide::cluster_version(&Inputs { cluster, servers: &servers, downgrade }) {
            Ok(Some(next)) => self.set_cluster_version(cluster, next),
            Ok(None) => {}
            Err(invalid) => log::error!(
                "Cannot downgrade from cluster-version to downgrade-target",
                "downgrade-target" = log::Shown(invalid.target),
                "cluster-version" = log::Shown(invalid.from),
            ),
        }
        if let Some(level) = decide::feature_level(published.feature_level, wanted, &levels) {
            set_feature_level(&self.proposer, level);
        }
    }

    fn set_cluster_version(&self, from: Option<Version>, to: Version) {
        let (to, text) = (minor(&to.to_string()).to_owned(), to.to_string());
        match from {
            None => log::info!("setting up initial cluster version using v3 API", "cluster-version" = to),
            Some(from) => {
                log::info!("updating cluster version using v3 API", "from" = minor(&from.to_string()), "to" = to,)
            }
        }
        let request = membershippb::ClusterVersionSetRequest { ver: text };
        let result = self
            .proposer
            .propose(pb::InternalRaftRequest { cluster_version_set: Some(request.into()), ..Default::default() });
        log_update(&result, "cluster version", &to);
    }
}

/// Raises the feature level if 0.1.0 restored a permission with an empty key, and no member still runs that
/// release. Until then, the permission grants a range, as it does on those members.
pub(crate) fn upgrade_permissions(proposer: &Proposer) {
    let published = proposer.node.published();
    let level = published.auth.required_feature_level();
    let is_needed = level == EMPTY_KEY_FEATURE_LEVEL && published.feature_level < level;
    if is_needed && published.leader != 0 && check_support(&proposer.node, level).is_ok() {
        set_feature_level(proposer, level);
    }
}

fn set_feature_level(proposer: &Proposer, level: u64) {
    let request = pb::FeatureLevelSetRequest { level };
    let result = proposer.propose(pb::InternalRaftRequest { feature_level_set: Some(request), ..Default::default() });
    log_update(&result, "feature level", &level.to_string());
}

fn log_update(result: &Result<(), ProposeError>, what: &str, version: &str) {
    match result {
        Ok(()) => log::info!(&format!("{what} is updated"), "cluster-version" = version),
        Err(ProposeError::Stopped) => {}
        Err(ProposeError::Failed(error)) => log::warning!(&format!("failed to update {what}"), "error" = error),
    }
}

/// Queries all members in parallel.
fn fetch_versions(members: &[&Member]) -> Vec<Option<Versions>> {
    std::thread::scope(|scope| {
        let queries: Vec<_> =
            members.iter().map(|member| scope.spawn(|| remote::version_of(member, REQUEST_TIMEOUT))).collect();
        queries.into_iter().map(|queries| queries.join().ok().flatten()).collect()
    })
}

fn server_version(id: u64, versions: &Versions) -> Option<Version> {
    let server = Version::parse(&versions.server);
    match server {
        None => log::warning!(
            "failed to parse server version of remote member",
            "remote-member-id" = log::Hex(id),
            "remote-member-version" = versions.server,
        ),
        Some(server) if server > Version::SERVER => log::warning!(
            "leader found higher-versioned member",
            "local-member-version" = log::Shown(Version::SERVER),
            "remote-member-id" = log::Hex(id),
            "remote-member-version" = versions.server,
        ),
        Some(_) => {}
    }
    server
}

/// Shortens `3.7.0` to `3.7`.
fn minor(version: &str) -> &str {
    version.rsplit_once('.').map_or(version, |(minor, _)| minor)
}

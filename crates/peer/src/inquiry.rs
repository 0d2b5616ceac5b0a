//! Checks with the other initial members that a cluster has not already been bootstrapped, so that an emptied data
//! directory cannot start a second history under the same name.
//!
//! etcd asks only the first member that responds, and only whether this member has started before. Cetera asks all of
//! them concurrently, and also checks that they belong to the cluster that the flags describe.
//!
//! Silence can mean a first start or an outage. Nothing is lost as long as this member neither votes nor acknowledges
//! entries, so it keeps asking until enough members have responded to elect a leader, and none of the others is known
//! to hold data that this leader would lack.

mod decision;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_node::{Node, Published};
use cetera_state::member::Member;

use self::decision::{ExitReason, Peer, Plan};
use crate::remote::{self, Report};
use crate::{dial, lock};

/// A cluster with fewer applied entries counts as newly bootstrapped.
const YOUNG_ENTRIES_MAX: u64 = 1_000;

/// Returns whether this member may have started on an emptied directory by mistake: it is alone, has never removed a
/// member and holds almost no data.
pub(crate) fn may_be_duplicate(published: &Published) -> bool {
    let is_young = published.applied_index < YOUNG_ENTRIES_MAX && !published.history.history.is_restored();
    let is_alone = published.members.iter().map(|member| member.id).eq([published.member_id]);
    is_young && is_alone && published.removed_members.is_empty()
}

/// The timeout of the first check, before anything is stored. It is short because members that are also bootstrapping
/// cannot respond yet.
const FIRST_TIMEOUT: Duration = Duration::from_millis(100);

/// A round outlasts its requests by this much, so that it learns which of them timed out after connecting.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// The steps that lead from an empty member back to its cluster. They never discard another member's data.
pub(crate) const REJOIN: &str = "keep the other members' data directories, and use this member's original one if it \
    exists; otherwise, if the cluster has a quorum, replace this member: run member remove for this member only and \
    member add, then start it with --initial-cluster-state=existing and an empty data directory; without a quorum, \
    stop all empty members, and recover from a member that has the data, with --force-new-cluster";

/// The result of one round of requests.
#[derive(Debug)]
pub struct Heard {
    /// Whether this member may take part: a quorum agrees, and would not outvote a member with data.
    pub enough: bool,
    /// The error for each URL that did not respond.
    pub silent: BTreeMap<String, String>,
    /// The members that make this one wait, even with a quorum.
    pub(crate) obstacles: Vec<Obstacle>,
}

/// An initial member that may hold data.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Obstacle {
    pub(crate) member_id: u64,
    pub(crate) address: String,
    /// Whether it belongs to another cluster or history.
    pub(crate) is_foreign: bool,
    pub(crate) reason: String,
}

/// The check that an initial member must pass before it first participates.
#[derive(Clone, Debug)]
pub struct Inquiry {
    plan: Plan,
    /// The other members as of the last round. Clones share it.
    known: Arc<Mutex<BTreeMap<u64, Known>>>,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    peer: Peer,
    /// The cluster that it last reported.
    cluster_id: Option<u64>,
}

impl Inquiry {
    /// Creates the check for a bootstrapping member. `has_token` says whether the cluster token was set explicitly.
    pub fn new(member_id: u64, cluster_id: u64, members: &[Member], has_token: bool) -> Inquiry {
        let plan = Plan { member_id, cluster_id, members: members.to_vec(), has_token, replaces: None };
        Inquiry { plan, known: Arc::default() }
    }

    /// Permits a bootstrap beside the members of the cluster with this ID.
    pub fn replacing(mut self, cluster_id: Option<u64>) -> Inquiry {
        self.plan.replaces = cluster_id;
        self
    }

    /// Returns the check if the node's log holds only bootstrap entries, so it has never acknowledged a write. A
    /// restored member skips it: the cluster that it replaces may still be running, and its history keeps the two
    /// apart.
    pub fn of_newborn(node: &Node, has_token: bool) -> Option<Inquiry> {
        let published = node.published();
        let founding = published.members.len() as u64;
        // A member that passed the check but stopped before persisting an entry has most likely voted for another.
        let (term, vote) = (node.hard_state().term, node.hard_state().vote);
        let was_let_in = term > 1 && vote != published.member_id;
        let newborn = published.applied_index == founding && node.log_entry(founding + 1).is_none() && !was_let_in;
        (newborn && founding > 1 && !published.history.history.is_restored())
            .then(|| Inquiry::new(published.member_id, published.cluster_id, &published.members, has_token))
    }

    /// Returns the check for a member that is alone. It passes at once, but another cluster may claim the member later.
    pub fn of_sole_member(node: &Node) -> Option<Inquiry> {
        let published = node.published();
        let is_alone = published.members.iter().map(|member| member.id).eq([published.member_id]);
        is_alone.then(|| Inquiry::new(published.member_id, published.cluster_id, &published.members, false))
    }

    /// Asks a caller from another cluster whether this member belongs to it. If so, returns why this member must exit.
    pub(crate) fn claim_at(&self, url: &str, timeout: Duration) -> Option<String> {
        let report = remote::report(url, timeout).ok().filter(|report| self.plan.is_claimed_by(report))?;
        Some(format!(
            "this member has already been bootstrapped in cluster {:x}, but this directory belongs to the new cluster \
             {:x}; {REJOIN}; {}",
            report.cluster_id,
            self.plan.cluster_id,
            to_replace(report.cluster_id)
        ))
    }

    /// Queries all other members, blocking for about `timeout` at most. It waits for all of them even after a quorum
    /// has agreed, because the slowest may be the only one with data.
    ///
    /// # Errors
    /// Explains why this member must not participate, and how to fix that.
    pub fn ask(&self, timeout: Duration) -> Result<Heard, String> {
        let (mut latest, silent) = self.survey(timeout, timeout + REPORT_TIMEOUT)?;
        let mut known = lock(&self.known);
        for (id, now) in &mut latest {
            if let Some(earlier) = known.get(id) {
                now.peer = decision::remember(earlier.peer, now.peer);
                now.cluster_id = now.cluster_id.or(earlier.cluster_id);
            }
        }
        *known = latest;
        let peers: Vec<Peer> = known.values().map(|it| it.peer).collect();
        let blocking = self.others().filter(|other| decision::blocks(known[&other.id].peer, &peers));
        let obstacles = blocking.map(|other| self.obstacle(other, known[&other.id])).collect();
        Ok(Heard { enough: decision::may_start(&peers), silent, obstacles })
    }

    /// Runs a brief check before this member stores anything.
    pub fn ask_first(&self) -> Result<(), String> {
        self.survey(FIRST_TIMEOUT, FIRST_TIMEOUT).map(drop)
    }

    fn others(&self) -> impl Iterator<Item = &Member> {
        self.plan.members.iter().filter(|member| member.id != self.plan.member_id)
    }

    /// Returns the state of every other member, and the URLs that count as silent. Waits for up to `round`.
    fn survey(&self, timeout: Duration, round: Duration) -> Result<(BTreeMap<u64, Known>, Errors), String> {
        let urls: Vec<_> = self.others().flat_map(|it| it.peer_urls.iter().map(|url| (it.id, url.clone()))).collect();
        let mut silent: Errors = urls.iter().map(|(_, url)| (url.clone(), "timed out".into())).collect();
        let absent = Known { peer: Peer::Absent, cluster_id: None };
        let mut found: BTreeMap<u64, Known> = self.others().map(|other| (other.id, absent)).collect();
        let responses = remote::ask_all(urls, move |url| remote::report(url, timeout));
        let until = Instant::now() + round;
        while let Ok((id, url, response)) = responses.recv_timeout(until.saturating_duration_since(Instant::now())) {
            let known = match response {
                Ok(report) => {
                    let (peer, cluster_id) = (self.classify(id, &url, &report)?, report.cluster_id);
                    let why = match self.plan.replaces == Some(cluster_id) {
                        true => format!("still belongs to cluster {cluster_id:x}, which this cluster replaces"),
                        false => format!("is bootstrapping cluster {cluster_id:x}; compare the members' flags"),
                    };
                    if peer == Peer::Absent {
                        silent.insert(url, why)
                    } else {
                        silent.remove(&url)
                    };
                    Known { peer, cluster_id: Some(cluster_id) }
                }
                Err(failure) => {
                    log::debug!("no response from an initial member", "address" = url, "error" = failure.text);
                    silent.insert(url, failure.text);
                    Known { peer: self.plan.classify_silence(failure.is_stalled), cluster_id: None }
                }
            };
            if known.peer > found[&id].peer {
                found.insert(id, known);
            }
        }
        Ok((found, silent))
    }

    /// Classifies the response of the initial member `id`, and explains a rejection.
    fn classify(&self, id: u64, url: &str, report: &Report) -> Result<Peer, String> {
        let (Plan { member_id, cluster_id, .. }, other) = (&self.plan, report.cluster_id);
        if other != *cluster_id {
            dial::log_other_cluster(id, other, *member_id, *cluster_id);
        }
        self.plan.classify(report).map_err(|reason| match reason {
            ExitReason::AlreadyBootstrapped => already_bootstrapped(*member_id),
            ExitReason::Removed => {
                // Scripts wait for this line.
                log::warning!("server error", "error" = "the member has been permanently removed from the cluster");
                format!(
                    "member {member_id:x} was removed from cluster {other:x}, according to the member at {url}; to \
                     rejoin, run member add, then start with --initial-cluster-state=existing and an empty data \
                     directory"
                )
            }
            ExitReason::OtherCluster { is_empty } => format!(
                "the member at {url} belongs to cluster {other:x}, but --initial-cluster and --initial-cluster-token \
                 describe cluster {cluster_id:x}; {}",
                match is_empty {
                    true => "that member holds no data; if it was bootstrapped with the wrong flags, correct them and \
                             empty its data directory"
                        .to_owned(),
                    false => format!("that member may hold data; {REJOIN}; {}", to_replace(other)),
                }
            ),
        })
    }

    fn obstacle(&self, member: &Member, known: Known) -> Obstacle {
        let reason = match (known.peer, known.cluster_id.filter(|id| *id != self.plan.cluster_id)) {
            (Peer::Foreign, Some(other)) => format!("it belongs to cluster {other:x}; {}", to_replace(other)),
            (Peer::Foreign, None) => "it runs etcd, or was restored from a snapshot that this member lacks".to_owned(),
            (Peer::Stalled, _) => "it accepts connections but does not respond, and may be recovering".to_owned(),
            _ => "it has already started this cluster, so empty members must not form a quorum without it".to_owned(),
        };
        let (address, is_foreign) = (member.peer_urls.join(","), known.peer == Peer::Foreign);
        Obstacle { member_id: member.id, address, is_foreign, reason }
    }
}

/// The error for each URL.
type Errors = BTreeMap<String, String>;

/// Returns etcd's "already been bootstrapped" error, with recovery steps.
pub fn already_bootstrapped(member_id: u64) -> String {
    format!("member {member_id:x} has already been bootstrapped, but its data is not in this directory; {REJOIN}")
}

fn to_replace(cluster_id: u64) -> String {
    format!("to abandon that cluster's data and bootstrap an empty one, set --initial-cluster-replaces={cluster_id:x}")
}

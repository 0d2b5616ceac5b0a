//! Changes a cluster's members and its leader.

use cetera_proto::etcdserverpb as pb;

use super::{Client, Cluster, initial_cluster};
use crate::calls::Status;
use crate::wait::{retry, until};

/// The errors of a request that an election interrupts. etcd never responds to an interrupted membership change.
pub const ELECTION: &[&str] =
    &["no leader", "not leader", "leader changed", "request timed out", "proposal dropped", "no response in time"];
/// The refusal of a membership change before the members have been connected for five seconds.
pub const UNHEALTHY: &[&str] = &["unhealthy cluster"];
/// The refusal of a promotion before the leader knows that the learner has caught up.
pub const NOT_IN_SYNC: &[&str] = &["in sync with leader"];

impl Cluster {
    /// Sends requests to the leader, and repeats them only after an [`ELECTION`] error.
    ///
    /// This is for etcd members with short election timeouts, which change their leader on a busy machine.
    #[track_caller]
    pub fn despite_elections<T>(&self, mut requests: impl FnMut(&Client) -> Result<T, Status>) -> T {
        retry(ELECTION, || requests(&self[self.leader()].connect()?))
    }

    #[track_caller]
    pub fn member_list(&self) -> Vec<pb::Member> {
        let request = pb::MemberListRequest { linearizable: true };
        self.despite_elections(|client| client.call::<pb::MemberListResponse>("Cluster/MemberList", &request)).members
    }

    /// Returns the ID of a current member.
    #[track_caller]
    pub fn id(&self, index: usize) -> u64 {
        let url = self[index].peer_url();
        self.member_list().iter().find(|member| member.peer_urls.contains(&url)).expect("a current member").id
    }

    /// Prepares a member that can join once it has been added, and returns its index. It runs the first one's program.
    #[track_caller]
    pub fn prepare_joiner(&mut self, is_learner: bool) -> usize {
        // etcd serves requests before it decides the cluster version, but a member that joins that early exits.
        let leader = &self[self.leader()];
        until("the cluster version", || !leader.http_get("/version").is_ok_and(|page| page.contains("not_decided")));
        let (index, urls) =
            (self.len(), self.member_list().into_iter().flat_map(|it| it.peer_urls).collect::<Vec<_>>());
        self.prepare(self[0].launch.program.clone(), &format!("m{}", index + 1));
        let current = self.iter().filter(|member| urls.contains(&member.peer_url()));
        self[index].launch.place.cluster = initial_cluster(current.chain([&self[index]]));
        self[index].launch.flags.push("--initial-cluster-state=existing".to_owned());
        (self[index].user, self[index].is_learner) = (self[0].user.clone(), is_learner);
        index
    }

    /// Adds a member without starting it, and returns its index.
    #[track_caller]
    pub fn add(&mut self, is_learner: bool) -> usize {
        let index = self.prepare_joiner(is_learner);
        let request = pb::MemberAddRequest { peer_urls: vec![self[index].peer_url()], is_learner };
        change(UNHEALTHY, "already exists", || self[self.leader()].connect()?.call("Cluster/MemberAdd", &request));
        // A joiner trusts the first member list that it gets. A sole member may have lost its quorum instead.
        if self.iter().filter(|member| member.is_active()).count() > 1 {
            self.settle();
        }
        index
    }

    /// Promotes a learner as soon as it has caught up, and waits until it serves as a voter.
    #[track_caller]
    pub fn promote(&mut self, index: usize) {
        let request = pb::MemberPromoteRequest { id: self.id(index) };
        self.settle();
        change(NOT_IN_SYNC, "a learner member", || {
            self[self.leader()].connect()?.call("Cluster/MemberPromote", &request)
        });
        self[index].is_learner = false;
        self.settle();
    }

    /// Removes a member and kills its process. Its data directory remains.
    #[track_caller]
    pub fn remove(&self, index: usize) {
        let request = pb::MemberRemoveRequest { id: self.id(index) };
        // An etcd leader that removes itself may stop before it responds.
        let other = self.iter().enumerate().find(|(at, it)| *at != index && it.is_active() && !it.is_learner);
        let (_, other) = other.expect("another voter runs");
        change(UNHEALTHY, "member not found", || other.connect()?.call("Cluster/MemberRemove", &request));
        self[index].kill();
    }

    /// Transfers leadership to a member, and waits until the voters agree on a leader.
    #[track_caller]
    pub fn move_leader(&self, index: usize) {
        let request = pb::MoveLeaderRequest { target_id: self.id(index) };
        self.settle();
        self.despite_elections(|client| client.call::<()>("Maintenance/MoveLeader", &request));
        self.leader();
    }
}

/// Repeats a change after `refusals` and elections. The error `done` means that an interrupted attempt succeeded.
#[track_caller]
fn change(refusals: &[&str], done: &str, send: impl Fn() -> Result<(), Status>) {
    let mut was_interrupted = false;
    retry(&[refusals, ELECTION].concat(), || {
        let Err(status) = send() else { return Ok(()) };
        was_interrupted |= ELECTION.iter().any(|text| status.message.contains(text));
        if was_interrupted && status.message.ends_with(done) { Ok(()) } else { Err(status) }
    });
}

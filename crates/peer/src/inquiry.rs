//! Before a member founds its cluster it asks all the others whether the cluster is founded already: an emptied data
//! directory must not begin a second history under the same name.
//!
//! etcd asks the first that answers, and only whether it knows this member as started. We ask all, at once, and also
//! whether they are of the cluster that the flags describe.
//!
//! Where nobody answers it may be a first start, or all of them are down. Nothing is lost yet, as long as this member
//! neither votes nor acknowledges: so a founder that never took part goes on asking until it heard from so many that
//! there could be a leader ([`Inquiry`]). A member that holds what was acknowledged is one of them, or down.
//!
//! Where another cluster answers, whoever named a token of its own has decided that this one takes its place: then its
//! members count as silent, until they are replaced one after the other.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_node::Node;
use cetera_state::member::Member;

use crate::remote;

/// How long the answers to the first question are waited for, before anything is stored: others that found the cluster as
/// well cannot answer yet.
const FIRST_TIMEOUT: Duration = Duration::from_millis(100);

/// How long the rest is waited for when enough have answered.
const LAST_TIMEOUT: Duration = Duration::from_millis(200);

/// What came of a question to all others.
#[derive(Debug)]
pub struct Heard {
    /// So many answered, and have nothing against this member, that there can be a leader.
    pub enough: bool,
    /// Addresses without an answer, and why.
    pub silent: BTreeMap<String, String>,
}

/// What a founder that never took part asks the others before it does.
#[derive(Clone, Debug)]
pub struct Inquiry {
    member_id: u64,
    cluster_id: u64,
    members: Vec<Member>,
    /// The cluster's token was chosen.
    has_token: bool,
}

impl Inquiry {
    /// Of a member that founds its cluster. `has_token`: the flags say what the cluster's token is.
    pub fn new(member_id: u64, cluster_id: u64, members: &[Member], has_token: bool) -> Inquiry {
        Inquiry { member_id, cluster_id, members: members.to_vec(), has_token }
    }

    /// Of a member whose log holds nothing but the founding of its cluster: it never acknowledged anything. A restored
    /// member asks nothing: the cluster that it replaces may still be running, and its history keeps the two apart.
    pub fn of_newborn(node: &Node, has_token: bool) -> Option<Inquiry> {
        let published = node.published();
        let founding = published.members.len() as u64;
        // One that was let in and stopped before its first entry was on the disk has most likely voted for another.
        let (term, vote) = (node.hard_state().term, node.hard_state().vote);
        let was_let_in = term > 1 && vote != published.member_id;
        let newborn = published.applied_index == founding && node.log_entry(founding + 1).is_none() && !was_let_in;
        (newborn && founding > 1 && !published.history.history.is_restored())
            .then(|| Inquiry::new(published.member_id, published.cluster_id, &published.members, has_token))
    }

    /// Asks all others that may answer. Blocks for `timeout` at most.
    ///
    /// # Errors
    /// Why this member must not take part, and what to do.
    pub fn ask(&self, timeout: Duration) -> Result<Heard, String> {
        let (agreeing, silent) = self.agreeing(timeout)?;
        Ok(Heard { enough: agreeing >= self.enough(), silent })
    }

    /// Asks all others before there is anything of this member.
    ///
    /// # Errors
    /// As [`Inquiry::ask`].
    pub fn ask_first(&self) -> Result<(), String> {
        self.agreeing(FIRST_TIMEOUT).map(drop)
    }

    /// Others that make a majority together with this member.
    fn enough(&self) -> usize {
        self.members.len() / 2
    }

    /// How many others answered in time and agree, and of which addresses no answer came. The first that answer may know
    /// nothing, and the last one everything.
    ///
    /// # Errors
    /// As [`Inquiry::ask`].
    fn agreeing(&self, timeout: Duration) -> Result<(usize, BTreeMap<String, String>), String> {
        let others = self.members.iter().filter(|member| member.id != self.member_id);
        let urls: Vec<_> = others.flat_map(|other| other.peer_urls.iter().map(|url| (other.id, url.clone()))).collect();
        let mut silent: BTreeMap<_, _> =
            urls.iter().map(|(_, url)| (url.clone(), "no answer in time".into())).collect();
        let answers = remote::members_of_all(urls, timeout);
        let mut until = Instant::now() + timeout;
        let mut agreeing = BTreeSet::new();
        while let Ok((id, url, answer)) = answers.recv_timeout(until.saturating_duration_since(Instant::now())) {
            match answer {
                Ok((cluster_id, members)) if self.replaces(cluster_id, &members) => {
                    let why = format!("still of cluster {cluster_id:x}, which this one is to replace");
                    silent.insert(url, why);
                }
                Ok((cluster_id, members)) => {
                    self.judge(&url, cluster_id, &members)?;
                    silent.remove(&url);
                    if agreeing.insert(id) && agreeing.len() == self.enough() {
                        until = until.min(Instant::now() + LAST_TIMEOUT);
                    }
                }
                Err(error) => {
                    log::debug!("a founder does not answer", "address" = url, "error" = error);
                    silent.insert(url, error);
                }
            }
        }
        Ok((agreeing.len(), silent))
    }

    /// Whether the cluster of a member that answered has another token: with the same one it would have some of these
    /// members.
    fn replaces(&self, cluster_id: u64, members: &[Member]) -> bool {
        let is_founder = |member: &Member| self.members.iter().any(|founder| founder.id == member.id);
        self.has_token && cluster_id != self.cluster_id && !members.iter().any(is_founder)
    }

    /// What one member's answer means.
    fn judge(&self, url: &str, cluster_id: u64, members: &[Member]) -> Result<(), String> {
        let own = members.iter().find(|member| member.id == self.member_id);
        if own.is_some_and(|own| !own.client_urls.is_empty()) {
            return Err(already_bootstrapped(self.member_id));
        }
        if cluster_id != self.cluster_id {
            return Err(format!(
                "the member at {url} is of cluster {cluster_id:x}, not of {:x} that --initial-cluster and \
                 --initial-cluster-token describe; to join it: member add, then --initial-cluster-state=existing on an empty \
                 data directory; or, if that one was started with wrong flags at first, correct them and empty its directory",
                self.cluster_id
            ));
        }
        if own.is_none() {
            return Err(format!(
                "member {:x} was removed from cluster {cluster_id:x}, says the member at {url}; to come back: member add, \
                 then --initial-cluster-state=existing on an empty data directory",
                self.member_id
            ));
        }
        Ok(())
    }
}

/// etcd's words, and what to do.
pub fn already_bootstrapped(member_id: u64) -> String {
    format!(
        "member {member_id:x} has already been bootstrapped, and its data is not in this directory; give it its data \
         directory back, or replace it: member remove, member add, then --initial-cluster-state=existing on an empty \
         data directory"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_founded_once() {
        let member = |id: u64, client_urls: &[&str]| Member {
            id,
            name: format!("m{id}"),
            client_urls: client_urls.iter().map(|url| url.to_string()).collect(),
            ..Default::default()
        };
        let founders = [member(1, &[]), member(2, &[])];
        let inquiry = Inquiry::new(2, 0xc, &founders, true);
        let judge = |cluster_id: u64, members: &[Member]| inquiry.judge("http://h:1", cluster_id, members);
        // The others are founding it too, or wait for a quorum.
        assert_eq!(judge(0xc, &[member(1, &["http://c"]), member(2, &[])]), Ok(()));
        for (cluster_id, members, text) in [
            (0xc, &[member(1, &[]), member(2, &["http://c"])][..], "member 2 has already been bootstrapped"),
            (0xd, &[member(2, &["http://c"])], "member 2 has already been bootstrapped"),
            (0xd, &[member(1, &[]), member(2, &[])], "the member at http://h:1 is of cluster d, not of c"),
            (0xc, &[member(1, &[])], "member 2 was removed from cluster c"),
        ] {
            let error = judge(cluster_id, members).expect_err(text);
            assert!(error.starts_with(text), "{error}");
            assert!(!inquiry.replaces(cluster_id, members), "{error}");
        }
        let before = [member(8, &["http://c"]), member(9, &["http://c"])];
        assert!(inquiry.replaces(0xd, &before));
        assert!(!Inquiry::new(2, 0xc, &founders, false).replaces(0xd, &before), "nobody has decided that");
    }
}

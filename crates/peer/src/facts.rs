//! Tracks peer connectivity and this member's removal. Membership checks (C-2, C-4) and the choice of a successor
//! use this state.

use std::collections::{BTreeMap, BTreeSet};

use cetera_node::event::Implementation;

use super::kind::Kind;

/// Any one of them leads to its leader.
const STRANGERS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Facts {
    peers: BTreeMap<u64, Peer>,
    /// This member's log or a peer reported its removal.
    pub(super) removed: bool,
    /// The removal came from a member that was started with `--force-new-cluster`.
    pub(super) removed_by_force: bool,
    /// The peers that reported the removal.
    removed_by: BTreeSet<u64>,
    /// A majority of the remaining voters reported the removal, so they no longer need this member.
    pub(super) let_go: bool,
    /// Why this member must not join the cluster.
    pub(super) refused: Option<String>,
    /// The peers whose release was too old when it was last checked.
    pub(super) too_old: BTreeSet<u64>,
    /// The peer URLs of callers from the same cluster that this member did not list.
    pub(super) strangers: BTreeMap<u64, Vec<String>>,
}

#[derive(Debug, Default)]
struct Peer {
    /// When each outbound connection was established.
    dialled_ms: [Option<u64>; Kind::LINKS.len()],
    /// The number of inbound connections, and when it last rose from zero.
    accepted: usize,
    accepted_ms: u64,
    implementation: Option<Implementation>,
}

impl Facts {
    /// Records that `peer` reported this member's removal. `voters` are the other voters known locally.
    pub(super) fn removed_by(&mut self, peer: u64, voters: &BTreeSet<u64>) {
        self.removed = true;
        self.removed_by.insert(peer);
        self.let_go |= self.removed_by.intersection(voters).count() > voters.len() / 2;
    }

    pub(super) fn called_by(&mut self, stranger: u64, urls: Vec<String>) {
        if self.strangers.len() >= STRANGERS_MAX && !self.strangers.contains_key(&stranger) {
            self.strangers.pop_first();
        }
        self.strangers.insert(stranger, urls);
    }

    /// Records the program that `peer` runs.
    pub(super) fn identified(&mut self, peer: u64, implementation: Implementation) {
        self.peers.entry(peer).or_default().implementation = Some(implementation);
    }

    pub(super) fn implementation(&self, peer: u64) -> Option<Implementation> {
        self.peers.get(&peer)?.implementation
    }

    pub(super) fn dialled(&mut self, peer: u64, kind: Kind, now_ms: u64) {
        self.peers.entry(peer).or_default().dialled_ms[kind as usize] = Some(now_ms);
    }

    pub(super) fn dialled_ended(&mut self, peer: u64, kind: Kind) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.dialled_ms[kind as usize] = None;
        }
    }

    pub(super) fn accepted(&mut self, peer: u64, now_ms: u64) {
        let peer = self.peers.entry(peer).or_default();
        if peer.accepted == 0 {
            peer.accepted_ms = now_ms;
        }
        peer.accepted += 1;
    }

    pub(super) fn accepted_ended(&mut self, peer: u64) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.accepted -= 1;
        }
    }

    /// Returns whether `peer` has an inbound connection.
    pub(super) fn is_heard(&self, peer: u64) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.accepted > 0)
    }

    pub(super) fn connected_since_ms(&self, peer: u64) -> Option<u64> {
        let peer = self.peers.get(&peer).filter(|peer| peer.accepted > 0)?;
        peer.dialled_ms.iter().try_fold(peer.accepted_ms, |since, dialled| Some(since.max((*dialled)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_member_may_exit_once_a_majority_confirms_its_removal() {
        let voters = BTreeSet::from([1, 2, 3]);
        let mut facts = Facts::default();
        for peer in [1, 1, 9] {
            facts.removed_by(peer, &voters);
            assert!(facts.removed && !facts.let_go);
        }
        facts.removed_by(3, &voters);
        assert!(facts.let_go);
        let mut of_two = Facts::default();
        of_two.removed_by(1, &BTreeSet::from([1]));
        assert!(of_two.let_go);
        let mut of_none = Facts::default();
        of_none.removed_by(1, &BTreeSet::new());
        assert!(!of_none.let_go, "a learner alone lets nobody go");
    }

    #[test]
    fn a_peer_is_connected_only_in_both_directions_and_on_every_link() {
        let mut facts = Facts::default();
        facts.dialled(7, Kind::Append, 10);
        facts.accepted(7, 20);
        assert_eq!((facts.connected_since_ms(7), facts.is_heard(7)), (None, true));
        facts.dialled(7, Kind::Other, 15);
        assert_eq!(facts.connected_since_ms(7), Some(20));
        facts.accepted(7, 30);
        facts.accepted_ended(7);
        assert_eq!(facts.connected_since_ms(7), Some(20));
        facts.dialled_ended(7, Kind::Append);
        assert_eq!(facts.connected_since_ms(7), None);
        facts.dialled(7, Kind::Append, 40);
        assert_eq!(facts.connected_since_ms(7), Some(40));
        facts.accepted_ended(7);
        assert_eq!((facts.connected_since_ms(7), facts.is_heard(7)), (None, false));
        assert_eq!(facts.connected_since_ms(8), None);
    }
}

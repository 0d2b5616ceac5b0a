//! Checks invariants across the logs, states and leaders of all members after every step.

use std::collections::{BTreeMap, BTreeSet};

use cetera_node::{Node, Published};
use cetera_proto::raftpb;
use cetera_raft::Entry;
use cetera_storage::wal::WalEntry;
use prost::Message as _;

use crate::allowances::{Allowance, Allowances, Fault};
use crate::trace::digest;

/// A model of one member's log on disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mirror {
    /// The term of each entry from index 1, or 0 if unknown.
    terms: Vec<u64>,
    /// Entries through this index are synced.
    durable: usize,
    /// Entries through this index are covered by a received snapshot.
    snapshot: usize,
    /// The log is still writing entries that were queued before that snapshot, which discards them.
    superseded: bool,
    /// The disk was wiped, and the member has not started since.
    gone: bool,
    /// Term and vote as written, and as synced.
    vote: (u64, u64),
    durable_vote: (u64, u64),
    /// Commit index as written, and as synced.
    commit: u64,
    durable_commit: u64,
    /// The commit index in the log alone, ignoring checkpoints.
    logged_commit: u64,
    durable_logged_commit: u64,
}

impl Mirror {
    pub(crate) fn append(&mut self, entries: &[WalEntry]) {
        let Some(first) = entries.first().filter(|_| !self.superseded) else { return };
        let keep = first.index as usize - 1;
        self.terms.resize(keep, 0);
        self.durable = self.durable.min(keep);
        self.terms.extend(entries.iter().map(|entry| entry.term));
    }

    pub(crate) fn hard_state(&mut self, state: &[u8]) {
        if let Ok(state) = raftpb::HardState::decode(state) {
            self.vote = (state.term, state.vote);
            (self.commit, self.logged_commit) = (state.commit, state.commit);
        }
    }

    /// Marks all writes as synced.
    pub(crate) fn synced(&mut self) {
        self.durable = self.terms.len();
        self.durable_vote = self.vote;
        self.durable_commit = self.commit;
        self.durable_logged_commit = self.logged_commit;
    }

    /// Replaces the whole log with a durable snapshot through `index`.
    pub(crate) fn snapshot(&mut self, index: u64) {
        self.snapshot = index as usize;
        self.terms = vec![0; self.snapshot];
        self.durable = self.snapshot;
        self.durable_commit = self.durable_commit.max(index);
        self.superseded = true;
    }

    /// Records that the log has reached the write that restarts it after the snapshot at `index`.
    pub(crate) fn restart(&mut self, index: u64) {
        self.superseded &= index < self.snapshot as u64;
    }

    /// Whether the disk has the entry at `index`, and not one of another term that the entry replaces.
    fn covers(&self, index: u64, term: u64) -> bool {
        index == 0 || self.holds(index, term) || self.holds(index, 0)
    }

    /// Whether the entry is certainly on disk.
    fn holds(&self, index: u64, term: u64) -> bool {
        let at = index as usize - 1;
        at < self.snapshot || (at < self.durable && self.terms[at] == term)
    }

    /// Like `holds`, but also true for a wiped disk, whose former contents are unknown.
    fn may_hold(&self, index: u64, term: u64) -> bool {
        self.gone || self.holds(index, term)
    }

    /// Records the (index, term) pairs that a restart found above the checkpoint. Fails if a synced entry is lost.
    fn reopen(&mut self, entries: &[(u64, u64)], checkpoint: u64) -> Result<(), String> {
        let last = entries.last().map_or(checkpoint, |(index, _)| *index);
        if last < self.durable as u64 {
            return Err(format!("entry {} was synced, but after a restart the log ends at {last}", self.durable));
        }
        for (index, term) in entries {
            let before = self.terms.get(*index as usize - 1).copied().unwrap_or_default();
            if (*index as usize) <= self.durable && before != 0 && before != *term {
                return Err(format!("entry {index} was synced with term {before}, but restarted with {term}"));
            }
        }
        (self.gone, self.superseded) = (false, false);
        self.terms.resize(last as usize, 0);
        for (index, term) in entries {
            self.terms[*index as usize - 1] = *term;
        }
        self.durable = last as usize;
        Ok(())
    }

    /// Records the term and vote that a restart found. Fails if a synced vote is lost.
    fn reopen_vote(&mut self, term: u64, vote: u64) -> Result<(), String> {
        let (synced_term, synced_vote) = self.durable_vote;
        if term < synced_term || (term == synced_term && vote != synced_vote && synced_vote != 0) {
            return Err(format!(
                "synced a vote for {synced_vote:x} in term {synced_term}, but restarted with {vote:x} in term {term}"
            ));
        }
        self.vote = (term, vote);
        self.durable_vote = self.vote;
        Ok(())
    }
}

/// A state hash, and the first member that had it.
#[derive(Copy, Clone, Debug)]
struct Seen {
    sum: u64,
    member: usize,
}

/// The facts that members of one history must agree on. Members are assigned to histories by the operator's actions,
/// independently of the identity that the members themselves store.
#[derive(Debug, Default)]
struct Lineage {
    /// Leaders by term.
    leaders: BTreeMap<u64, usize>,
    /// The term that the cluster had reached before it was restored or forced into this history.
    previous_term: u64,
    /// The term and digest of each applied entry.
    entries: BTreeMap<u64, (u64, u64)>,
    /// State sums by applied index and finished compaction.
    states: BTreeMap<(u64, i64), Seen>,
    /// Store revisions by applied index. Unlike state sums, they are comparable at any compaction.
    revisions: BTreeMap<u64, i64>,
    /// Digests of the granted TTLs by applied index, during a migration. The state hash leaves out the short ones.
    lease_ttls: BTreeMap<u64, u64>,
    /// The highest index that any member considered committed.
    committed: u64,
    /// The logs of removed members. A leader that has not applied the removal may still count their acknowledgments,
    /// because a quorum with them intersects every quorum without them.
    departed: BTreeMap<u64, Mirror>,
    /// The IDs that have led, granted a vote or acknowledged entries.
    participants: BTreeSet<u64>,
    /// The run has made the members diverge on purpose: their states differ until they are repaired.
    diverged: bool,
    /// Disks were reverted before all members had every entry, so their logs may fork.
    may_fork: bool,
}

/// The invariants that span members.
#[derive(Debug)]
pub(crate) struct Checks {
    pub(crate) violations: Vec<String>,
    pub(crate) allowances: Allowances,
    /// Every history so far. Only runbooks have more than one.
    lineages: Vec<Lineage>,
    /// Index into `lineages`, by member.
    lineage_of: Vec<usize>,
    /// The last observed applied index, by member.
    applied: Vec<u64>,
    /// The last observed voters, by member.
    voters: Vec<Vec<u64>>,
    /// The member ID of each machine, or 0.
    ids: Vec<u64>,
    /// By member.
    mirrors: Vec<Mirror>,
    /// Members with a corrupted disk, which are allowed to lose data.
    pub(crate) corrupted: Vec<bool>,
    /// Whether a member that fences itself is a violation.
    pub(crate) forbids_repairs: bool,
    /// The number of state hash comparisons.
    pub(crate) compared: u64,
    pub(crate) entries_compared: u64,
}

/// Further violations are dropped.
const VIOLATIONS_MAX: usize = 20;

impl Checks {
    /// `ids` holds the initial member of each machine, or 0.
    pub(crate) fn new(ids: &[u64]) -> Self {
        let members = ids.len();
        let initial_members: Vec<u64> = ids.iter().copied().filter(|id| *id != 0).collect();
        Self {
            violations: Vec::new(),
            allowances: Allowances::default(),
            lineages: vec![Lineage { committed: initial_members.len() as u64, ..Lineage::default() }],
            lineage_of: vec![0; members],
            applied: vec![0; members],
            voters: vec![initial_members.clone(); members],
            ids: ids.to_vec(),
            mirrors: vec![Mirror::default(); members],
            corrupted: vec![false; members],
            forbids_repairs: false,
            compared: 0,
            entries_compared: 0,
        }
    }

    /// Returns the highest index that any member of this member's history considered committed.
    pub(crate) fn committed(&self, member: usize) -> u64 {
        self.lineages[self.lineage_of[member]].committed
    }

    fn lineage(&mut self, member: usize) -> &mut Lineage {
        &mut self.lineages[self.lineage_of[member]]
    }

    /// Begins a history whose entries through `committed` need no quorum, and returns its number.
    pub(crate) fn begin_history(&mut self, committed: u64) -> usize {
        if self.leaders() > 0 {
            self.allowances.injected(Fault::SecondHistory);
        }
        self.lineages.push(Lineage { committed, ..Lineage::default() });
        self.lineages.len() - 1
    }

    /// The number of a member's history.
    pub(crate) fn history_of(&self, member: usize) -> usize {
        self.lineage_of[member]
    }

    pub(crate) fn has_taken_part(&self, history: usize, id: u64) -> bool {
        self.lineages[history].participants.contains(&id)
    }

    /// Moves a stopped member to a history, with the log that `mirror` describes.
    pub(crate) fn enter(&mut self, member: usize, id: u64, history: usize, mirror: Mirror) {
        self.assign(member, id);
        self.lineage_of[member] = history;
        self.mirrors[member] = mirror;
    }

    /// Moves a running member to the history that it has caught up with.
    pub(crate) fn rejoin(&mut self, member: usize, history: usize) {
        self.lineage_of[member] = history;
    }

    /// Suspends or resumes the comparison of states in this member's history, and with it the ban on repairs.
    pub(crate) fn set_diverged(&mut self, member: usize, diverged: bool) {
        self.lineage(member).diverged = diverged;
        self.allowances.injected(Fault::Divergence);
    }

    fn excuses_divergence(&mut self, member: usize) -> bool {
        self.lineage(member).diverged && self.allowances.grant(Allowance::DivergedStates)
    }

    pub(crate) fn excuses_damage(&self, member: usize) -> bool {
        self.corrupted[member] && self.allowances.grant(Allowance::DamagedMember)
    }

    /// Suspends the comparisons in this member's history, until [`Checks::end_race`].
    pub(crate) fn begin_race(&mut self, member: usize) {
        self.lineage(member).may_fork = self.allowances.grant(Allowance::RacingLogs);
    }

    /// Resumes the comparisons from this member's log, which all members now share.
    pub(crate) fn end_race(&mut self, member: usize) {
        let (committed, lineage) = (self.last_index(member), self.lineage(member));
        let Lineage { departed, participants, previous_term, .. } = std::mem::take(lineage);
        *lineage = Lineage { committed, departed, participants, previous_term, ..Lineage::default() };
    }

    /// Records a disk wipe. Acknowledgments still in flight remain valid, but the disk is empty if the member restarts.
    pub(crate) fn wiped(&mut self, member: usize) {
        self.mirrors[member] = Mirror { gone: true, ..Mirror::default() };
    }

    /// Assigns a machine to another member (or 0 for none), with an empty disk.
    pub(crate) fn assign(&mut self, member: usize, id: u64) {
        let mut mirror = std::mem::take(&mut self.mirrors[member]);
        mirror.gone |= self.corrupted[member];
        let before = self.ids[member];
        if before != 0 {
            self.lineage(member).departed.insert(before, mirror);
        }
        self.ids[member] = id;
        self.applied[member] = 0;
        self.voters[member] = Vec::new();
        self.corrupted[member] = false;
    }

    pub(crate) fn violated(&mut self, what: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(what);
        }
    }

    pub(crate) fn mirror(&mut self, member: usize) -> &mut Mirror {
        &mut self.mirrors[member]
    }

    /// Returns the last index that a member has written.
    pub(crate) fn last_index(&self, member: usize) -> u64 {
        self.mirrors[member].terms.len() as u64
    }

    /// Returns the last index that is certainly on a member's disk.
    pub(crate) fn durable_index(&self, member: usize) -> u64 {
        let mirror = &self.mirrors[member];
        mirror.durable.max(mirror.snapshot) as u64
    }

    /// Whether a member would still know after a power loss that `index` is committed.
    pub(crate) fn knows_committed(&self, member: usize, index: u64) -> bool {
        self.mirrors[member].durable_commit >= index
    }

    /// Like `knows_committed`, but also if the checkpoint is lost.
    pub(crate) fn log_knows_committed(&self, member: usize, index: u64) -> bool {
        self.mirrors[member].durable_logged_commit >= index
    }

    /// Returns the number of terms that had a leader.
    pub(crate) fn leaders(&self) -> u64 {
        self.lineages.iter().map(|lineage| lineage.leaders.len() as u64).sum()
    }

    /// Checks a member after a start. `logged` holds the entries above its checkpoint.
    pub(crate) fn started(&mut self, member: usize, node: &Node, checkpoint: u64, logged: &[WalEntry]) {
        let entries: Vec<(u64, u64)> = logged.iter().map(|entry| (entry.index, entry.term)).collect();
        if self.excuses_damage(member) {
            self.mirrors[member] = Mirror::default();
        }
        if let Err(what) = self.mirrors[member].reopen(&entries, checkpoint) {
            self.violated(format!("member {member}: {what}"));
        }
        let hard_state = node.hard_state();
        self.mirrors[member].commit = hard_state.commit;
        self.mirrors[member].durable_commit = hard_state.commit;
        self.mirrors[member].logged_commit = self.mirrors[member].durable_logged_commit;
        if let Err(what) = self.mirrors[member].reopen_vote(hard_state.term, hard_state.vote) {
            self.violated(format!("member {member}: {what}"));
        }
        // Check the replayed entries as if they had just been applied.
        let published = node.published();
        for entry in logged.iter().take_while(|entry| entry.index <= published.applied_index) {
            self.applied_entry(member, &Entry::decode(entry.data.clone()).expect("a logged entry is valid"));
        }
        self.applied[member] = published.applied_index;
        self.voters[member] = node.state().conf_state().voters;
        self.check_published(member, node, &published);
    }

    /// Checks that a member requests or grants a vote only after the vote is durable.
    pub(crate) fn sends(&mut self, member: usize, message: &raftpb::Message) {
        use raftpb::MessageType::{MsgApp, MsgAppResp, MsgVote, MsgVoteResp};
        if matches!(message.r#type(), MsgApp | MsgAppResp | MsgVoteResp) && !message.reject {
            self.lineage(member).participants.insert(message.from);
        }
        let vote = match message.r#type() {
            MsgVote => message.from,
            MsgVoteResp if !message.reject => message.to,
            _ => return,
        };
        let (term, durable) = self.mirrors[member].durable_vote;
        let known = term > message.term || (term, durable) == (message.term, vote);
        if !known && !self.excuses_damage(member) {
            self.violated(format!(
                "member {member} votes for {vote:x} in term {}, but its durable vote is for {durable:x} in term {term}",
                message.term
            ));
        }
    }

    /// Checks that a member starts a checkpoint only of entries that are durable in its own log.
    pub(crate) fn checkpoints(&mut self, member: usize, index: u64, term: u64) {
        if !self.mirrors[member].covers(index, term) && !self.excuses_damage(member) {
            let durable = self.durable_index(member);
            self.violated(format!(
                "member {member} starts a checkpoint at entry {index} of term {term}, which is not in its durable log \
                 (through {durable})"
            ));
        }
    }

    /// Returns the last term in which a member's history had a leader.
    pub(crate) fn last_term(&mut self, member: usize) -> u64 {
        self.lineage(member).leaders.keys().next_back().copied().unwrap_or(0)
    }

    /// Requires every leader of a member's history to have a higher term than this.
    pub(crate) fn continue_after_term(&mut self, member: usize, term: u64) {
        let lineage = self.lineage(member);
        lineage.previous_term = lineage.previous_term.max(term);
    }

    /// Checks a member's newly published state.
    pub(crate) fn check_published(&mut self, member: usize, node: &Node, published: &Published) {
        if published.leader == published.member_id {
            let (term, previous) = (published.term, self.lineage(member).previous_term);
            if term <= previous {
                self.violated(format!(
                    "terms: member {member} leads term {term} after a recovery from term {previous}"
                ));
            }
            let before = *self.lineage(member).leaders.entry(published.term).or_insert(member);
            if before != member && !self.lineage(member).may_fork {
                self.violated(format!("term {} has two leaders: members {before} and {member}", published.term));
            }
        }
        for index in self.applied[member] + 1..=published.applied_index {
            let Some(entry) = node.log_entry(index) else { continue };
            self.applied_entry(member, &entry);
        }
        self.applied[member] = published.applied_index;
        self.voters[member] = node.state().conf_state().voters;
        self.state(member, node);
        if let Some(other) = published.disagreeing.first().filter(|_| !self.excuses_divergence(member)) {
            self.violated(format!("member {member} reports that {other:x} disagrees about the membership"));
        }
        if published.fenced && self.forbids_repairs && !self.excuses_divergence(member) {
            self.violated(format!("member {member} fenced itself for a repair without cause"));
        }
    }

    fn applied_entry(&mut self, member: usize, entry: &Entry) {
        let this = (entry.term, digest(&entry.clone().into_wire().encode_to_vec()));
        self.entries_compared += 1;
        if let Some(before) = self.lineage(member).entries.insert(entry.index, this)
            && before != this
            && !self.lineage(member).may_fork
        {
            self.violated(format!(
                "members applied different entries at index {}: one of term {}, and on member {member} one of term {}",
                entry.index, before.0, entry.term
            ));
        }
    }

    /// Checks that newly committed entries are durable on a quorum of the voters, as configured before or after the
    /// step.
    ///
    /// Must be called after every step, before its messages are sent. The first member to commit an entry is then the
    /// leader, whose voters are the ones that count, even if other members have applied more.
    pub(crate) fn stepped(&mut self, member: usize, node: &Node) {
        let through = node.hard_state().commit;
        let committed = self.committed(member);
        if through <= committed || self.lineage(member).may_fork {
            return;
        }
        let now = node.state().conf_state().voters;
        let before = self.voters[member].clone();
        for index in committed + 1..=through {
            let Some(Entry { term, .. }) = node.log_entry(index) else { continue };
            let departed = &self.lineages[self.lineage_of[member]].departed;
            let holds = |voter: &&u64| {
                // A cluster on another network may have the same IDs.
                let machines = (0..self.ids.len()).filter(|at| self.ids[*at] == **voter);
                let position = machines.min_by_key(|at| self.lineage_of[*at] != self.lineage_of[member]);
                position.is_some_and(|at| self.mirrors[at].may_hold(index, term) || self.excuses_damage(at))
                    || departed.get(voter).is_some_and(|mirror| mirror.may_hold(index, term))
            };
            let held = |voters: &[u64]| (voters.iter().filter(holds).count(), voters.len());
            let is_majority = |(holders, voters): (usize, usize)| holders * 2 > voters;
            let (held_before, held_now) = (held(&before), held(&now));
            if !is_majority(held_before) && !is_majority(held_now) {
                let (holders, voters) = held_now;
                self.violated(format!(
                    "member {member} committed entry {index} of term {term}, which is durable on {holders} \
                     of {voters} voters"
                ));
            }
        }
        self.lineage(member).committed = through;
    }

    /// Checks that members with the same applied index and finished compaction have the same state. Exempts a corrupted
    /// member that has fenced itself.
    pub(crate) fn state(&mut self, member: usize, node: &Node) {
        if self.lineage(member).may_fork
            || self.excuses_divergence(member)
            || node.published().fenced && self.excuses_damage(member)
        {
            return;
        }
        let state = node.state();
        let (hash, index) = (state.hash(), state.applied_index());
        // An empty joiner's hash changes when it learns that the cluster is migrating.
        if index == 0 {
            return;
        }
        let this = Seen { sum: hash.sum, member };
        let before = *self.lineage(member).states.entry((index, hash.finished)).or_insert(this);
        self.compared += u64::from(before.member != member);
        if before.sum != this.sum {
            self.violated(format!(
                "at applied index {index} (compaction {} finished) the state of member {member} differs from that of \
                 member {}",
                hash.finished, before.member
            ));
        }
        if state.is_migrating() {
            let ttls = state.leases().iter().map(|(id, lease)| (id as u64 | 1).wrapping_mul(lease.ttl as u64));
            let ttls = ttls.fold(0, u64::wrapping_add);
            if *self.lineage(member).lease_ttls.entry(index).or_insert(ttls) != ttls {
                self.violated(format!("at applied index {index} member {member} has different lease TTLs than before"));
            }
        }
        let revision = state.revision();
        let expected = *self.lineage(member).revisions.entry(index).or_insert(revision);
        if revision != expected {
            self.violated(format!(
                "at applied index {index} member {member} is at revision {revision}, and another was at {expected}"
            ));
        }
    }
}

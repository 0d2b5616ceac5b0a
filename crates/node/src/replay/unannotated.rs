//! Supplies the annotations for entries that 0.1.0 logged during a migration without any.
//!
//! That release decided a learner addition with its `--max-learners` of the moment, which may have changed since. The
//! outcome is therefore never taken from the current flag. It follows from the rest of the log if possible, and
//! otherwise from the limit that a Cetera member proposed with it, or from the operator. If nothing settles it,
//! applying the entry fails and the member does not start.

use std::collections::BTreeSet;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::etcdserverpb::InternalRaftRequest;
use cetera_proto::raftpb::{ConfChange, ConfChangeType};
use cetera_raft::{Entry, EntryKind};
use cetera_state::member::{Context, Member, read_context};
use cetera_state::{EtcdFlags, State};
use cetera_storage::wal::WalReader;
use prost::Message as _;

use super::each_logged;

pub(crate) struct Unannotated<'a> {
    log: &'a WalReader,
    member_id: u64,
    /// The flags to assume where the log has no evidence.
    assumed: EtcdFlags,
    /// Collected at the first learner addition that needs it.
    evidence: Option<Evidence>,
    /// Whether any entry lacked its annotation.
    pub(crate) was_needed: bool,
}

/// What the rest of the log reveals about learner additions.
#[derive(Default)]
struct Evidence {
    /// Members that must have been added, because they later started or were promoted, updated or removed. The response
    /// to a rejected addition does not reveal the ID.
    known: BTreeSet<u64>,
    /// All additions, with their indexes.
    additions: Vec<(u64, Member)>,
}

impl<'a> Unannotated<'a> {
    pub(crate) fn new(log: &'a WalReader, member_id: u64, assumed: EtcdFlags) -> Self {
        Self { log, member_id, assumed, evidence: None, was_needed: false }
    }

    /// Annotates `entry` if it needs that. `state` is at or before the entry, and entries must arrive in log order.
    pub(crate) fn complete(&mut self, state: &State, mut entry: Entry) -> Result<Entry, String> {
        if is_injected(Bug::ReplayUsesCurrentFlags) {
            return Ok(Entry { annotation: self.assumed.annotation(), ..entry });
        }
        if !state.is_migrating() || entry.data.is_empty() {
            return Ok(entry);
        }
        // A leader may have passed on an addition whose outcome it did not know either.
        let learner = added_learner(&entry).filter(|_| EtcdFlags::of(&entry.annotation).max_learners.is_none());
        if learner.is_none() && !entry.annotation.is_empty() {
            return Ok(entry);
        }
        self.was_needed = true;
        let mut flags = self.assumed;
        if let Some(learner) = learner {
            let evidence = match &mut self.evidence {
                Some(evidence) => evidence,
                none => none.insert(Evidence::collect(self.log, entry.index + 1, self.member_id)?),
            };
            flags = evidence.outcome(entry.index, &learner).map_or(flags, |accepted| flags.deciding(accepted));
        }
        entry.annotation = flags.annotation();
        Ok(entry)
    }
}

/// Annotates an applied learner addition with the outcome that it had in `state`, before it is sent to another member.
/// The receiver would otherwise decide it again with its own flag.
pub(crate) fn annotate_applied(entry: &mut Entry, state: &State, flags: EtcdFlags) {
    if entry.annotation.is_empty()
        && entry.index <= state.applied_index()
        && let Some(Member { id, .. }) = added_learner(entry)
    {
        let membership = state.membership();
        let accepted = membership.get(id).is_some() || membership.removed().contains(&id);
        entry.annotation = flags.deciding(accepted).annotation();
    }
}

impl Evidence {
    fn collect(log: &WalReader, first: u64, member_id: u64) -> Result<Self, String> {
        let mut evidence = Self { known: BTreeSet::from([member_id]), ..Self::default() };
        each_logged(log, first, log.range().1, |entry| {
            match (membership_change(&entry), entry.kind) {
                (Some((_, Some(added))), _) => evidence.additions.push((entry.index, added.member)),
                (Some((change, None)), _) => drop(evidence.known.insert(change.node_id)),
                (None, EntryKind::Normal) => {
                    let request = InternalRaftRequest::decode(entry.data).ok();
                    evidence.known.extend(request.and_then(|it| it.cluster_member_attr_set).map(|it| it.member_id));
                }
                (None, _) => {}
            }
            Ok::<_, String>(())
        })?;
        Ok(evidence)
    }

    /// Returns whether the addition of `learner` at `index` was accepted, if the log shows it.
    fn outcome(&self, index: u64, learner: &Member) -> Option<bool> {
        if self.known.contains(&learner.id) {
            return Some(true);
        }
        // A learner that was never removed would have blocked a later member with the same peer URL.
        let took_its_url = |(at, later): &(u64, Member)| {
            *at > index
                && self.known.contains(&later.id)
                && later.peer_urls.iter().any(|url| learner.peer_urls.contains(url))
        };
        self.additions.iter().any(took_its_url).then_some(false)
    }
}

fn added_learner(entry: &Entry) -> Option<Member> {
    Some(membership_change(entry)?.1?.member).filter(|member| member.is_learner)
}

/// Decodes a membership change, and its context if it adds a member.
fn membership_change(entry: &Entry) -> Option<(ConfChange, Option<Context>)> {
    let change = (entry.kind == EntryKind::ConfChange).then(|| ConfChange::decode(entry.data.clone()))?.ok()?;
    let adds = matches!(change.r#type(), ConfChangeType::ConfChangeAddNode | ConfChangeType::ConfChangeAddLearnerNode);
    let context = read_context(&change.context).ok().filter(|context| adds && !context.is_promote);
    Some((change, context))
}

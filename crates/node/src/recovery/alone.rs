//! Implements `--force-new-cluster` (B-6), with which a member continues alone after the others are permanently lost.
//!
//! The member's whole log is treated as committed. etcd drops the entries that it does not know to be committed, but
//! the cluster may have acknowledged them before this member learned the commit index, and no other member is left to
//! confirm that. Membership changes that remove all other members are then appended to the log, so that later restarts
//! and joining members see them.

use cetera_proto::raftpb::{ConfChange, ConfChangeType, HardState};
use cetera_raft::{Entry, EntryKind};
use cetera_state::State;
use cetera_state::member::{Member, write_member, write_promotion};
use cetera_storage::wal::{Wal, WalBatch, WalEntry};
use prost::Message as _;

use super::{StartError, state as state_error, storage};

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Forced {
    pub removed: Vec<u64>,
    /// Number of entries discarded: an uncommitted removal of this member and all later entries.
    pub discarded: u64,
    pub commit_before: u64,
    pub commit: u64,
}

/// Peer URL of a member whose own addition is not in its data (etcd `CreateConfigChangeEnts`).
const PEER_URL: &str = "http://localhost:2380";

/// Marks the whole log as committed, stopping before any uncommitted removal of this member.
pub(super) fn commit_all(member_id: u64, undecided: &[Entry], hard_state: &mut HardState) -> Forced {
    let commit_before = hard_state.commit;
    let removes = |entry: &Entry| {
        let change =
            (entry.kind == EntryKind::ConfChange).then(|| ConfChange::decode(entry.data.clone()).ok()).flatten();
        change.is_some_and(|change| {
            change.node_id == member_id && change.r#type == ConfChangeType::ConfChangeRemoveNode as i32
        })
    };
    let end = undecided.iter().position(removes).unwrap_or(undecided.len());
    let discarded = (undecided.len() - end) as u64;
    hard_state.commit = commit_before.max(undecided[..end].last().map_or(0, |entry| entry.index));
    Forced { removed: Vec::new(), discarded, commit_before, commit: hard_state.commit }
}

/// Fails if the member cannot continue alone.
pub(super) fn check(member_id: u64, state: &State) -> Result<(), StartError> {
    if state.membership().removed().contains(&member_id) {
        return Err(StartError::State(format!(
            "--force-new-cluster: member {member_id:x} was removed from its cluster, and its ID cannot be reused"
        )));
    }
    Ok(())
}

/// Makes `member_id` the only member, in both the log and the state, and continues in `term`.
pub(super) fn force(
    member_id: u64,
    term: u64,
    forced: &mut Forced,
    wal: &mut Wal,
    hard_state: &mut HardState,
    state: &mut State,
) -> Result<(), StartError> {
    hard_state.commit = hard_state.commit.max(state.applied_index());
    hard_state.term = hard_state.term.max(state.applied_term()).max(1);
    let (changes, removed) = changes(member_id, state);
    let mut batch = WalBatch::default();
    for change in changes {
        hard_state.commit += 1;
        let entry =
            Entry::new(hard_state.commit, hard_state.term, EntryKind::ConfChange, change.encode_to_vec().into());
        let outcome = state.apply_conf_change(entry.index, entry.term, &change, &[]).map_err(state_error)?;
        if let Err(error) = outcome.result {
            return Err(StartError::State(format!("--force-new-cluster: {error}")));
        }
        batch.entries.push(WalEntry { index: entry.index, term: entry.term, data: entry.encode() });
    }
    (hard_state.term, hard_state.vote) = (term.max(hard_state.term), member_id);
    batch.state = Some(hard_state.encode_to_vec().into());
    wal.append(&batch).map_err(storage)?;
    wal.sync().map_err(storage)?;
    forced.removed = removed;
    forced.commit = hard_state.commit;
    Ok(())
}

/// Returns the membership changes and the removed IDs. This member becomes a voter first, so that there is always one.
fn changes(member_id: u64, state: &State) -> (Vec<ConfChange>, Vec<u64>) {
    let membership = state.membership();
    let context = match membership.get(member_id) {
        None => {
            Some(write_member(&Member { id: member_id, peer_urls: vec![PEER_URL.to_owned()], ..Default::default() }))
        }
        Some(own) if own.is_learner => Some(write_promotion(member_id)),
        Some(_) => None,
    };
    let own = context.map(|context| ConfChange {
        r#type: ConfChangeType::ConfChangeAddNode as i32,
        node_id: member_id,
        context: context.into(),
        ..Default::default()
    });
    let others: Vec<u64> = membership.list().iter().map(|member| member.id).filter(|id| *id != member_id).collect();
    let removals = others.iter().map(|id| ConfChange {
        r#type: ConfChangeType::ConfChangeRemoveNode as i32,
        node_id: *id,
        ..Default::default()
    });
    (own.into_iter().chain(removals).collect(), others)
}

//! Reads the write-ahead log, or the parts of it that corruption has left.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use cetera_proto::etcdserverpb::{
    DeleteRangeRequest, InternalRaftRequest, Metadata, PutRequest, TxnRequest, request_op::Request,
};
use cetera_proto::raftpb::HardState;
use cetera_raft::{Entry, EntryKind};
use cetera_state::State;
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{FlippedBit, Wal, WalContents};
use prost::Message as _;

use super::text;
use crate::replay::{each_logged, replay_entry};

pub(super) struct Log {
    pub(super) contents: WalContents,
    pub(super) damage: Option<Damage>,
    /// The entries on the other side of the damage.
    rest: Option<WalContents>,
}

/// The effect of corruption on the contents, with the error that describes it.
pub(super) enum Damage {
    /// One bit was corrected, so the entries must be compared with the revision log.
    Corrected(String),
    /// The later entries are missing.
    Cut(String),
    /// The earlier entries are missing.
    Skipped(String),
}

/// A logged operation, which may not have been executed.
#[derive(Clone, Copy)]
pub(super) enum Write<'a> {
    Put(&'a PutRequest),
    Delete { request: &'a DeleteRangeRequest, is_conditional: bool },
    Revoke(i64),
}

impl Log {
    pub(super) fn read(vfs: &dyn Vfs, dir: &Path) -> Result<Self, String> {
        if !Wal::exists(vfs, dir).map_err(text)? {
            return Err(format!("there is no write-ahead log in {}", dir.display()));
        }
        let error = match Wal::inspect(vfs, dir) {
            Ok(contents) => return Ok(Self { contents, damage: None, rest: None }),
            Err(error) => error,
        };
        if let Some(FlippedBit { contents, .. }) = FlippedBit::find(vfs, dir, &error) {
            return Ok(Self { contents, damage: Some(Damage::Corrected(text(error))), rest: None });
        }
        match (WalContents::before(vfs, dir, &error), WalContents::after(vfs, dir, &error)) {
            (Some(contents), rest) => Ok(Self { contents, damage: Some(Damage::Cut(text(error))), rest }),
            (None, Some(contents)) => Ok(Self { contents, damage: Some(Damage::Skipped(text(error))), rest: None }),
            (None, None) => Err(text(error)),
        }
    }

    /// Passes the writes in a range of entries to `each`. Returns the ranges that could not be decoded.
    pub(super) fn each_write(&self, indexes: RangeInclusive<u64>, each: &mut dyn FnMut(Write<'_>)) -> Vec<(u64, u64)> {
        self.each_entry(indexes, &mut |entry| {
            let request = InternalRaftRequest::decode(entry.data).unwrap_or_default();
            request.put.iter().for_each(|put| each(Write::Put(put)));
            request.delete_range.iter().for_each(|it| each(Write::Delete { request: it, is_conditional: false }));
            request.lease_revoke.iter().for_each(|lease| each(Write::Revoke(lease.id)));
            request.txn.iter().for_each(|txn| each_write(txn, each));
        })
    }

    /// Applies the committed entries after the damage, up to index `through`, that change no key: lease grants, users,
    /// roles and limits. The revision log has no copy of those. A revoked lease that has keys in `state`, or is
    /// among the `used` ones, is kept and expires again.
    pub(super) fn apply_tables_after_damage(&self, state: &mut State, through: u64, used: &BTreeSet<i64>) {
        let (Some(Damage::Cut(_)), Some(rest)) = (&self.damage, &self.rest) else { return };
        let commit = HardState::decode(rest.state.clone().unwrap_or_default()).map_or(0, |it| it.commit);
        let is_alone =
            Metadata::decode(rest.metadata.clone()).is_ok_and(|it| state.conf_state().voters == [it.node_id]);
        let first = rest.reader.range().0.max(self.contents.reader.range().1 + 1).max(state.applied_index() + 1);
        self.each_entry(first..=if is_alone { through } else { through.min(commit) }, &mut |entry| {
            let Ok(request) = InternalRaftRequest::decode(entry.data.clone()) else { return };
            let revoked = request.lease_revoke.map(|it| it.id);
            let changes_keys = request.put.is_some()
                || request.delete_range.is_some()
                || request.txn.is_some()
                || request.compaction.is_some()
                || revoked.is_some_and(|id| {
                    used.contains(&id) || state.leases().get(id).is_some_and(|it| it.key_count() > 0)
                });
            if entry.kind == EntryKind::Normal && !changes_keys {
                // The salvage has already warned that such changes may be missing.
                _ = replay_entry(
                    state,
                    &Entry { index: state.applied_index() + 1, term: state.applied_term(), ..entry },
                );
            }
        });
    }

    fn each_entry(&self, indexes: RangeInclusive<u64>, each: &mut dyn FnMut(Entry)) -> Vec<(u64, u64)> {
        let mut parts: Vec<_> = [&self.contents].into_iter().chain(&self.rest).collect();
        parts.sort_by_key(|part| part.end);
        let mut skipped = Vec::<(u64, u64)>::new();
        for WalContents { reader, .. } in parts {
            let (first, last) = reader.range();
            let (mut next, last) = (first.max(*indexes.start()), last.min(*indexes.end()));
            while next <= last {
                let read = each_logged(reader, next, last, |entry| {
                    next += 1;
                    each(entry);
                    Ok::<(), String>(())
                });
                if read.is_err() {
                    let from = skipped.pop_if(|range| range.1 + 1 == next).map_or(next, |range| range.0);
                    next = reader.resume_after(next);
                    skipped.push((from, last.min(next - 1)));
                }
            }
        }
        skipped
    }

    /// Switches to the entries after the damage, if a checkpoint at `index` covers it.
    pub(super) fn skip_damage_through(&mut self, index: u64) {
        if let Some(rest) = self.rest.take_if(|rest| rest.reader.range().0 <= index + 1)
            && let Some(Damage::Cut(error)) = self.damage.take()
        {
            self.rest = Some(std::mem::replace(&mut self.contents, rest));
            self.damage = Some(Damage::Skipped(error));
        }
    }
}

pub(super) fn covers(request: &DeleteRangeRequest, key: &[u8]) -> bool {
    match &request.range_end[..] {
        [] => request.key == key,
        end => request.key <= key && (end == [0] || key < end),
    }
}

pub(super) fn each_write(txn: &TxnRequest, each: &mut dyn FnMut(Write<'_>)) {
    for operation in txn.success.iter().chain(&txn.failure) {
        match &operation.request {
            Some(Request::RequestPut(put)) => each(Write::Put(put)),
            Some(Request::RequestDeleteRange(request)) => each(Write::Delete { request, is_conditional: true }),
            Some(Request::RequestTxn(txn)) => each_write(txn, each),
            _ => {}
        }
    }
}

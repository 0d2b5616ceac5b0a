//! Continues a replay past the entries whose outcome depends on a lost record.
//!
//! The records of the next revision show what such an entry wrote, so it is replaced by those operations. If the
//! revision log ends earlier, the outcome is unknown, and so are the revisions that later transactions compare. From
//! then on, only unconditional requests are applied, and the keys of the others are named. The same holds if the
//! records may be incomplete, or may belong to a later entry.

use std::collections::{BTreeMap, BTreeSet};

use cetera_proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestOp, TxnRequest, request_op::Request};
use cetera_proto::mvccpb::KeyValue;
use cetera_raft::{Entry, EntryKind};
use cetera_state::State;
use prost::Message as _;

use super::later::LaterRecord;
use super::log::{Write, covers, each_write};
use super::source::Source;
use super::text;
use crate::replay::replay_entry;

/// A record, and whether it is a tombstone.
type Change = (KeyValue, bool);

#[derive(Default)]
pub(super) struct Outcomes {
    /// The first entry whose outcome was inferred from the revision log.
    pub(super) first_inferred: Option<u64>,
    first_unknown: Option<u64>,
    /// The keys that a skipped entry may have changed, and that no later entry has overwritten.
    doubtful: BTreeSet<Vec<u8>>,
}

impl Outcomes {
    pub(super) fn apply(
        &mut self,
        source: &Source,
        later: &[LaterRecord],
        state: &mut State,
        mut entry: Entry,
    ) -> Result<(), String> {
        let is_normal = entry.kind == EntryKind::Normal;
        let reads_lost = is_normal && state.store().log().is_corrupt() && state.reads_lost_record(&entry.data);
        let revision = state.revision();
        let later = &later[later.partition_point(|record| record.revision.main <= revision)..];
        if !(reads_lost || is_normal && self.first_unknown.is_some() && later.is_empty()) {
            return replay_entry(state, &entry).map_err(text);
        }
        let request = InternalRaftRequest::decode(entry.data.clone()).map_err(text)?;
        let txn = as_txn(&request);
        if reads_lost && request.compaction.is_some() {
            entry.data.clear();
        } else if !later.is_empty() {
            let changes = read_revision(source, later, revision + 1)?;
            if request.txn.is_some() && may_write(&txn, &changes[0]) && !is_conclusive(source, later, &changes)? {
                self.first_unknown.get_or_insert(entry.index);
                self.doubt(&txn, state)?;
            }
            // If no branch matches, the entry wrote nothing, and a later one made this revision.
            let success = explain(&txn, &changes).remove(&changes.len()).unwrap_or_default();
            let txn = Some(TxnRequest { success, ..TxnRequest::default() }.into());
            entry.data = InternalRaftRequest { put: None, txn, ..request }.encode_to_vec().into();
            self.first_inferred.get_or_insert(entry.index);
        } else if reads_lost || is_conditional(&txn) {
            self.first_unknown.get_or_insert(entry.index);
            self.doubt(&txn, state)?;
            entry.data.clear();
        } else {
            replay_entry(state, &entry).map_err(text)?;
            if state.revision() > revision {
                self.settle(&TxnRequest { failure: Vec::new(), ..txn });
            }
            return Ok(());
        }
        replay_entry(state, &entry).map_err(text)
    }

    pub(super) fn report(&self, problems: &mut Vec<String>) {
        let Some(index) = self.first_unknown else { return };
        problems.push(format!(
            "entry {index} reads a corrupt record, and the revision log does not prove its outcome: its writes may be \
             missing or wrong, conditional writes after the end of that log are left out, and later revisions may differ"
        ));
        let names = self.doubtful.iter().map(|key| key.escape_ascii());
        problems.extend(names.map(|key| format!("key \"{key}\" may lack a change that could not be replayed")));
    }

    fn doubt(&mut self, txn: &TxnRequest, state: &mut State) -> Result<(), String> {
        let view = state.view().map_err(text)?;
        each_write(txn, &mut |write| match write {
            Write::Put(put) => _ = self.doubtful.insert(put.key.to_vec()),
            Write::Delete { request, .. } => {
                self.doubtful.extend(view.live(&request.key, &request.range_end).map(|(key, _)| key.to_vec()));
            }
            Write::Revoke(_) => {}
        });
        Ok(())
    }

    fn settle(&mut self, txn: &TxnRequest) {
        each_write(txn, &mut |write| match write {
            Write::Put(put) => _ = self.doubtful.remove(&put.key[..]),
            Write::Delete { request, .. } => {
                let keys = self.doubtful.range(request.key.to_vec()..).take_while(|key| covers(request, key));
                for key in keys.cloned().collect::<Vec<_>>() {
                    self.doubtful.remove(&key);
                }
            }
            Write::Revoke(_) => {}
        });
    }
}

/// Returns the request's operations on keys.
fn as_txn(request: &InternalRaftRequest) -> TxnRequest {
    let put = request.put.as_deref().cloned().map(Request::RequestPut);
    let single = put.or_else(|| request.delete_range.as_deref().cloned().map(Request::RequestDeleteRange));
    let txn = request.txn.as_deref().cloned();
    txn.unwrap_or_else(|| TxnRequest { success: vec![RequestOp { request: single }], ..TxnRequest::default() })
}

fn is_conditional(txn: &TxnRequest) -> bool {
    !txn.compare.is_empty()
        || txn.success.iter().any(|operation| match &operation.request {
            Some(Request::RequestPut(put)) => put.ignore_value || put.ignore_lease,
            Some(Request::RequestRange(range)) => range.revision > 0,
            Some(Request::RequestTxn(_)) => true,
            _ => false,
        })
}

/// Reads the records of revision `main`, with which `later` must begin.
fn read_revision(source: &Source, later: &[LaterRecord], main: i64) -> Result<Vec<Change>, String> {
    let count = later.partition_point(|record| record.revision.main == main);
    if count == 0 || later[count - 1].revision.sub + 1 != count as i64 {
        return Err(format!("it reads a corrupt record, and revision {main} is corrupt too"));
    }
    later[..count].iter().map(|record| read_change(source, record)).collect()
}

fn read_change(source: &Source, record: &LaterRecord) -> Result<Change, String> {
    record.read(source, |it| Ok((KeyValue::decode(it.payload).map_err(text)?, it.tombstone)))?
}

fn may_write(txn: &TxnRequest, (pair, tombstone): &Change) -> bool {
    let mut found = false;
    each_write(txn, &mut |write| match write {
        Write::Put(put) => found |= !tombstone && put.key == pair.key,
        Write::Delete { request, .. } => found |= *tombstone && covers(request, &pair.key),
        Write::Revoke(_) => {}
    });
    found
}

/// Returns whether `changes`, with which `later` begins, are a whole revision, and whether assigning them to the wrong
/// entry would show. It would shift all later revisions, which goes unnoticed if they repeat the same write.
fn is_conclusive(source: &Source, later: &[LaterRecord], changes: &[Change]) -> Result<bool, String> {
    let is_whole = later.get(changes.len()).is_some_and(|next| later[changes.len() - 1].adjoins(next));
    let (last, _) = read_change(source, &later[later.len() - 1])?;
    Ok(is_whole && !changes.iter().any(|(pair, _)| pair.key == last.key && pair.value == last.value))
}

/// For each number of leading `changes` that some choice of branches produces, returns its unconditional operations.
fn explain(txn: &TxnRequest, changes: &[Change]) -> BTreeMap<usize, Vec<RequestOp>> {
    let mut all = BTreeMap::new();
    for branch in [&txn.failure, &txn.success] {
        let mut paths = BTreeMap::from([(0, Vec::new())]);
        for operation in branch {
            for (done, before) in std::mem::take(&mut paths) {
                for (count, operations) in explain_one(operation, &changes[done..]) {
                    paths.insert(done + count, [&before[..], &operations].concat());
                }
            }
        }
        all.append(&mut paths);
    }
    all
}

fn explain_one(operation: &RequestOp, changes: &[Change]) -> BTreeMap<usize, Vec<RequestOp>> {
    match (&operation.request, changes) {
        (Some(Request::RequestPut(put)), [(pair, false), ..])
            if put.key == pair.key
                && (put.ignore_value || put.value == pair.value)
                && (put.ignore_lease || put.lease == pair.lease) =>
        {
            let KeyValue { key, value, lease, .. } = pair.clone();
            let request = Some(Request::RequestPut(PutRequest { key, value, lease, ..PutRequest::default() }));
            [(1, vec![RequestOp { request }])].into()
        }
        (Some(Request::RequestPut(_)), _) => BTreeMap::new(),
        (Some(Request::RequestDeleteRange(delete)), _) => {
            let deleted = changes.iter().take_while(|(pair, tombstone)| *tombstone && covers(delete, &pair.key));
            let count = deleted.count();
            [(count, Vec::from_iter((count > 0).then(|| operation.clone())))].into()
        }
        (Some(Request::RequestTxn(txn)), _) => explain(txn, changes),
        _ => [(0, Vec::new())].into(),
    }
}

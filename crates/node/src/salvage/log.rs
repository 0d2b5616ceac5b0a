//! Reads the write-ahead log, or the parts of it that corruption has left.

use std::ops::RangeInclusive;
use std::path::Path;

use cetera_proto::etcdserverpb::{InternalRaftRequest, PutRequest, TxnRequest, request_op::Request};
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{FlippedBit, Wal, WalContents};
use prost::Message as _;

use super::text;
use crate::replay::each_logged;

pub(super) struct Log {
    pub(super) contents: WalContents,
    pub(super) damage: Option<Damage>,
    /// The entries after the damage, if `contents` has those before it.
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

    /// Passes the puts in the readable entries of a range to `each`, whether or not they were executed.
    pub(super) fn each_put(&self, indexes: RangeInclusive<u64>, each: &mut dyn FnMut(&PutRequest)) {
        for WalContents { reader, .. } in [&self.contents].into_iter().chain(&self.rest) {
            let (first, last) = reader.range();
            _ = each_logged(reader, first.max(*indexes.start()), last.min(*indexes.end()), |entry| {
                let request = InternalRaftRequest::decode(entry.data).unwrap_or_default();
                request.put.iter().for_each(|put| each(put));
                request.txn.iter().for_each(|txn| each_put(txn, each));
                Ok::<(), String>(())
            });
        }
    }

    /// Switches to the entries after the damage, if a checkpoint at `index` covers it.
    pub(super) fn skip_damage_through(&mut self, index: u64) {
        if let Some(rest) = self.rest.take_if(|rest| rest.reader.range().0 <= index + 1)
            && let Some(Damage::Cut(error)) = self.damage.take()
        {
            (self.contents, self.damage) = (rest, Some(Damage::Skipped(error)));
        }
    }
}

fn each_put(txn: &TxnRequest, each: &mut dyn FnMut(&PutRequest)) {
    for operation in txn.success.iter().chain(&txn.failure) {
        match &operation.request {
            Some(Request::RequestPut(put)) => each(put),
            Some(Request::RequestTxn(txn)) => each_put(txn, each),
            _ => {}
        }
    }
}

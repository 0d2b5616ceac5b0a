//! Generates the writes that fill the volumes.

use bytes::Bytes;
use cetera_check::generate::shared_text;
use cetera_check::history::{Outcome, Request, Response};
use cetera_proto::etcdserverpb as pb;

use super::{Step, Volumes, WAL_SEGMENT_BYTES};
use crate::scenario::{ScriptError, grant, keep_alive};

/// The prefix that fills the store.
pub(super) const BULK: &str = "/bulk/";
/// These keys share segments with the others, so reclamation must copy them.
const KEPT: &str = "/kept/";
pub(super) const LEASED: &str = "/leased/";
const TTL_SECONDS: i64 = 6;
/// Corresponds to 1 MiB.
const REQUEST_BYTES: u64 = WAL_SEGMENT_BYTES / 16;

/// The shape of the writes of an incident.
#[derive(Copy, Clone, Debug)]
pub(super) struct Load {
    key_bytes: usize,
    value_bytes: usize,
    /// The number of distinct keys in each prefix. With few, the history fills the store.
    keys: u64,
    kept_per_mille: u64,
    leased_per_mille: u64,
    /// The number of concurrent requests.
    clients: u64,
    lease: i64,
}

pub(super) fn is_refused_for_space(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused(why) if why.contains("space"))
}

pub(super) fn prefix_end(prefix: &str) -> Bytes {
    format!("{prefix}~").into()
}

impl Volumes {
    /// Draws a load, and grants its lease.
    pub(super) fn draw_load(&mut self) -> Step<Load> {
        // With long keys and short values, the tombstones are about as large as the data.
        let (key_bytes, value_bytes) = self.rng.pick(&[(16, 900), (16, 300), (40, 150), (200, 16)]);
        let load = Load {
            key_bytes,
            value_bytes,
            keys: self.rng.pick(&[20, u64::MAX, u64::MAX, u64::MAX]),
            kept_per_mille: self.rng.pick(&[0, 100, 300, 400]),
            leased_per_mille: self.rng.pick(&[10, 10, 10, 900]),
            clients: self.rng.pick(&[1, 2, 4]),
            lease: self.script.now_us() as i64,
        };
        self.note("load", load);
        let leader = self.script.leader()?;
        self.script.call_with_retry(leader, &grant(load.lease, TTL_SECONDS))?;
        Ok(load)
    }

    /// Writes `bytes` through random members, and stops using each member after its first failure. Returns whether
    /// everything was written.
    pub(super) fn write(&mut self, load: Load, bytes: u64) -> Step<bool> {
        let mut members: Vec<usize> = (0..self.machines).filter(|at| self.script.is_alive(*at)).collect();
        let (mut written, mut renewed_us) = (0, 0);
        while written < bytes && !members.is_empty() {
            if self.script.now_us() >= renewed_us + super::SECOND_US {
                renewed_us = self.script.now_us();
                self.script.send(self.rng.pick(&members), keep_alive(load.lease));
            }
            let mut calls = Vec::new();
            for _ in 0..load.clients {
                let (member, request) = (self.rng.pick(&members), self.batch(load));
                calls.push((member, self.script.send(member, request)));
            }
            for (member, call) in calls {
                match self.script.wait_for(call)? {
                    Outcome::Done(_) => written += REQUEST_BYTES,
                    // The lease expired while another request timed out.
                    Outcome::Refused(why) if why.contains("lease not found") => {
                        return self.write(Load { leased_per_mille: 0, ..load }, bytes.saturating_sub(written));
                    }
                    _ => members.retain(|other| *other != member),
                }
            }
        }
        Ok(written >= bytes)
    }

    fn batch(&mut self, load: Load) -> Request {
        // If the response is lost and the other keys are overwritten, this one tells the checker the revision.
        let witness = (load.keys < u64::MAX).then(|| {
            let (value, key) = (self.script.value(), format!("{BULK}w{}", self.script.world.core.unique));
            pb::PutRequest { key: key.into(), value, ..Default::default() }
        });
        let puts = (0..REQUEST_BYTES as usize / (load.key_bytes + load.value_bytes)).map(|_| {
            let (prefix, lease) = match (self.rng.chance(load.kept_per_mille), self.rng.chance(load.leased_per_mille)) {
                (true, _) => (KEPT, 0),
                (false, true) => (LEASED, load.lease),
                (false, false) => (BULK, 0),
            };
            // Half of each value is compressible.
            let mut value = self.script.value().to_vec();
            value.extend(shared_text(load.value_bytes / 2));
            value.resize_with(load.value_bytes, || self.rng.within(0x28, 0x7e) as u8);
            let key = format!("{prefix}{:01$}", self.script.world.core.unique % load.keys, load.key_bytes);
            pb::PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() }
        });
        let puts =
            puts.chain(witness).map(|put| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) });
        Request::Txn(pb::TxnRequest { success: puts.collect(), ..Default::default() })
    }

    /// Returns all keys, from the leader.
    pub(super) fn list(&mut self) -> Step<Vec<Bytes>> {
        let range = pb::RangeRequest { key: "/".into(), range_end: prefix_end("/"), ..Default::default() };
        let leader = self.script.leader()?;
        match self.script.call_with_retry(leader, &Request::Range(range))? {
            Response::Range(response) => Ok(response.kvs.into_iter().map(|kv| kv.key).collect()),
            other => Err(ScriptError(format!("unexpected response to a range: {other:?}"))),
        }
    }
}

//! Enables compression during a run, and counts what members compress. The other checks find any wrong value.

use std::collections::BTreeMap;

use bytes::Bytes;
use cetera_node::Published;
use cetera_proto::etcdserverpb::{FeatureLevelSetRequest, InternalRaftRequest};
use cetera_state::auth::system_header;
use cetera_state::version::COMPRESSION_FEATURE_LEVEL;
use cetera_storage::compression::{Compression, Part};
use prost::Message as _;

/// The share of starts with `--compression=on`.
pub(crate) const ON_PER_MILLE: u64 = 700;

/// Returns the entry that raises the feature level, if the member is waiting for it.
pub(crate) fn next_entry(published: &Published, id: u64) -> Option<Bytes> {
    let is_waiting = published.compression.is_requested() && published.feature_level < COMPRESSION_FEATURE_LEVEL;
    (is_waiting && !published.migrating).then(|| {
        let feature_level_set = Some(FeatureLevelSetRequest { level: COMPRESSION_FEATURE_LEVEL });
        let request = InternalRaftRequest { header: Some(system_header(id)), feature_level_set, ..Default::default() };
        request.encode_to_vec().into()
    })
}

pub(crate) fn check(member: usize, published: &Published) -> Result<(), String> {
    let Published { compression, feature_level, migrating, .. } = published;
    match compression.is_active() && (*migrating || *feature_level < COMPRESSION_FEATURE_LEVEL) {
        true => {
            Err(format!("compression: member {member} compresses at level {feature_level}; migrating: {migrating}"))
        }
        false => Ok(()),
    }
}

/// The counters of every start of a member.
#[derive(Debug, Default)]
pub(crate) struct Starts(Vec<Compression>);

impl Starts {
    pub(crate) fn add(&mut self, published: &Published) {
        self.0.push(published.compression.clone());
    }

    pub(crate) fn counts(&self) -> BTreeMap<&'static str, u64> {
        let saving = |part| self.0.iter().filter(|it| it.totals(part).ratio() > Some(1.0)).count() as u64;
        let off = self.0.iter().filter(|it| !it.is_requested()).count() as u64;
        [("off", off), ("compressed records", saving(Part::Store)), ("compressed entries", saving(Part::Wal))].into()
    }
}

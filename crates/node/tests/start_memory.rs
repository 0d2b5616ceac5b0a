//! What a start costs in memory: not the log that it replays. A member that needs more of it to start than to run would be
//! ended again and again where its memory is limited.

use std::sync::Arc;

use bytes::Bytes;
use cetera_node::recovery::{self, Start};
use cetera_proto::{etcdserverpb as pb, raftpb};
use cetera_raft::{Entry, EntryKind};
use cetera_state::member::Member;
use cetera_storage::revlog::MAX_PENDING_BYTES;
use cetera_storage::vfs::{RealVfs, Vfs};
use cetera_storage::wal::{WalBatch, WalEntry, WalOptions};
use cetera_testbed::heap::{Counting, peak_bytes};
use prost::Message as _;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const PUTS: u64 = 4_000;
const VALUE_BYTES: usize = 32 << 10;
const SEGMENT_BYTES: u64 = 4 << 20;
/// What is read of the log at a time, and what the revision log writes at a time, while its buffer grows.
const MOST_BYTES: usize = SEGMENT_BYTES as usize + 3 * MAX_PENDING_BYTES;

fn put(index: u64) -> WalEntry {
    let put = pb::PutRequest { key: "k".into(), value: vec![index as u8; VALUE_BYTES].into(), ..Default::default() };
    let request = pb::InternalRaftRequest { put: Some(put.into()), ..Default::default() };
    let entry = Entry::new(index, 1, EntryKind::Normal, request.encode_to_vec().into());
    WalEntry { index, term: 1, data: entry.encode() }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_long_log_is_replayed_in_bounded_memory() {
    let dir = tempfile::tempdir().expect("a place for files");
    let vfs: Arc<dyn Vfs> = Arc::new(RealVfs);
    let start = Start {
        initial_members: vec![Member { id: 1, ..Default::default() }],
        member_id: 1,
        wal: WalOptions { segment_bytes: SEGMENT_BYTES, ..Default::default() },
        ..Start::default()
    };
    let mut opened = recovery::open(&vfs, dir.path(), start.clone()).expect("founded");
    for index in 2..2 + PUTS {
        let state = raftpb::HardState { term: 1, vote: 1, commit: index };
        let state = Some(Bytes::from(state.encode_to_vec()));
        opened.wal.append(&WalBatch { entries: vec![put(index)], state, restart: None }).expect("room");
    }
    opened.wal.sync().expect("a good disk");
    drop(opened);
    let (opened, limit) = peak_bytes(|| recovery::open(&vfs, dir.path(), start).expect("a good disk"));
    assert_eq!((opened.report.replayed, opened.node.published().view.revision()), (PUTS + 1, PUTS as i64 + 1));
    assert!(limit < MOST_BYTES, "{limit} bytes held for a log of {}", PUTS as usize * VALUE_BYTES);
}

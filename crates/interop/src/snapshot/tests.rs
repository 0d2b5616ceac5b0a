//! Sends a state through etcd's snapshot format to a member on an in-memory disk.

use std::path::Path;
use std::sync::Arc;

use bytes::BytesMut;
use cetera_node::event::{Event, Implementation};
use cetera_node::recovery::{self, Opened, Start};
use cetera_node::snapshot::{PreparedSnapshot, SnapshotError};
use cetera_proto::raftpb::{Message, MessageType, Snapshot, SnapshotMetadata};
use cetera_proto::{leasepb, mvccpb};
use cetera_state::import::{Facts, Position, StateImport};
use cetera_state::member::Member;
use cetera_state::version::Version;
use cetera_state::{State, StateLimits};
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{Record, RevLog, RevLogOptions};
use cetera_storage::vfs::{MemoryVfs, Vfs};
use cetera_storage::wal::WalOptions;
use prost::Message as _;

use super::*;

const LEADER: u64 = 0xa;
const JOINER: u64 = 0xb;
const INDEX: u64 = 500;

fn leader_state() -> State {
    state_with(|main| (format!("key{main}").into(), vec![1; 30_000]))
}

/// Returns a state with a leased key and a value for each of several revisions.
fn state_with(pair: impl Fn(i64) -> (Vec<u8>, Vec<u8>)) -> State {
    let log = RevLog::create(Arc::new(MemoryVfs::new()), Path::new("/log"), RevLogOptions::default()).unwrap();
    let mut import = StateImport::new(log, [leasepb::Lease { id: 7, ttl: 600, remaining_ttl: 300 }]).unwrap();
    for main in 2..12 {
        let (key, value) = pair(main);
        let (key, value) = (key.into(), value.into());
        let pair = mvccpb::KeyValue { key, value, create_revision: main, mod_revision: main, version: 1, lease: 7 };
        let payload = &pair.encode_to_vec();
        import.record(&Record { revision: Revision::new(main, 0), tombstone: false, payload }).unwrap();
    }
    let member =
        |id, is_learner| Member { id, is_learner, peer_urls: vec![format!("http://m{id}")], ..Member::default() };
    let members = vec![member(LEADER, false), member(JOINER, true)];
    let facts = Facts { members, cluster_version: Version::parse("3.6.0"), ..Facts::default() };
    let position = Position { applied_index: INDEX, applied_term: 3, removed: [0xc].into() };
    import.resume(facts, position, StateLimits::default()).unwrap()
}

/// Returns the request body for the state of [`leader_state`], with metadata that `edit` may change.
fn body(edit: impl FnOnce(&mut SnapshotMetadata)) -> BytesMut {
    body_of(leader_state(), edit)
}

fn body_of(mut state: State, edit: impl FnOnce(&mut SnapshotMetadata)) -> BytesMut {
    let mut metadata = SnapshotMetadata { index: INDEX, term: 3, conf_state: Some(state.conf_state()) };
    edit(&mut metadata);
    let snapshot = Some(Snapshot { metadata: Some(metadata), ..Snapshot::default() });
    let mut message = Message { from: LEADER, to: JOINER, term: 3, snapshot, ..Message::default() };
    message.set_type(MessageType::MsgSnap);
    let (mut body, mut all) = (SnapshotBody::new(&message, &state.export().unwrap()).unwrap(), BytesMut::new());
    while let Some(piece) = body.next_piece().unwrap() {
        all.extend_from_slice(&piece);
    }
    assert_eq!(all.len() as u64, body.bytes());
    all
}

fn open(disk: &MemoryVfs) -> Opened {
    let vfs: Arc<dyn Vfs> = Arc::new(disk.clone());
    let (wal, log) =
        (WalOptions { segment_bytes: 8 << 10, ..WalOptions::default() }, RevLogOptions { segment_bytes: 256 << 10 });
    let start = Start { member_id: JOINER, cluster_id: 1, wal, log, ..Start::default() };
    recovery::open(&vfs, Path::new("/data"), start).unwrap()
}

fn receive(joiner: &mut Opened, mut body: BytesMut) -> Result<PreparedSnapshot, SnapshotError> {
    let message = take_message(&mut body).unwrap().unwrap();
    let mut spool = joiner.snapshots.begin_import()?.unwrap();
    assert!(joiner.snapshots.begin_import()?.is_none(), "only one transfer at a time");
    spool.write(&body, database_bytes(&body).unwrap())?;
    import(spool, message, crate::rafthttp::stamp())
}

fn install(joiner: &mut Opened, snapshot: PreparedSnapshot) -> Result<(), String> {
    let mut events = vec![Event::PeerImplementation(LEADER, Implementation::Etcd), Event::Snapshot(Box::new(snapshot))];
    joiner.node.step(&mut events).map(drop).map_err(|error| error.to_string())
}

fn files(disk: &MemoryVfs, joiner: &Opened) -> [Vec<String>; 2] {
    [joiner.data_dir.member_dir(), &joiner.checkpoints].map(|dir| disk.list(dir).unwrap())
}

#[test]
fn a_crash_at_any_step_leaves_the_old_state_or_the_leaders() {
    let (body, hash) = (body(|_| {}), leader_state().hash());
    for steps in 0.. {
        let disk = MemoryVfs::new();
        let mut joiner = open(&disk);
        disk.crash_after(steps);
        let result = receive(&mut joiner, body.clone()).map_err(|error| error.to_string());
        let result = result.and_then(|snapshot| install(&mut joiner, snapshot));
        let is_installed = result.is_ok();
        assert!(is_installed || disk.has_stopped(), "{result:?}");
        let disk = disk.crash(steps);
        let mut restarted = open(&disk);
        let state = restarted.node.state();
        if is_installed || state.applied_index() > 0 {
            assert_eq!((state.applied_index(), state.hash(), state.is_migrating()), (INDEX, hash, true));
        } else {
            // The next import removes the files of the interrupted one.
            drop(restarted.snapshots.begin_import().unwrap());
            let [member, checkpoints] = files(&disk, &restarted);
            assert!(checkpoints.is_empty() && !member.iter().any(|name| name.starts_with("log.")), "{member:?}");
        }
        if is_installed {
            assert!(!joiner.snapshots.is_importing());
            break;
        }
    }
}

#[test]
fn a_database_ahead_of_its_message_is_installed_at_its_own_index() {
    let mut joiner = open(&MemoryVfs::new());
    // The entries in between changed the term and added the joiner.
    let earlier = |it: &mut SnapshotMetadata| {
        (it.index, it.term) = (INDEX - 2, 2);
        it.conf_state.as_mut().unwrap().learners.clear();
    };
    let snapshot = receive(&mut joiner, body(earlier)).unwrap();
    install(&mut joiner, snapshot).unwrap();
    let (state, leader) = (joiner.node.state(), leader_state());
    assert_eq!((state.applied_index(), state.applied_term(), state.hash()), (INDEX, 3, leader.hash()));
}

#[test]
fn a_database_that_contradicts_its_message_is_refused_and_removed() {
    let disk = MemoryVfs::new();
    let mut joiner = open(&disk);
    let before = files(&disk, &joiner);
    let mut truncated = body(|_| {});
    truncated.truncate(truncated.len() / 2);
    for (body, expected) in [
        (
            body(|it| (it.index, it.term) = (499, 4)),
            "the database is at index 500, but the Raft message is at index 499",
        ),
        (body(|it| it.index += 1), "the database is at index 500"),
        (body(|it| it.conf_state.as_mut().unwrap().voters.push(0xd)), "its Raft configuration has voters [a, d]"),
        (body(|it| it.conf_state.as_mut().unwrap().auto_leave = true), "does not match"),
        (truncated, "snapshot: "),
    ] {
        let error = receive(&mut joiner, body).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert_eq!(files(&disk, &joiner), before);
    }
}

#[test]
fn a_database_that_would_fill_the_disk_is_refused_at_its_first_page() {
    let disk = MemoryVfs::new();
    let mut joiner = open(&disk);
    let mut database = body(|_| {});
    take_message(&mut database).unwrap();
    let total = database_bytes(&database).unwrap();
    assert_eq!((total, total % 4096), (database.len() as u64, 0), "there is no trailing checksum");
    disk.set_capacity(total * 3 / 2);
    let error = joiner.snapshots.begin_import().unwrap().unwrap().write(&database[..4096], total).unwrap_err();
    assert!(error.to_string().contains(&format!("requires {} more bytes", 2 * total + 512)), "{error}");
}

#[test]
fn a_database_that_overflows_during_conversion_then_waits_for_enough_space() {
    let body = body_of(state_with(|main| (vec![main as u8; 500_000], Vec::new())), |_| {});
    let (disk, total) = (MemoryVfs::new(), body.len() as u64);
    let mut joiner = open(&disk);
    let mut receive_with = |free| {
        disk.set_capacity(disk.used_bytes() + free);
        receive(&mut joiner, body.clone()).map(drop).map_err(|error| error.to_string())
    };
    let is_refused = |error: String| error.contains("more bytes");
    assert!(!is_refused(receive_with(total * 9 / 4).unwrap_err()), "the first attempt fails at the checkpoint");
    assert!(is_refused(receive_with(total * 9 / 4).unwrap_err()));
    receive_with(3 * total + 512).unwrap();
}

#[test]
fn the_message_is_validated_before_it_is_buffered() {
    let framed = |message: &[u8]| BytesMut::from(&[&(message.len() as u64).to_be_bytes(), message].concat()[..]);
    assert_eq!(take_message(&mut BytesMut::from(&body(|_| {})[..20])), Ok(None));
    assert_eq!(take_message(&mut BytesMut::from(&[0xff; 8][..])), Err("the Raft message is too large"));
    assert_eq!(take_message(&mut framed(&[0xff])), Err("the Raft message is malformed"));
    assert_eq!(take_message(&mut framed(&[])), Err("wrong raft message type"));
    assert_eq!(take_message(&mut body(|it| it.index = 0)), Err("the snapshot has no metadata"));
}

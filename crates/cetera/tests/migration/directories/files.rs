//! Copies, inspects and compares the files of stopped members, independently of the WAL reader under test.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cetera_bolt::file::Database;
use cetera_bolt::schema::Tables;
use cetera_proto::raftpb::{Entry, HardState};
use cetera_rng::Rng;
use cetera_testbed::Member;
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::retry;
use prost::Message;

use crate::programs::run;

const SECTOR_BYTES: u64 = 512;
const SHA256_BYTES: usize = 32;
const ENTRY_RECORD: i64 = 2;
const STATE_RECORD: i64 = 3;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

/// Returns the directory that holds a member's data directory, its log and its separate WAL, if any.
pub(super) fn root(member: &Member) -> PathBuf {
    member.launch.data_dir.parent().expect("a parent").to_owned()
}

/// Copies `from` into the directory `into`. The preallocated parts of WAL segments become holes.
pub(super) fn copy(from: &Path, into: &Path) {
    run(Path::new("cp"), &["-a", "--sparse=always", text(from), text(into)]).expect("copied");
}

pub(super) fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// Asserts that every file that etcd wrote under `original` has an identical copy in the backup of `converted`.
pub(super) fn assert_backed_up(original: &Path, converted: &Path) {
    let kept = list(&converted.join("data/member/etcd-backup"));
    for file in list(original).iter().filter(|file| !file.ends_with("server.log")) {
        let mut namesakes = kept.iter().filter(|other| other.file_name() == file.file_name());
        let is_identical = |other: &PathBuf| run(Path::new("cmp"), &[text(file), text(other)]).is_ok();
        assert!(namesakes.any(is_identical), "no backup of {} among {kept:#?}", file.display());
    }
}

/// Returns the situations that a member's files exhibit. With `tear`, also appends a partial record to the WAL, as a
/// power failure can; `kill -9` rarely interrupts a write.
pub(super) fn inspect(member: &Member, tear: Option<&mut Rng>) -> Vec<&'static str> {
    let mut segments = list(&root(member));
    segments.retain(|file| file.extension().is_some_and(|extension| extension == "wal"));
    let (mut last, mut commit, mut end, mut is_torn) = (Entry::default(), 0, 0, false);
    let database = Database::open(File::open(member.launch.data_dir.join("member/snap/db")).expect("a database"));
    let meta = Tables::read(&database.expect("a database")).expect("etcd's tables").meta;
    let mut situations = Vec::new();
    for segment in &segments {
        let file = File::open(segment).expect("a segment");
        end = 0;
        while let Some(frame) = read_frame(&file, &mut end) {
            // No request contains a run of zeros.
            is_torn = frame.ends_with(&[0; 8]);
            match Record::decode(&frame[..]).ok().filter(|_| !is_torn) {
                Some(Record { kind: ENTRY_RECORD, data }) => {
                    let entry = Entry::decode(data).expect("an entry");
                    situations.extend((entry.index <= last.index).then_some("log: overwritten suffix"));
                    let is_pending_change = entry.r#type != 0 && entry.index > meta.consistent_index;
                    situations.extend(is_pending_change.then_some("log: unapplied membership change"));
                    last = entry;
                }
                Some(Record { kind: STATE_RECORD, data }) => commit = HardState::decode(data).expect("a state").commit,
                _ => {}
            }
        }
    }
    if let Some(rng) = tear.filter(|_| !is_torn) {
        let record = Record { kind: ENTRY_RECORD, data: vec![b't'; 4091].into() }.encode_to_vec();
        let frame = [&(record.len() as u64).to_le_bytes(), &record[..]].concat();
        let written = (end + 8).next_multiple_of(SECTOR_BYTES) - end + SECTOR_BYTES * rng.below(5);
        let file = File::options().write(true).open(segments.last().expect("a segment")).expect("a segment");
        file.write_all_at(&frame[..written as usize], end).expect("written");
        is_torn = true;
    }
    let found = [
        (is_torn, "log: torn tail"),
        (segments.len() > 1, "log: several segments"),
        (last.index > commit, "log: uncommitted tail"),
        (last.index > meta.consistent_index, "log: unapplied tail"),
        (last.index > meta.consistent_index + 20, "log: over 20 unapplied entries"),
        (meta.consistent_index > commit, "database: ahead of the commit index"),
        (meta.scheduled_compact != meta.finished_compact, "database: unfinished compaction"),
    ];
    situations.extend(found.into_iter().filter_map(|(is_found, situation)| is_found.then_some(situation)));
    situations
}

/// An earlier version of a member's database. Putting it back simulates a member whose apply loop lagged behind its
/// log, which etcd otherwise prevents by committing after every deletion.
pub(super) struct OldDatabase {
    bytes: Vec<u8>,
    snap_files: Vec<PathBuf>,
}

impl OldDatabase {
    pub(super) fn save(member: &Member) -> OldDatabase {
        let snap_files = list(&member.launch.data_dir.join("member/snap"));
        let mut bytes = retry(ELECTION, || member.connect()?.snapshot());
        bytes.truncate(bytes.len() - SHA256_BYTES);
        OldDatabase { bytes, snap_files }
    }

    /// Replaces a stopped member's database, unless a Raft snapshot has since promised a newer one.
    pub(super) fn put_back(&self, member: &Member) -> bool {
        let snap = member.launch.data_dir.join("member/snap");
        list(&snap) == self.snap_files && std::fs::write(snap.join("db"), &self.bytes).is_ok()
    }
}

/// Reads the frame at `offset` and advances past its padding. Returns `None` at the end of the segment.
fn read_frame(file: &File, offset: &mut u64) -> Option<Vec<u8>> {
    let mut header = [0; 8];
    file.read_exact_at(&mut header, *offset).ok()?;
    let length = u64::from_le_bytes(header) << 8 >> 8;
    let mut frame = vec![0; length as usize];
    // A frame that runs past the end of the file is torn, and keeps its zeros.
    let _ = file.read_exact_at(&mut frame, *offset + 8);
    (length > 0).then(|| {
        *offset += 8 + length.next_multiple_of(8);
        frame
    })
}

/// Lists the files under `dir`, sorted by path.
fn list(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<PathBuf> = paths.flat_map(|path| if path.is_dir() { list(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

//! Tests the log reader on files in etcd's format.

use cetera_storage::crc::crc32c_append;
use cetera_storage::vfs::MemoryVfs;

use super::records::{CRC, Record};
use super::*;

pub(crate) const MEMBER: u64 = 0xa1;
pub(crate) const CLUSTER: u64 = 0xc1;

/// Encodes a log as etcd does.
#[derive(Clone, Default)]
pub(crate) struct Writer {
    pub(crate) files: Vec<Vec<u8>>,
    crc: u32,
}

impl Writer {
    pub(crate) fn new() -> Writer {
        let mut writer = Writer::default();
        writer.cut().snapshot(0, 0, &[]);
        writer
    }

    /// Starts a new file.
    pub(crate) fn cut(&mut self) -> &mut Self {
        self.files.push(Vec::new());
        self.record(CRC, Vec::new()).record(METADATA, Metadata { node_id: MEMBER, cluster_id: CLUSTER }.encode_to_vec())
    }

    pub(crate) fn entry(&mut self, entry: &Entry) -> &mut Self {
        self.record(ENTRY, encode(entry))
    }

    pub(crate) fn state(&mut self, term: u64, vote: u64, commit: u64) -> &mut Self {
        self.record(STATE, HardState { term, vote, commit }.encode_to_vec())
    }

    pub(crate) fn snapshot(&mut self, index: u64, term: u64, voters: &[u64]) -> &mut Self {
        let conf_state = (index > 0).then(|| ConfState { voters: voters.to_vec(), ..ConfState::default() });
        self.record(SNAPSHOT, Snapshot { index, term, conf_state }.encode_to_vec())
    }

    /// Returns the name and contents of each file.
    pub(crate) fn named(&self) -> impl Iterator<Item = (String, Vec<u8>)> {
        self.files.clone().into_iter().enumerate().map(|(at, bytes)| (format!("{at:016x}-{:016x}.wal", 0), bytes))
    }

    fn entries(&mut self, indexes: RangeInclusive<u64>, term: u64, bytes: usize) -> &mut Self {
        for index in indexes {
            self.entry(&Entry { index, term, data: vec![7; bytes].into(), ..Entry::default() });
        }
        self
    }

    fn record(&mut self, kind: i64, data: Vec<u8>) -> &mut Self {
        self.crc = crc32c_append(self.crc, &data);
        let record = Record { kind, crc: self.crc, data: data.into() }.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let length = record.len() as u64 | if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
        self.files.last_mut().unwrap().extend([&length.to_le_bytes()[..], &record, &vec![0; padding]].concat());
        self
    }

    /// Returns the log with the index and term of each entry.
    fn read(&self) -> Result<(Log, Vec<(u64, u64)>), Error> {
        let (vfs, dir) = (MemoryVfs::new(), Path::new("/wal"));
        vfs.create_dir_all(dir).unwrap();
        for (name, bytes) in self.named() {
            vfs.create(&dir.join(name)).unwrap().write_at(&[&bytes], 0).unwrap();
        }
        let log = Log::open(&vfs, dir)?;
        let mut entries = Vec::new();
        log.each(&vfs, 1..=u64::MAX, |entry, encoded| {
            assert_eq!(encoded, encode(&entry));
            entries.push((entry.index, entry.term));
            Ok::<_, Error>(())
        })?;
        Ok((log, entries))
    }

    fn flaw(&self) -> &'static str {
        match self.read() {
            Err(Error::Corrupt { reason, .. }) => reason,
            other => panic!("{:?}", other.map(|(_, entries)| entries)),
        }
    }
}

/// Encodes an entry like etcd 3.6, which writes the type even if it is zero.
pub(crate) fn encode(entry: &Entry) -> Vec<u8> {
    [if entry.r#type == 0 { &[8, 0][..] } else { &[] }, &entry.encode_to_vec()].concat()
}

#[test]
fn a_repeated_index_replaces_the_suffix_across_files() {
    let mut writer = Writer::new();
    writer.entries(1..=3, 1, 5).state(1, 0, 2).entries(4..=4, 1, 300_000).cut().entries(5..=6, 1, 1);
    writer.files[0].extend([0; 64]);
    writer.state(2, 9, 2).entries(3..=4, 2, 2).cut().entries(4..=4, 3, 3).state(3, 7, 3);
    let (log, entries) = writer.read().unwrap();
    assert_eq!(entries, [(1, 1), (2, 1), (3, 2), (4, 3)]);
    assert_eq!((log.range(), log.hard_state, log.torn), (1..=4, HardState { term: 3, vote: 7, commit: 3 }, None));
    assert_eq!(log.metadata, Metadata { node_id: MEMBER, cluster_id: CLUSTER });

    writer.files.remove(0);
    assert_eq!(writer.read().unwrap().1, [(3, 2), (4, 3)], "etcd has purged the oldest file");
}

#[test]
fn a_received_snapshot_invalidates_conflicting_entries_and_counts_once_committed() {
    let mut writer = Writer::new();
    writer.entries(1..=6, 1, 1).state(1, 0, 2).snapshot(2, 1, &[MEMBER]).snapshot(4, 2, &[MEMBER]);
    let (log, entries) = writer.read().unwrap();
    assert_eq!((log.snapshots.back().unwrap().index, entries.len()), (2, 3));
    let (log, entries) = writer.state(2, 0, 4).entries(5..=5, 2, 1).read().unwrap();
    assert_eq!((log.snapshots.back().unwrap().index, log.range()), (4, 5..=5));
    assert_eq!(entries, [(1, 1), (2, 1), (3, 1), (5, 2)]);
}

#[test]
fn only_a_torn_last_record_is_tolerated() {
    let mut whole = Writer::new();
    let start = whole.entries(1..=1, 1, 1).files[0].len();
    whole.entries(2..=2, 1, 2_000);
    let edited = |edit: &dyn Fn(&mut Vec<u8>)| {
        let mut writer = whole.clone();
        edit(&mut writer.files[0]);
        writer
    };
    let torn = [
        edited(&|file| file.truncate(start + 3)),
        edited(&|file| file.truncate(start + 900)),
        edited(&|file| file[512..1024].fill(0)),
        edited(&|file| file[start + 8..512].fill(0)),
    ];
    for mut writer in torn {
        let (log, entries) = writer.read().unwrap();
        assert_eq!((entries, log.torn.unwrap().1), (vec![(1, 1)], start as u64));
        writer.cut().flaw();
    }
    assert_eq!(edited(&|file| file[513..1024].fill(0)).flaw(), "checksum mismatch");
    assert_eq!(edited(&|file| file[start + 8] = 0xff).flaw(), "invalid record");
}

#[test]
fn damage_before_a_later_sync_is_not_a_torn_write() {
    let mut unsynced = Writer::new();
    let start = unsynced.entries(1..=1, 1, 1).state(1, 0, 0).files[0].len();
    // The sectors of one write can reach the disk in any order.
    unsynced.entries(2..=2, 1, 2_000).entries(3..=5, 1, 9).state(1, 0, 1);
    let mut synced = unsynced.clone();
    synced.state(1, 0, 5);
    type Edit<'a> = &'a dyn Fn(&mut [u8]);
    let edits: [Edit<'_>; 3] =
        [&|file| file[start..512].fill(0), &|file| file[512..1024].fill(0), &|file| file[start + 4] ^= 1];
    for edit in edits {
        let [unsynced, synced] = [&unsynced, &synced].map(|writer| {
            let mut writer = writer.clone();
            writer.files[0].resize(20_000, 0);
            edit(&mut writer.files[0]);
            writer
        });
        assert_eq!(unsynced.read().unwrap().1, [(1, 1)]);
        assert_eq!(synced.flaw(), "a damaged record is followed by records that were synced");
    }
}

#[test]
fn missing_and_foreign_files_are_detected() {
    let mut writer = Writer::new();
    writer.entries(1..=1, 1, 1).cut().entries(2..=2, 1, 1).cut().entries(3..=3, 1, 1).files.remove(1);
    assert_eq!(writer.flaw(), "the file does not continue the previous one");
    let other = Metadata { node_id: 5, cluster_id: CLUSTER }.encode_to_vec();
    assert_eq!(Writer::new().record(METADATA, other).flaw(), "the file belongs to another member");
    assert_eq!(Writer::new().record(9, vec![1]).flaw(), "unknown record type");
    assert_eq!(Writer { files: vec![Vec::new()], crc: 0 }.flaw(), "the log has no member ID");
}

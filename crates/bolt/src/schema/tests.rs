//! Tests rows against those written by a real etcd 3.7.4, and the rejection of invalid rows.

use cetera_proto::raftpb::ConfState;
use cetera_state::version::{DowngradeInfo, Version};
use cetera_storage::revision::Revision;

use super::record::{parse_record_key, record_key};
use super::tables::TakeEntries as _;
use super::*;
use crate::file::{Database, Planner, ReadError, Writer};

/// A bucket's name and entries.
type Bucket = (String, Vec<(Vec<u8>, Vec<u8>)>);

/// Builds a file with one bucket and an empty `meta` bucket.
fn file(bucket: &str, key: &[u8], value: &[u8]) -> Vec<u8> {
    let mut buckets = [(bucket, vec![(key, value)]), ("meta", Vec::new())];
    buckets.sort();
    let buckets = if bucket == "meta" { &buckets[1..] } else { &buckets[..] };
    let mut planner = Planner::new();
    for (name, rows) in buckets {
        planner.bucket(name.as_bytes()).unwrap();
        rows.iter().for_each(|(key, value)| planner.entry(key, value.len()).unwrap());
    }
    let mut writer = Writer::new(&planner.finish().unwrap(), Vec::new()).unwrap();
    for (name, rows) in buckets {
        writer.bucket(name.as_bytes()).unwrap();
        rows.iter().for_each(|(key, value)| writer.entry(key, value).unwrap());
    }
    writer.finish().unwrap()
}

fn read(bucket: &str, key: &[u8], value: &[u8]) -> Result<Tables, ReadError> {
    Tables::read(&Database::open(&file(bucket, key, value)[..])?)
}

/// Returns every entry that the tables write, by bucket.
fn written(tables: &Tables) -> Vec<Bucket> {
    #[derive(Default)]
    struct Written(Vec<Bucket>);
    impl tables::TakeEntries for Written {
        fn bucket(&mut self, name: &[u8]) -> Result<(), crate::file::WriteError> {
            self.0.push((String::from_utf8(name.to_vec()).unwrap(), Vec::new()));
            Ok(())
        }
        fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), crate::file::WriteError> {
            self.0.last_mut().unwrap().1.push((key.to_vec(), value.to_vec()));
            Ok(())
        }
    }
    let mut written = Written::default();
    tables.write_before_keys(&mut written).unwrap();
    written.bucket(b"key").unwrap();
    tables.write_after_keys(&mut written).unwrap();
    written.0
}

#[test]
fn etcds_ten_buckets_are_written_in_order() {
    let names: Vec<_> = written(&Tables::default()).into_iter().map(|(name, _)| name).collect();
    let all =
        ["alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta"];
    assert_eq!(names, all);
}

/// The expected values come from files written by etcd 3.7.4.
#[test]
fn rows_are_written_as_etcd_writes_them() {
    let version = Version { major: 3, minor: 7, patch: 0 };
    let member = |id: u64| Member {
        id,
        name: "default".into(),
        peer_urls: vec!["http://127.0.0.1:41380".into()],
        client_urls: vec!["http://127.0.0.1:41379".into()],
        ..Member::default()
    };
    let tables = Tables {
        members: vec![member(0xec13_14ea_5283_8568), member(0x1)],
        removed: vec![Removed(0xab)],
        leases: vec![Lease { id: 0x0568_a2a5_9999_5308, ttl: 600, remaining_ttl: 0 }],
        alarms: vec![AlarmMember { member_id: 77, alarm: 1 }],
        cluster: Cluster {
            version: Some(version),
            downgrade: Some(DowngradeInfo { enabled: true, target_version: "3.6.0".into() }),
        },
        auth: Auth { enabled: true, revision: 5 },
        meta: Meta {
            consistent_index: 14,
            term: 2,
            conf_state: Some(ConfState { voters: vec![17010963214147749224], ..ConfState::default() }),
            scheduled_compact: Some(3),
            finished_compact: None,
            storage_version: Some(version),
        },
        ..Tables::default()
    };
    let written = written(&tables);
    let text = |bucket: &str| {
        let rows = &written.iter().find(|(name, _)| name == bucket).unwrap().1;
        let rows = rows.iter().map(|(key, value)| format!("{}={}", key.escape_ascii(), value.escape_ascii()));
        rows.collect::<Vec<_>>().join(" ").replace("\\\"", "\"")
    };
    let urls = r#""peerURLs":["http://127.0.0.1:41380"],"name":"default","clientURLs":["http://127.0.0.1:41379"]"#;
    assert_eq!(
        text("members"),
        format!(r#"1={{"id":1,{urls}}} ec1314ea52838568={{"id":17010963214147749224,{urls}}}"#),
        "in the order of keys"
    );
    assert_eq!(text("members_removed"), "ab=removed");
    assert_eq!(text("lease"), r"\x05h\xa2\xa5\x99\x99S\x08=\x08\x88\xa6\xe5\xcc\xd9\xd4\xa8\xb4\x05\x10\xd8\x04");
    assert_eq!(text("alarm"), r"\x08M\x10\x01=");
    assert_eq!(text("cluster"), r#"clusterVersion=3.7.0 downgrade={"target-version":"3.6.0","enabled":true}"#);
    assert_eq!(text("auth"), r"authEnabled=\x01 authRevision=\x00\x00\x00\x00\x00\x00\x00\x05");
    let meta = text("meta");
    assert!(meta.starts_with(r#"confState={"voters":[17010963214147749224],"auto_leave":false} consistent_index="#));
    let compact = r"scheduledCompactRev=\x00\x00\x00\x00\x00\x00\x00\x03_\x00\x00\x00\x00\x00\x00\x00\x00";
    assert!(meta.contains(compact) && meta.contains("storageVersion=3.7.0 term="), "{meta}");
}

#[test]
fn record_key_encoding() {
    for (revision, tombstone) in [(Revision::new(2, 0), false), (Revision::new(i64::MAX, i64::MAX), true)] {
        assert_eq!(parse_record_key(&record_key(revision, tombstone)), Ok((revision, tombstone)));
    }
    let good = record_key(Revision::new(2, 0), false);
    assert_eq!(parse_record_key(&good[..16]), Err("revision is too short"));
    assert_eq!(parse_record_key(&[&good[..], b"x"].concat()), Err("revision has trailing bytes"));
    assert_eq!(parse_record_key(&[b'_'; 17]), Ok((Revision::new(0x5f5f_5f5f_5f5f_5f5f, 0x5f5f_5f5f_5f5f_5f5f), false)));
    assert_eq!(parse_record_key(&[0; 17]), Err("revision has an invalid separator"));
    assert_eq!(parse_record_key(&[&[0xff; 8][..], b"_", &[0; 8]].concat()), Err("revision is negative"));
}

#[test]
fn an_invalid_row_is_reported() {
    let text = |bucket, key: &[u8], value: &[u8]| read(bucket, key, value).unwrap_err().to_string();
    assert_eq!(text("meta", b"term", b"12"), "bucket meta, key term: expected an 8-byte integer, found 2 bytes");
    assert_eq!(text("meta", b"confState", b"{\"voters\":1}"), "bucket meta, key confState: voters is not a list");
    assert_eq!(text("cluster", b"clusterVersion", b"x"), "bucket cluster, key clusterVersion: invalid version: x");
    assert_eq!(text("members", b"a", b"{\"id\":11}"), "bucket members, key a: its value belongs under key b");
    assert_eq!(text("members_removed", b"x", b""), "bucket members_removed, key x: invalid member ID");
    assert!(text("lease", b"12345678", b"\xff").starts_with("bucket lease, key 12345678: "));
    // Later releases may add fields and buckets.
    assert_eq!(read("meta", b"later", b"?").unwrap(), Tables::default());
    assert_eq!(read("later", b"later", b"?").unwrap(), Tables::default());
}

#[test]
fn a_database_without_etcds_buckets_is_rejected() {
    let file = file("meta", b"term", &[0; 8]);
    let database = Database::open(&file[..]).unwrap();
    let error = Records::new(&database).err().unwrap();
    assert_eq!(error.to_string(), "not an etcd database: bucket key is missing");
}

//! Tests undoing a mistaken `del --prefix` while the cluster keeps serving.

use cetera_proto::etcdserverpb as pb;

use crate::backup::archive::{Archive, FAST, await_archived};
use crate::backup::history::{Keys, read_keys};
use crate::ctl::Ctl as _;
use crate::programs::cetera;

const LEASE: i64 = 7;

#[test]
fn a_deleted_prefix_is_recovered_by_time_and_by_revision() {
    let archive = Archive::new();
    let cluster = archive.cluster(1, &FAST);
    let (member, client) = (&cluster[0], cluster[0].client());
    await_archived(&cluster);
    client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id: LEASE, ttl: 600 }).unwrap();
    let pairs: [(&[u8], &[u8], i64); 4] = [
        (b"app/text", b"a\nb", 0),
        (b"app/\xff\0", b"\x80\0", 0),
        (b"app/empty", b"", 0),
        (b"app/leased", b"x", LEASE),
    ];
    for (key, value, lease) in pairs {
        client
            .call::<()>("KV/Put", &pb::PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() })
            .unwrap();
    }
    client.put("other", "old").unwrap();
    let revision = await_archived(&cluster);
    let (time, expected) = (jiff::Timestamp::now(), read_keys(&client, revision));
    client.put("other", "new").unwrap();

    let contents = |keys: &Keys| -> Vec<_> {
        let pairs = keys.values().filter(|pair| pair.key.starts_with(b"app/"));
        pairs.map(|pair| (pair.key.clone(), pair.value.clone(), pair.lease)).collect()
    };
    let export = archive.dir.path().join("app.jsonl").display().to_string();
    for target in [format!("--to-time={time}"), format!("--to-revision={revision}")] {
        assert_eq!(member.ctl(&["del", "--prefix", "app/"]).unwrap().trim(), "4");
        // After a compaction, only the archive has the keys.
        member.ctl(&["compaction", "--physical", &await_archived(&cluster).to_string()]).unwrap();
        await_archived(&cluster);

        let (snapshot, _) = archive.restore(&[&target]);
        cetera(&["ctl", "export", "app/", "--snapshot", &snapshot, "--output", &export]).unwrap();
        member.ctl(&["import", &export, "--dry-run"]).unwrap();
        assert_eq!(contents(&read_keys(&client, 0)), []);
        member.ctl(&["import", &export]).unwrap();
        assert_eq!(contents(&read_keys(&client, 0)), contents(&expected), "{target}");
        assert_eq!(client.get("other").unwrap().as_deref(), Some("new"));
        std::fs::remove_file(&export).unwrap();
    }
}

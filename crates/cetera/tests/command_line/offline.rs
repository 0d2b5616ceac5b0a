//! Tests the offline commands of etcdctl 3.5.

use crate::command_line::store::Store;

/// T-40.
#[test]
fn a_backup_script_for_etcd_3_5_works() {
    let mut store = Store::start(crate::command_line::CETERA.as_ref());
    store.ok("etcdctl put k 1; etcdctl snapshot s first; etcdctl put k 2; etcdctl snapshot save db");
    store.server = None;

    let [first, old, new] =
        ["etcdctl snapshot status first", "etcdctl snapshot status db", "etcdutl snapshot status db"]
            .map(|line| store.json(line));
    let keys = first["totalKey"].as_u64().expect("a count") + 1;
    assert_eq!(
        old,
        serde_json::json!({"hash": new["hash"], "revision": 3, "totalKey": keys, "totalSize": new["totalSize"]})
    );
    assert_eq!(store.ok("ETCDCTL_WRITE_OUT=json cetera snapshot status db").split(", ").count(), 4);
    let table = store.ok("etcdctl --write-out=table snapshot status db");
    assert!(table.contains("| REVISION | TOTAL KEYS | TOTAL SIZE |\n+--"), "{table}");

    store.ok("ETCDCTL_API=3 etcdctl --cacert=missing --user=root snapshot restore db --name m --data-dir data \
                --initial-cluster m=http://127.0.0.1:1 --initial-advertise-peer-urls http://127.0.0.1:1 \
                --initial-cluster-token t --bump-revision 10 --mark-compacted
              etcdctl defrag --data-dir data");
    assert_eq!(store.json("etcdctl snapshot status data/member/snap/db")["revision"], 13);

    store.ok("head -c 1000 db >short");
    for line in ["snapshot status short", "snapshot restore short", "defrag --data-dir missing"] {
        store.reports(&format!("etcdctl {line}"), 1, "Error: ");
    }
}

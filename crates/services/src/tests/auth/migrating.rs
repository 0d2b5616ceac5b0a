//! Tests what the services check and propose while the cluster is migrating from etcd.

use cetera_node::history::History;
use cetera_state::auth::Credentials;
use cetera_storage::crc::crc32c;
use cetera_storage::vfs::replace_file;

use super::*;

const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";

impl Harness {
    pub(super) fn migrating() -> Harness {
        let node = TestNode::new();
        {
            // Restart the member with the history that a conversion writes.
            let inner = &mut *node.0.borrow_mut();
            inner.disk = inner.disk.crash(0);
            inner.vfs = Arc::new(inner.disk.clone());
            let history = History::ETCD.to_string();
            let line = format!("{history} {:08x}\n", crc32c(history.as_bytes()));
            replace_file(&inner.disk, Path::new("/data/member"), "history", line.as_bytes()).expect("a good disk");
            let opened = recovery::open(&inner.vfs, Path::new("/data"), Start::default()).expect("the member restarts");
            (inner.published, inner.node, inner.data_dir) = (opened.node.published(), opened.node, opened.data_dir);
        }
        let harness = Harness { frontend: node.frontend(4_096, None), node };
        harness.node.lead();
        assert!(harness.node.published().migrating);
        harness
    }

    /// Starts an RPC and returns it with the entry that it proposes, if it does so before hearing from the node.
    fn proposal(&mut self, metadata: &CallMetadata, path: &str, body: Vec<u8>) -> (CallId, Option<Bytes>) {
        let call = self.frontend.open(path, metadata.clone());
        self.frontend.send_bytes(call, body.into());
        self.frontend.turn(&mut Vec::new());
        let proposed = self.node.0.borrow().events.iter().find_map(|event| match event {
            Event::Propose(proposals) => Some(proposals[0].request.clone()),
            _ => None,
        });
        self.turn();
        (call, proposed)
    }
}

///
#[test]
fn permissions_that_etcd_does_not_apply_are_checked_first() {
    let mut harness = Harness::enable_auth(Harness::migrating());
    let published = harness.node.published();
    assert!(published.migrating && published.feature_level == 0, "auth needs no feature level");
    let (alice, root) = (harness.log_in("alice"), harness.log_in("root"));
    let (grant, revoke) = (LeaseGrantRequest { id: 1, ttl: 60 }, LeaseRevokeRequest { id: 1 });
    assert_eq!(harness.end(&anonymous(), GRANT, &grant), rejected(Error::UserEmpty));
    assert_eq!(harness.end(&alice, GRANT, &grant), Some(ok()));
    assert_eq!(harness.end(&anonymous(), REVOKE, &revoke), rejected(Error::UserEmpty));
    assert_eq!(harness.end(&alice, REVOKE, &revoke), Some(ok()));
    let compaction = CompactionRequest { revision: 1, physical: false };
    let ends = [anonymous(), alice, root].map(|caller| harness.end(&caller, COMPACT, &compaction));
    assert_eq!(ends, [rejected(Error::UserEmpty), rejected(Error::PermissionDenied), Some(ok())]);
}

///
#[test]
fn a_token_waits_for_the_entry_after_its_index() {
    let mut harness = Harness::enable_auth(Harness::migrating());
    let (before, alice) = (harness.node.published(), harness.log_in("alice"));
    let put = PutRequest { key: "a".into(), ..Default::default() }.encode_to_vec();
    assert!(harness.proposal(&alice, PUT, put.clone()).1.is_some());
    let token = std::str::from_utf8(alice.token.as_deref().expect("a token")).expect("text");
    assert!(token.ends_with(&format!(".{}", before.applied_index)), "{token}");
    harness.node.0.borrow_mut().published = before;
    assert_eq!(harness.proposal(&alice, PUT, put).1, None, "the RPC waits for a read confirmation");
}

///
#[test]
fn a_signed_token_from_a_newer_auth_revision_is_rejected() {
    let mut harness = Harness::enable_auth(Harness::migrating()).with_signed_tokens();
    let current = harness.node.published().auth.credentials("alice").expect("a password");
    let revision = harness.node.published().auth.revision();
    for (revision, end) in [(revision, Some(ok())), (revision + 1, rejected(Error::AuthOldRevision))] {
        let signed = harness
            .node
            .1
            .sign("alice", &Credentials { revision, ..current.clone() }, harness.node.unix_ms())
            .expect("a token");
        assert_eq!(harness.end(&token(&signed), PUT, &PutRequest { key: "a".into(), ..Default::default() }), end);
    }
}

#[test]
fn an_explicitly_empty_range_end_does_not_reach_the_log() {
    let mut harness = Harness::migrating();
    let delete = b"\x0a\x01a\x12\x00".to_vec();
    let txn = [b"\x12\x07\x1a\x05", &delete[..]].concat();
    for (path, body) in [(DELETE, delete), (TXN, txn)] {
        let entry = harness.proposal(&anonymous(), path, body).1.expect("a proposal");
        let decoded = InternalRaftRequest::decode(entry.clone()).expect("an entry");
        assert_eq!(entry.len(), decoded.encoded_len(), "{entry:?}");
    }
}

#[test]
fn ranges_that_can_reject_a_transaction_are_nested() {
    let mut harness = Harness::enable_auth(Harness::migrating());
    let (alice, root) = (harness.log_in("alice"), harness.log_in("root"));
    for (caller, read, is_nested, error) in [
        (&root, range("a"), false, None),
        (&root, RangeRequest { revision: 1, ..range("a") }, true, None),
        (&root, RangeRequest { revision: 99, ..range("a") }, true, Some(Error::FutureRev)),
        (&alice, range("a"), true, None),
        (&alice, range("z"), true, Some(Error::PermissionDenied)),
    ] {
        let txn = TxnRequest { success: vec![put_op("a"), range_op(read)], ..Default::default() };
        let (call, entry) = harness.proposal(caller, TXN, txn.encode_to_vec());
        let logged =
            InternalRaftRequest::decode(entry.expect("a proposal")).expect("an entry").txn.expect("a transaction");
        assert_eq!(*logged, if is_nested { cetera_state::protect_ranges(txn) } else { txn });
        let response = harness.frontend.response(call);
        assert_eq!(response.status, Some(error.map_or_else(ok, Status::from)));
        for message in &response.messages {
            assert_eq!(TxnResponse::decode(message.clone()).expect("a response").responses.len(), 2);
        }
    }
}

/// C-4, M-1, M-8.
#[test]
fn requests_that_would_harm_etcd_members_are_not_proposed() {
    let mut harness = Harness::migrating();
    let index = harness.node.published().applied_index;
    let removal = harness.fails("/etcdserverpb.Cluster/MemberRemove", &MemberRemoveRequest { id: MEMBER });
    assert_eq!(removal, Error::MemberNotEnoughStarted.into());
    assert_eq!(harness.ok::<AlarmResponse>(ALARM, &AlarmRequest { action: 9, ..Default::default() }).alarms, []);
    for action in [0, 1] {
        let status =
            harness.fails("/etcdserverpb.Maintenance/Downgrade", &DowngradeRequest { action, version: "3.6".into() });
        assert!(status.message.contains("migrating"), "{status:?}");
    }
    assert_eq!(harness.node.published().applied_index, index);
}

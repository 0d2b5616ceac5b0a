//! Lists the properties in which Cetera differs from etcd on purpose.

use super::shape::Difference;
use super::shape::Route::{self, Follower, Json, Leader, Proxy, Replica};

const ALL: &[Route] = &[Leader, Follower, Json, Replica, Proxy];
const GRPC: &[Route] = &[Leader, Follower, Replica, Proxy];

pub(super) const INTENTIONAL: &[Difference] = &[
    // A client can resume after the revision of any header.
    Difference {
        contract: "W-2",
        property: "old start revision: at the compaction",
        routes: &[Leader, Follower, Json, Replica],
        etcd: "created @1; events [0] @1",
        cetera: "created @-1; events [0] @1",
    },
    Difference {
        contract: "W-2, W-11",
        property: "old start revision: at the compaction",
        routes: &[Proxy],
        etcd: "created @1; events [0] @1",
        cetera: "created @-1; events [0] @0",
    },
    Difference {
        contract: "W-2",
        property: "old start revision: before the compaction",
        routes: ALL,
        etcd: "created @1; canceled compacted 0",
        cetera: "created @-2; canceled compacted 0",
    },
    // A stream without a login ends.
    Difference {
        contract: "W-7",
        property: "auth enabled: watch",
        routes: ALL,
        etcd: "created @0; events [1] @1",
        cetera: "created @0; end Unavailable etcdserver: user name is empty",
    },
    Difference {
        contract: "EL-4",
        property: "auth enabled: observe",
        routes: ALL,
        etcd: "events [1] @1",
        cetera: "end Unavailable etcdserver: user name is empty",
    },
    Difference {
        contract: "EL-4",
        property: "auth enabled after a compaction: observe",
        routes: ALL,
        etcd: "events [3] @3",
        cetera: "end Unavailable etcdserver: user name is empty",
    },
    // Without the empty response, the client would resume at a compacted revision.
    Difference {
        contract: "W-7",
        property: "auth enabled after a compaction: watch",
        routes: ALL,
        etcd: "created @0; events [3] @3",
        cetera: "created @0; empty @2; end Unavailable etcdserver: user name is empty",
    },
    Difference {
        contract: "W-7",
        property: "auth enabled after a compaction: clientv3 watch",
        routes: GRPC,
        etcd: "events [3] @3",
        cetera: "empty @2; events [3] @3",
    },
    // A user receives no changes after it has lost the permission.
    Difference {
        contract: "W-7",
        property: "role revoked: watch",
        routes: ALL,
        etcd: "created @0; events [1] @1",
        cetera: "created @0; canceled (rpc error: code = PermissionDenied desc = etcdserver: permission denied) @0",
    },
    Difference {
        contract: "EL-4",
        property: "role revoked: observe",
        routes: ALL,
        etcd: "events [1] @1",
        cetera: "end Unknown etcdserver: permission denied",
    },
    Difference {
        contract: "W-7",
        property: "user deleted: watch",
        routes: ALL,
        etcd: "created @0; events [1] @1",
        cetera: "created @0; canceled (rpc error: code = PermissionDenied desc = etcdserver: permission denied) @0",
    },
    Difference {
        contract: "EL-4",
        property: "user deleted: observe",
        routes: ALL,
        etcd: "events [1] @1",
        cetera: "end Unknown etcdserver: permission denied",
    },
    Difference {
        contract: "W-7",
        property: "role revoked: clientv3 watch",
        routes: GRPC,
        etcd: "events [1] @1",
        cetera: "#-1 created canceled (rpc error: code = PermissionDenied desc = etcdserver: permission denied) @-1",
    },
    Difference {
        contract: "W-7",
        property: "user deleted: clientv3 watch",
        routes: &[Leader, Follower, Replica],
        etcd: "events [1] @1",
        cetera: "end PermissionDenied etcdserver: permission denied",
    },
    Difference {
        contract: "W-7",
        property: "user deleted: clientv3 watch",
        routes: &[Proxy],
        etcd: "events [1] @1",
        cetera: "end etcdserver: authentication failed, invalid user ID or password",
    },
];

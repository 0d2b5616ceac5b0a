//! Generates random requests over a small set of keys, leases, users and roles, so that they interact and often fail.

use bytes::Bytes;
use cetera_proto::authpb::{Permission, UserAddOptions};
use cetera_proto::etcdserverpb::{self as pb, compare::TargetUnion, request_op::Request};
use cetera_rng::Rng;
use cetera_testbed::Client;
use cetera_testbed::calls::Status;

/// The only lease whose TTL is short enough to expire.
pub(super) const SHORT_LEASE: i64 = 9;
pub(super) const USERS: [&str; 3] = ["ann", "bob", "émile"];
pub(super) const PASSWORDS: [&str; 2] = ["first", "second"];
pub(super) const ROLES: [&str; 4] = ["r0", "r1", "r2", "root"];
const LEASES: [i64; 6] = [1, 2, 3, -4, i64::MAX, SHORT_LEASE];

pub(super) struct Requests {
    pub(super) rng: Rng,
    /// The minor version of etcd.
    pub(super) minor: u32,
    /// A recent revision.
    pub(super) revision: i64,
    pub(super) is_root: bool,
}

impl Requests {
    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }

    /// Returns a revision that may be compacted or in the future.
    pub(super) fn some_revision(&mut self) -> i64 {
        (self.revision + 2 - self.rng.below(30) as i64).max(1)
    }

    pub(super) fn put(&mut self, may_ignore: bool) -> pb::PutRequest {
        let (ignore_value, ignore_lease) = (may_ignore && self.rng.chance(4), may_ignore && self.rng.chance(4));
        pb::PutRequest {
            key: self.key(),
            value: if ignore_value { Bytes::new() } else { self.value() },
            lease: if !ignore_lease && self.rng.chance(20) { self.pick(&LEASES) } else { 0 },
            prev_kv: self.rng.chance(20),
            ignore_value,
            ignore_lease,
        }
    }

    pub(super) fn delete(&mut self, may_be_open: bool) -> pb::DeleteRangeRequest {
        let (key, range_end) = self.range(may_be_open);
        pb::DeleteRangeRequest { key, range_end, prev_kv: self.rng.chance(20) }
    }

    pub(super) fn txn(&mut self) -> pb::TxnRequest {
        // etcd panics on `ignore_value` behind an open-ended delete (TX-3).
        let has_open_deletes = self.rng.chance(20);
        self.nested_txn(3, has_open_deletes)
    }

    pub(super) fn grant(&mut self) -> pb::LeaseGrantRequest {
        let id = if self.rng.chance(15) { 0 } else { self.pick(&LEASES) };
        pb::LeaseGrantRequest { id, ttl: if id == SHORT_LEASE { 0 } else { self.pick(&[600, 3601, 9_000_000_000]) } }
    }

    pub(super) fn revoke(&mut self) -> pb::LeaseRevokeRequest {
        pb::LeaseRevokeRequest { id: self.pick(&LEASES) }
    }

    /// Sends a change to users or roles. It never locks out `root`.
    pub(super) fn change_auth(&mut self, client: &Client) -> Result<(), Status> {
        let [user, role, password] = [self.pick(&USERS), self.pick(&ROLES), self.pick(&PASSWORDS)].map(String::from);
        let plain_role = self.pick(&ROLES[..3]).to_owned();
        let (key, range_end) = self.permission_range();
        match self.rng.below(20) {
            0..3 => {
                let options = self.rng.coin().then(|| UserAddOptions { no_password: self.rng.chance(30) });
                let request = pb::AuthUserAddRequest { name: user, password, options, ..Default::default() };
                client.call("Auth/UserAdd", &request)
            }
            3 => client.call("Auth/UserDelete", &pb::AuthUserDeleteRequest { name: user }),
            4 => {
                let request = pb::AuthUserChangePasswordRequest { name: user, password, ..Default::default() };
                client.call("Auth/UserChangePassword", &request)
            }
            5..8 => client.call("Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user, role }),
            8 => client.call("Auth/UserRevokeRole", &pb::AuthUserRevokeRoleRequest { name: user, role }),
            9..12 => client.call("Auth/RoleAdd", &pb::AuthRoleAddRequest { name: role }),
            12 => client.call("Auth/RoleDelete", &pb::AuthRoleDeleteRequest { role: plain_role }),
            13 => {
                let request = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
                client.call("Auth/RoleRevokePermission", &request)
            }
            _ => {
                let perm = Some(Permission { perm_type: self.pick(&[0, 1, 2, 2]), key, range_end });
                client.call("Auth/RoleGrantPermission", &pb::AuthRoleGrantPermissionRequest { name: role, perm })
            }
        }
    }

    fn nested_txn(&mut self, depth: u32, has_open_deletes: bool) -> pb::TxnRequest {
        let compare = (0..self.rng.below(3)).map(|_| self.compare()).collect();
        let mut branch = || (0..self.rng.below(4)).map(|_| self.operation(depth, has_open_deletes)).collect();
        pb::TxnRequest { compare, success: branch(), failure: branch() }
    }

    fn operation(&mut self, depth: u32, has_open_deletes: bool) -> pb::RequestOp {
        // Before 3.7, only the proposer executes a transaction's reads, so etcd's members diverge if one can fail.
        let reads_may_fail = self.minor >= 7;
        let request = match self.rng.below(10) {
            0..2 if depth > 0 => Request::RequestTxn(self.nested_txn(depth - 1, has_open_deletes)),
            2..4 if reads_may_fail || self.is_root => {
                let (key, range_end) = self.range(true);
                let revision = if reads_may_fail && self.rng.coin() { self.some_revision() } else { 0 };
                Request::RequestRange(pb::RangeRequest { key, range_end, revision, ..Default::default() })
            }
            4 => Request::RequestDeleteRange(self.delete(has_open_deletes)),
            _ => Request::RequestPut(self.put(!has_open_deletes)),
        };
        pb::RequestOp { request: Some(request) }
    }

    fn compare(&mut self) -> pb::Compare {
        let (key, range_end) = self.range(true);
        let target = self.rng.below(5) as i32;
        let operand = match target {
            0 => TargetUnion::Version(self.rng.below(3) as i64),
            1 => TargetUnion::CreateRevision(self.some_revision()),
            2 => TargetUnion::ModRevision(self.some_revision()),
            3 => TargetUnion::Value(Bytes::from_static(b"8")),
            _ => TargetUnion::Lease(self.pick(&[0, 1])),
        };
        pb::Compare { result: self.rng.below(4) as i32, target, key, range_end, target_union: Some(operand) }
    }

    fn key(&mut self) -> Bytes {
        let mut key = vec![b'k', b'a' + self.rng.below(12) as u8];
        key.extend(self.pick(&[&b""[..], b"", b"/x", b"\0", b"\xff"]));
        key.into()
    }

    fn value(&mut self) -> Bytes {
        let repeats = match self.rng.below(100) {
            0 => self.rng.below(20_000),
            1..6 => self.rng.below(500),
            6..10 => 0,
            _ => 1,
        };
        format!("{:016x}", self.rng.next_u64()).repeat(repeats as usize).into()
    }

    fn range(&mut self, may_be_open: bool) -> (Bytes, Bytes) {
        let key = self.key();
        let end = match self.rng.below(20) {
            0 if may_be_open => vec![0],
            // The permissions for an inverted range are ambiguous for other users.
            1 if self.is_root => b"k".to_vec(),
            2..7 => vec![b'k', key[1] + self.pick(&[1, 2])],
            _ => Vec::new(),
        };
        (key, end.into())
    }

    /// Returns ranges that overlap, touch, share their start or are invalid.
    fn permission_range(&mut self) -> (Bytes, Bytes) {
        let key = self.pick(&[&b"\0"[..], b"k", b"k", b"ka", b"kd", b"kg"]);
        let end = self.pick(&[&b""[..], b"\0", b"kd", b"kg", b"l", b"l"]);
        (Bytes::from_static(key), Bytes::from_static(end))
    }
}

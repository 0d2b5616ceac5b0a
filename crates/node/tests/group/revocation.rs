//! Tests that the leader makes a request fail if it would follow the revocation of its credentials.

use cetera_node::event::{Event, Proposal, Reply};
use cetera_proto::authpb::UserAddOptions;
use cetera_proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use cetera_state::ApplyError;
use cetera_state::auth::AuthError;
use cetera_state::version::AUTH_FEATURE_LEVEL;
use prost::Message as _;

use crate::group::harness::Cluster;

/// Returns a cluster with auth enabled, and its leader.
fn with_root() -> (Cluster, usize) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let level = pb::FeatureLevelSetRequest { level: AUTH_FEATURE_LEVEL };
    let options = Some(UserAddOptions { no_password: true });
    let add = pb::AuthUserAddRequest { name: "root".into(), options, ..Default::default() };
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    for request in [
        Request { feature_level_set: Some(level), ..Default::default() },
        Request { auth_user_add: Some(add.into()), ..Default::default() },
        Request { auth_user_grant_role: Some(grant.into()), ..Default::default() },
        Request { auth_enable: Some(Default::default()), ..Default::default() },
    ] {
        cluster.propose(leader, request);
    }
    cluster.tick(2);
    assert!(cluster.published(leader).auth.is_enabled());
    (cluster, leader)
}

fn propose_as_root(cluster: &mut Cluster, at: usize, auth_revision: u64, request: Request) -> u64 {
    let Proposal { ticket, id, .. } = cluster.proposal(Request::default());
    let header = Some(pb::RequestHeader { id, username: "root".into(), auth_revision });
    let request = Request { header, ..request }.encode_to_vec().into();
    cluster.step(at, vec![Event::Propose(vec![Proposal { ticket, id, request }])]);
    id
}

fn change_password() -> Request {
    let change = pb::AuthUserChangePasswordRequest { name: "root".into(), ..Default::default() };
    Request { auth_user_change_password: Some(change.into()), ..Default::default() }
}

#[test]
fn a_forwarded_request_fails_behind_a_password_change() {
    for is_applied in [false, true] {
        let (mut cluster, leader) = with_root();
        let (follower, revision) = ((leader + 1) % 3, cluster.published(leader).auth.revision());
        propose_as_root(&mut cluster, leader, revision, change_password());
        if is_applied {
            cluster.tick(2);
        }
        let late = propose_as_root(&mut cluster, follower, revision, change_password());
        cluster.tick(2);
        let reply = cluster.reply(follower, late);
        assert!(matches!(reply, Some(Reply::Applied(Err(ApplyError::Auth(AuthError::UserEmpty))))), "{reply:?}");
        let current = propose_as_root(&mut cluster, follower, revision + 1, change_password());
        cluster.tick(2);
        assert!(matches!(cluster.reply(follower, current), Some(Reply::Applied(Ok(_)))));
        cluster.assert_equal();
    }
}

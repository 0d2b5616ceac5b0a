//! Tokens that were given out before something changed.

use cetera_proto::etcdserverpb as pb;

use super::users::{add_user, delete_user};
use super::{Before, Row, call, row};
use crate::permissions::cast::Caller;

const GUEST: &str = "guest";

/// The guest is there anew, has the role of a user, and is logged in.
fn welcomed() -> Vec<Before> {
    vec![
        call("/v3/auth/user/delete", &delete_user(GUEST)),
        call("/v3/auth/user/add", &add_user(GUEST)),
        call("/v3/auth/user/grant", &role("own")),
        Before::LoggedIn,
    ]
}

fn role(role: &str) -> pb::AuthUserGrantRoleRequest {
    pb::AuthUserGrantRoleRequest { user: GUEST.into(), role: role.into() }
}

/// What the guest asks for after each change.
fn asks() -> [(&'static str, &'static str, Vec<u8>); 4] {
    use prost::Message as _;
    let range = pb::RangeRequest { key: "a/1".into(), ..Default::default() };
    let put = pb::PutRequest { key: "a/1".into(), ..Default::default() };
    [
        ("/v3/kv/range", "reads", range.encode_to_vec()),
        ("/v3/kv/put", "writes", put.encode_to_vec()),
        ("/v3/cluster/member/list", "lists members", Vec::new()),
        ("/v3/auth/user/get", "looks at itself", pb::AuthUserGetRequest { name: GUEST.into() }.encode_to_vec()),
    ]
}

fn changes() -> Vec<(&'static str, Vec<Before>)> {
    let password = pb::AuthUserChangePasswordRequest { name: GUEST.into(), password: "b".into(), ..Default::default() };
    let revoke = pb::AuthUserRevokeRoleRequest { name: GUEST.into(), role: "own".into() };
    vec![
        ("without a change", vec![]),
        ("after a role was added", vec![call("/v3/auth/user/grant", &role("other"))]),
        ("after its role was taken away", vec![call("/v3/auth/user/revoke", &revoke)]),
        ("after its password was changed", vec![call("/v3/auth/user/changepw", &password)]),
        ("after it was deleted", vec![call("/v3/auth/user/delete", &delete_user(GUEST))]),
        (
            "after it was deleted and added",
            vec![call("/v3/auth/user/delete", &delete_user(GUEST)), call("/v3/auth/user/add", &add_user(GUEST))],
        ),
        ("after users were off", vec![call("/v3/auth/disable", &pb::AuthDisableRequest {}), Before::UsersOn]),
    ]
}

pub(super) fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (path, what, request) in asks() {
        for (when, change) in changes() {
            let before = welcomed().into_iter().chain(change);
            let request = super::Request::Fixed(request.clone());
            let what = format!("{what} {when}");
            rows.push(Row { request, ..row(path, what, &()) }.before(before).by(&[Caller::Guest]));
        }
    }
    rows
}

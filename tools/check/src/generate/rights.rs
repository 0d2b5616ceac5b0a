//! Users whose rights come and go: what their administrator asks for, and what they ask for themselves.
//!
//! Each user has one role at a time that opens keys to it ([`keys::GUARDED`]). It loses them in one of several ways, and gets
//! them back, or a new role. A role that was changed by a call of unknown outcome is not given back: nobody could say from
//! when on it is gone. Every user's password is its name.

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use cetera_proto::authpb::{Permission, permission};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request as Op;
use prost::Message as _;

use super::Dice;
use super::ops::one_in;
use crate::history::{Outcome, Request};
use crate::keys::{self, prefix_end};

/// The user that may do everything.
pub const ROOT: &str = "root";
/// Keys that one role opens.
const KEYS: u64 = 4;
/// Refusals that say that a change is not needed: it was made before, by a call whose answer was lost.
const NOT_NEEDED: [&str; 3] = ["name already exists", "name not found", "is not granted to the"];

/// A user as its clients and the administrator know it: clones are the same user.
#[derive(Clone, Debug)]
pub struct Account {
    user: Rc<str>,
    /// Number of its present role.
    role: Rc<Cell<u64>>,
}

impl Account {
    /// A user without a role.
    pub fn new(user: &str) -> Self {
        Self { user: user.into(), role: Rc::default() }
    }

    /// Its name, which is its password too.
    pub fn user(&self) -> &str {
        &self.user
    }

    fn role(&self, number: u64) -> String {
        format!("{}-{number}", self.user)
    }

    /// The keys that it wants: mostly those of its present role, at times of one that it should have lost for good.
    fn prefix(&self, dice: &mut dyn Dice) -> Vec<u8> {
        let earlier = if one_in(dice, 4) { dice.pick(3) } else { 0 };
        keys::guarded_by(&self.role(self.role.get().saturating_sub(earlier)))
    }

    /// The next request of a client that logs in as this user: it asks whether it may or not.
    pub fn next(&self, dice: &mut dyn Dice) -> Request {
        let prefix = self.prefix(dice);
        let key: Bytes = [&prefix[..], dice.pick(KEYS).to_string().as_bytes()].concat().into();
        let mut put = || {
            let value = dice.unique().to_string().into();
            pb::PutRequest { key: key.clone(), value, ..Default::default() }
        };
        let (one, other) = (put(), put());
        match dice.pick(16) {
            0..8 => Request::Put(one),
            8..12 => {
                let (range_end, serializable) = (prefix_end(&prefix), one_in(dice, 4));
                Request::Range(pb::RangeRequest { key: prefix.into(), range_end, serializable, ..Default::default() })
            }
            12 => Request::DeleteRange(pb::DeleteRangeRequest { key, prev_kv: true, ..Default::default() }),
            _ => {
                let compare = pb::Compare {
                    result: CompareResult::Equal as i32,
                    target: CompareTarget::Create as i32,
                    key,
                    target_union: Some(TargetUnion::CreateRevision(0)),
                    ..Default::default()
                };
                let op = |put| vec![pb::RequestOp { request: Some(Op::RequestPut(put)) }];
                Request::Txn(pb::TxnRequest { compare: vec![compare], success: op(one), failure: op(other) })
            }
        }
    }

    /// What such a client watches.
    pub fn watch(&self, dice: &mut dyn Dice) -> pb::WatchCreateRequest {
        let prefix = self.prefix(dice);
        pb::WatchCreateRequest { range_end: prefix_end(&prefix), key: prefix.into(), ..Default::default() }
    }
}

/// What stands between a user and its keys.
#[derive(Debug)]
enum Stage {
    /// Nothing.
    Open,
    /// It lost what this request gives back.
    Lost(Request),
    /// It has no role that could be given back.
    Closed,
}

/// An account under the administrator's hand.
#[derive(Debug)]
struct Managed {
    account: Account,
    stage: Stage,
    /// A change of its present role may still take place.
    is_open_ended: bool,
}

/// Makes the administrator's requests: first all that turns users on, then one change after the other.
#[derive(Debug)]
pub struct Administration {
    accounts: Vec<Managed>,
    /// Whose rights were changed last.
    last: usize,
    /// What is still to be asked for.
    requests: VecDeque<Request>,
}

impl Administration {
    /// For these users, at least one, of a server that has none yet.
    pub fn new(accounts: &[Account]) -> Self {
        let add = |name: &str| {
            let request = pb::AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
            auth(|all| all.auth_user_add = Some(request.into()))
        };
        let mut requests = VecDeque::from([add(ROOT), gives_role(ROOT, ROOT)]);
        requests.extend(accounts.iter().map(|account| add(account.user())));
        requests.push_back(auth(|all| all.auth_enable = Some(pb::AuthEnableRequest {})));
        let managed =
            |account: &Account| Managed { account: account.clone(), stage: Stage::Closed, is_open_ended: false };
        Self { accounts: accounts.iter().map(managed).collect(), last: 0, requests }
    }

    /// The next request: the one before once more, if its outcome was not an answer.
    pub fn next(&mut self, dice: &mut dyn Dice) -> Request {
        if self.requests.is_empty() {
            self.decide(dice);
        }
        self.requests.front().expect("a decision asks for something").clone()
    }

    /// What came of it.
    pub fn note(&mut self, outcome: &Outcome) {
        let is_answer = match outcome {
            Outcome::Done(_) => true,
            Outcome::Refused(why) => NOT_NEEDED.iter().any(|text| why.contains(text)),
            Outcome::Unknown(_) => {
                self.accounts[self.last].is_open_ended = true;
                false
            }
        };
        if is_answer {
            self.requests.pop_front();
        }
    }

    /// Whether users are still to be turned on.
    pub fn is_setting_up(&self) -> bool {
        self.requests.iter().any(|request| matches!(request, Request::Auth(request) if request.auth_enable.is_some()))
    }

    /// Whether the next request begins another change, and not the rest of one.
    pub fn is_between(&self) -> bool {
        self.requests.is_empty()
    }

    fn decide(&mut self, dice: &mut dyn Dice) {
        self.last = dice.pick(self.accounts.len() as u64) as usize;
        let Managed { account, stage, is_open_ended } = &mut self.accounts[self.last];
        let user = account.user();
        if one_in(dice, 8) {
            // The same one once more: whoever is logged in must log in again.
            let request =
                pb::AuthUserChangePasswordRequest { name: user.into(), password: user.into(), ..Default::default() };
            return self.requests.push_back(auth(|all| all.auth_user_change_password = Some(request.into())));
        }
        let role = account.role(account.role.get());
        *stage = match std::mem::replace(stage, Stage::Closed) {
            Stage::Open => {
                let (request, next) = takes(user, role, dice);
                self.requests.push_back(request);
                next
            }
            Stage::Lost(back) if !*is_open_ended && one_in(dice, 2) => {
                self.requests.push_back(back);
                Stage::Open
            }
            Stage::Lost(_) | Stage::Closed => {
                *is_open_ended = false;
                account.role.set(account.role.get() + 1);
                let role = account.role(account.role.get());
                let request = pb::AuthRoleAddRequest { name: role.clone() };
                self.requests.push_back(auth(|all| all.auth_role_add = Some(request.into())));
                self.requests.extend([gives_permission(&role), gives_role(user, &role)]);
                Stage::Open
            }
        };
    }
}

/// One of the ways to close a role's keys to its user, and how things are then.
fn takes(user: &str, role: String, dice: &mut dyn Dice) -> (Request, Stage) {
    match dice.pick(3) {
        0 => {
            let back = gives_role(user, &role);
            let request = pb::AuthUserRevokeRoleRequest { name: user.into(), role };
            (auth(|all| all.auth_user_revoke_role = Some(request.into())), Stage::Lost(back))
        }
        1 => {
            let back = gives_permission(&role);
            let Permission { key, range_end, .. } = opens(&role);
            let request = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
            (auth(|all| all.auth_role_revoke_permission = Some(request.into())), Stage::Lost(back))
        }
        _ => {
            let request = pb::AuthRoleDeleteRequest { role };
            (auth(|all| all.auth_role_delete = Some(request.into())), Stage::Closed)
        }
    }
}

/// A change of users and roles.
fn auth(set: impl FnOnce(&mut pb::InternalRaftRequest)) -> Request {
    let mut request = Box::<pb::InternalRaftRequest>::default();
    set(&mut request);
    Request::Auth(request)
}

fn gives_role(user: &str, role: &str) -> Request {
    let request = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
    auth(|all| all.auth_user_grant_role = Some(request.into()))
}

fn gives_permission(role: &str) -> Request {
    let request = pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(opens(role)) };
    auth(|all| all.auth_role_grant_permission = Some(request.into()))
}

/// The permission that opens a role's keys.
fn opens(role: &str) -> Permission {
    let key = keys::guarded_by(role);
    let range_end = prefix_end(&key);
    Permission { perm_type: permission::Type::Readwrite as i32, key: key.into(), range_end }
}

/// The call that a change of users and roles is, and its message.
///
/// # Panics
/// If it is another request of the raft log.
pub fn call_of(request: &pb::InternalRaftRequest) -> (MethodId, Bytes) {
    macro_rules! first {
        ($($field:ident $method:ident,)*) => {
            $(if let Some(message) = &request.$field {
                return (MethodId::$method, message.encode_to_vec().into());
            })*
        };
    }
    first! {
        auth_enable AuthEnable,
        auth_user_add UserAdd,
        auth_user_change_password UserChangePassword,
        auth_user_grant_role UserGrantRole,
        auth_user_revoke_role UserRevokeRole,
        auth_role_add RoleAdd,
        auth_role_delete RoleDelete,
        auth_role_grant_permission RoleGrantPermission,
        auth_role_revoke_permission RoleRevokePermission,
    }
    unreachable!("no client asks for {request:?}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Response;
    use crate::testing::Rng;

    fn done() -> Outcome {
        Outcome::Done(Response::Auth(pb::AuthEnableResponse::default()))
    }

    /// The user's role and whether it has its permission, after so many changes that were all answered.
    #[test]
    fn rights_come_and_go_in_every_way() {
        let mut dice = Rng::new(1);
        let account = Account::new("user");
        let mut administration = Administration::new(&[account]);
        let mut seen = [0; 6];
        for _ in 0..1_000 {
            let Request::Auth(request) = administration.next(&mut dice) else { panic!("a change of users and roles") };
            let kinds = [
                request.auth_enable.is_some(),
                request.auth_user_change_password.is_some(),
                request.auth_user_revoke_role.is_some(),
                request.auth_role_revoke_permission.is_some(),
                request.auth_role_delete.is_some(),
                request.auth_role_add.is_some(),
            ];
            kinds.iter().zip(&mut seen).for_each(|(is, count)| *count += u32::from(*is));
            administration.note(&done());
        }
        assert_eq!(seen[0], 1, "users are turned on once");
        assert!(seen[1..].iter().all(|count| *count > 10), "{seen:?}");
    }

    #[test]
    fn a_request_without_an_answer_is_made_again() {
        let mut dice = Rng::new(1);
        let mut administration = Administration::new(&[Account::new("user")]);
        let first = administration.next(&mut dice);
        administration.note(&Outcome::Unknown(String::new()));
        administration.note(&Outcome::Refused("etcdserver: invalid auth token".to_owned()));
        assert_eq!(administration.next(&mut dice), first);
        administration.note(&Outcome::Refused("etcdserver: user name already exists".to_owned()));
        assert_ne!(administration.next(&mut dice), first);
    }
}

//! Who may do what, while rights are given and taken away.
//!
//! A guarded key ([`crate::keys::GUARDED`]) is open to its one user while that has the role, and the role its
//! permission. A change that was answered holds from its answer on, and until a change to the contrary begins. So a call
//! that lies wholly in such a time has one answer: it is done, or refused.
//!
//! That is claimed on every member for what goes through the log and for linearizable reads. A serializable read and the
//! creation of a watcher are judged by what their member has applied: the claim holds on the one that answered the
//! change. A change of unknown outcome may take place at any later time: nothing is claimed to the contrary from then on.

use std::collections::BTreeMap;

use cetera_proto::etcdserverpb as pb;
use cetera_proto::etcdserverpb::request_op::Request as Op;

use crate::Report;
use crate::call::is_serializable;
use crate::history::{Call, History, News, Outcome, Request};
use crate::keys::guard_of;
use crate::text;

/// The checker's name in violations.
const NAME: &str = "rights";
/// In the answer to who has no right.
const DENIED: &str = "permission denied";

/// Judges every call and watcher that asks for guarded keys.
pub(crate) fn check(history: &History, report: &mut Report) {
    let enabled = history.calls.iter().filter(|call| is_answered(call) && enables(&call.request));
    // Before, everybody may do everything.
    let Some(enabled_us) = enabled.map(|call| call.end_us).min() else { return };
    let roles = roles(history);
    let mut judge = |key: &[u8], asked: &Asked, text: &dyn Fn() -> String| {
        let Some(role) = guard_of(key).and_then(|role| roles.get(role)) else { return };
        if asked.start_us < enabled_us {
            return;
        }
        let why = match asked.done {
            true => role.closed(asked).map(|change| ("was done after the right to it was taken away", change)),
            false => role.open(asked).map(|change| ("was refused although there is a right to it", change)),
        };
        if let Some((what, change)) = why {
            report.add(NAME, format!("it {what}\n  {}\n  {}", text::call(history, change), text()));
        }
    };
    for (at, call) in history.calls.iter().enumerate() {
        let Some(key) = key(&call.request) else { continue };
        let done = match &call.outcome {
            Outcome::Done(_) => true,
            Outcome::Refused(why) if why.contains(DENIED) => false,
            Outcome::Refused(_) | Outcome::Unknown(_) => continue,
        };
        let member = is_serializable(&call.request).then_some(call.member);
        let asked = Asked { start_us: call.start_us, end_us: call.end_us, member, done };
        judge(key, &asked, &|| text::call(history, at));
    }
    for (at, watcher) in history.watchers.iter().enumerate() {
        let Some(first) = watcher.told.first() else { continue };
        let done = match &first.news {
            News::Canceled { reason, .. } if reason.contains(DENIED) => false,
            News::Canceled { .. } => continue,
            _ => true,
        };
        let asked = Asked { start_us: watcher.start_us, end_us: first.at_us, member: Some(watcher.member), done };
        judge(&watcher.request.key, &asked, &|| text::watcher(history, at));
    }
}

/// A call or the creation of a watcher.
struct Asked {
    start_us: u64,
    end_us: u64,
    /// The member whose own state decided; none: that of all.
    member: Option<u32>,
    /// Or refused for lack of a right.
    done: bool,
}

/// A change of a right.
struct Change {
    /// Its place in the history.
    call: usize,
    member: u32,
    start_us: u64,
    /// None: its outcome is unknown.
    end_us: Option<u64>,
}

/// Gains and losses of one thing.
#[derive(Default)]
struct Right {
    given: Vec<Change>,
    taken: Vec<Change>,
}

/// What a role needs to open its keys.
#[derive(Default)]
struct Role {
    /// The user has it.
    user: Right,
    /// It has the permission.
    permission: Right,
}

impl Role {
    /// The change that certainly closed its keys all the time.
    fn closed(&self, asked: &Asked) -> Option<usize> {
        let holds = |right: &Right| holds(&right.taken, &right.given, asked);
        holds(&self.user).or_else(|| holds(&self.permission))
    }

    /// The change by which its keys were certainly open all the time.
    fn open(&self, asked: &Asked) -> Option<usize> {
        let holds = |right: &Right| holds(&right.given, &right.taken, asked);
        holds(&self.permission).and(holds(&self.user))
    }
}

/// The change that was answered before the call began, and after which nothing to the contrary can have come before its
/// end.
fn holds(changes: &[Change], contrary: &[Change], asked: &Asked) -> Option<usize> {
    let lasts = |change: &Change| {
        let before = |other: &Change| other.end_us.is_some_and(|end_us| end_us <= change.start_us);
        contrary.iter().all(|other| before(other) || other.start_us >= asked.end_us)
    };
    let known = |change: &Change| change.end_us.is_some_and(|end_us| end_us <= asked.start_us);
    let decides = |change: &Change| asked.member.is_none_or(|member| member == change.member);
    changes.iter().find(|change| known(change) && decides(change) && lasts(change)).map(|change| change.call)
}

/// All changes, by role.
fn roles(history: &History) -> BTreeMap<&str, Role> {
    let mut roles: BTreeMap<&str, Role> = BTreeMap::new();
    for (at, call) in history.calls.iter().enumerate() {
        let Request::Auth(request) = &call.request else { continue };
        let change = || {
            let end_us = is_answered(call).then_some(call.end_us);
            Change { call: at, member: call.member, start_us: call.start_us, end_us }
        };
        if matches!(call.outcome, Outcome::Refused(_)) {
            continue;
        }
        if let Some(request) = &request.auth_user_grant_role {
            roles.entry(&request.role).or_default().user.given.push(change());
        }
        if let Some(request) = &request.auth_user_revoke_role {
            roles.entry(&request.role).or_default().user.taken.push(change());
        }
        if let Some(request) = &request.auth_role_grant_permission {
            roles.entry(&request.name).or_default().permission.given.push(change());
        }
        if let Some(request) = &request.auth_role_revoke_permission {
            roles.entry(&request.role).or_default().permission.taken.push(change());
        }
        if let Some(request) = &request.auth_role_delete {
            let role = roles.entry(&request.role).or_default();
            role.user.taken.push(change());
            role.permission.taken.push(change());
        }
    }
    roles
}

fn is_answered(call: &Call) -> bool {
    matches!(call.outcome, Outcome::Done(_))
}

fn enables(request: &Request) -> bool {
    matches!(request, Request::Auth(request) if request.auth_enable.is_some())
}

/// A key that a request asks for. Workloads ask for the guarded keys of one role at a time, and for no others with them.
fn key(request: &Request) -> Option<&[u8]> {
    match request {
        Request::Range(range) => Some(&range.key),
        Request::Put(put) => Some(&put.key),
        Request::DeleteRange(delete) => Some(&delete.key),
        Request::Txn(pb::TxnRequest { success, .. }) => match &success.first()?.request {
            Some(Op::RequestPut(put)) => Some(&put.key),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Response, Told, Watcher};
    use crate::keys::guarded_by;

    const ROLE: &str = "r";

    fn call(times: (u64, u64), member: u32, request: Request, outcome: Outcome) -> Call {
        Call { client: 1, member, start_us: times.0, end_us: times.1, request, outcome }
    }

    fn done() -> Outcome {
        Outcome::Done(Response::Auth(pb::AuthEnableResponse::default()))
    }

    fn denied() -> Outcome {
        Outcome::Refused("etcdserver: permission denied".to_owned())
    }

    fn auth(set: impl FnOnce(&mut pb::InternalRaftRequest)) -> Request {
        let mut request = Box::<pb::InternalRaftRequest>::default();
        set(&mut request);
        Request::Auth(request)
    }

    fn gets_role() -> Request {
        let request = pb::AuthUserGrantRoleRequest { user: "u".into(), role: ROLE.into() };
        auth(|all| all.auth_user_grant_role = Some(request.into()))
    }

    fn loses_role() -> Request {
        let request = pb::AuthUserRevokeRoleRequest { name: "u".into(), role: ROLE.into() };
        auth(|all| all.auth_user_revoke_role = Some(request.into()))
    }

    fn read(serializable: bool) -> Request {
        Request::Range(pb::RangeRequest { key: guarded_by(ROLE).into(), serializable, ..Default::default() })
    }

    /// Users are on, and the role has its permission; then these calls.
    fn judged(calls: impl IntoIterator<Item = Call>, watchers: Vec<Watcher>) -> usize {
        let permission = pb::AuthRoleGrantPermissionRequest { name: ROLE.into(), perm: None };
        let mut history = History { watchers, ..History::default() };
        let enable = auth(|all| all.auth_enable = Some(pb::AuthEnableRequest {}));
        history.calls.push(call((0, 1), 0, enable, done()));
        let grant = auth(|all| all.auth_role_grant_permission = Some(permission.into()));
        history.calls.push(call((2, 3), 0, grant, done()));
        history.calls.extend(calls);
        let mut report = Report::default();
        check(&history, &mut report);
        report.violations.len()
    }

    #[test]
    fn a_right_that_was_taken_away_is_gone_everywhere() {
        let revoked = |outcome| [call((10, 11), 0, gets_role(), done()), call((20, 30), 0, loses_role(), outcome)];
        let after = |member, serializable| call((30, 31), member, read(serializable), done());
        assert_eq!(judged(revoked(done()).into_iter().chain([after(1, false)]), Vec::new()), 1);
        assert_eq!(judged(revoked(done()).into_iter().chain([after(0, true)]), Vec::new()), 1);
        assert_eq!(judged(revoked(done()).into_iter().chain([after(1, true)]), Vec::new()), 0, "it may be behind");
        let during = call((29, 31), 1, read(false), done());
        assert_eq!(judged(revoked(done()).into_iter().chain([during]), Vec::new()), 0);
        let unknown = Outcome::Unknown(String::new());
        assert_eq!(judged(revoked(unknown).into_iter().chain([after(1, false)]), Vec::new()), 0);
        assert_eq!(judged(revoked(denied()).into_iter().chain([after(1, false)]), Vec::new()), 0);
    }

    #[test]
    fn a_right_that_was_given_holds_until_it_is_taken_away() {
        let given = |outcome| call((10, 20), 0, gets_role(), outcome);
        let refused = || call((20, 25), 1, read(false), denied());
        assert_eq!(judged([given(done()), refused()], Vec::new()), 1);
        assert_eq!(judged([given(Outcome::Unknown(String::new())), refused()], Vec::new()), 0);
        let taken = |start_us| call((start_us, 40), 0, loses_role(), done());
        assert_eq!(judged([given(done()), refused(), taken(24)], Vec::new()), 0);
        assert_eq!(judged([given(done()), refused(), taken(25)], Vec::new()), 1);
    }

    #[test]
    fn what_may_still_happen_claims_nothing() {
        let late = call((10, 20), 0, gets_role(), Outcome::Unknown(String::new()));
        let taken = call((30, 40), 0, loses_role(), done());
        assert_eq!(judged([late, taken, call((50, 60), 0, read(false), done())], Vec::new()), 0);
    }

    #[test]
    fn watchers_are_judged_where_they_are_made() {
        let watcher = |member| {
            let request = pb::WatchCreateRequest { key: guarded_by(ROLE).into(), ..Default::default() };
            let told = vec![Told { at_us: 60, revision: 1, news: News::Created }];
            Watcher { member, request, start_us: 50, told, ..Watcher::default() }
        };
        let taken = || [call((30, 40), 2, loses_role(), done())];
        assert_eq!(judged(taken(), vec![watcher(2)]), 1);
        assert_eq!(judged(taken(), vec![watcher(1)]), 0);
    }
}

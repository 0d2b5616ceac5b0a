//! Who calls, and a server with all of them on it.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cetera_proto::authpb::{Permission, UserAddOptions, permission::Type};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::v3electionpb::{CampaignRequest, CampaignResponse};
use cetera_testbed::calls::Status;
use prost::Message;

use crate::permissions::answer::Answer;
use crate::permissions::side::{Credentials, Side, Way};
use crate::permissions::table::{Before, Ids, Row};

/// Who makes a call.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Caller {
    /// Shows neither a token nor a certificate.
    Nobody,
    /// Shows a token that nobody was given.
    BadToken,
    /// A user who has the right to other keys than those in question.
    Without,
    /// A user who has the right to some keys.
    With,
    /// Who may do everything.
    Root,
    /// A user with the same rights, who shows a certificate and no token.
    Certificate,
    /// A user whose token was given out before something changed.
    Guest,
}

/// The callers of a row that names none.
pub(crate) const ALL: &[Caller] =
    &[Caller::Nobody, Caller::BadToken, Caller::Without, Caller::With, Caller::Root, Caller::Certificate];

/// Those who have tokens, but for the guest.
pub(crate) const USERS: [Caller; 3] = [Caller::Without, Caller::With, Caller::Root];

impl Caller {
    /// The user's name; its password is the same.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Caller::Nobody | Caller::BadToken => "",
            Caller::Without => "bob",
            Caller::With => "ann",
            Caller::Root => "root",
            Caller::Certificate => "usual",
            Caller::Guest => "guest",
        }
    }
}

/// What roles may do: name, kind, key and end of the range. `ann` and `usual` have all of them but the last, `bob` that.
const ROLES: [(&str, Type, &str, &str); 7] = [
    ("own", Type::Readwrite, "a/", "a0"),
    ("own", Type::Read, "r/", "r0"),
    ("own", Type::Write, "w/", "w0"),
    ("own", Type::Read, "k", ""),
    ("own", Type::Readwrite, "m/1", "m/5"),
    ("more", Type::Readwrite, "m/5", "m/9"),
    ("other", Type::Readwrite, "b/", "b0"),
];

/// A server, and who is logged in there.
pub(crate) struct Player {
    side: Side,
    tokens: BTreeMap<Caller, String>,
    ids: Ids,
    /// Members that were added.
    added: u64,
    /// Tokens are signed, and those of users who call are older than the last change of users.
    signed: bool,
}

impl Player {
    /// Starts a server with users and roles, turned on.
    pub(crate) async fn start(program: &Path, dir: &Path, flags: &[String], signed: bool) -> Player {
        let side = Side::start(program, dir, flags).await;
        let ids = Ids { own: 0, learner: 0, elected: 0 };
        let mut player = Player { side, tokens: BTreeMap::new(), ids, added: 0, signed };
        player.users().await.expect("users and roles");
        player.turn_on().await;
        player
    }

    async fn users(&mut self) -> Result<(), Status> {
        let side = &self.side;
        for caller in [Caller::Without, Caller::With, Caller::Root, Caller::Certificate] {
            let (name, no_password) = (caller.name().to_owned(), caller == Caller::Certificate);
            let options = Some(UserAddOptions { no_password });
            let password = if no_password { String::new() } else { name.clone() };
            let add = pb::AuthUserAddRequest { name, password, options, ..Default::default() };
            let _: pb::AuthUserAddResponse = side.ask(None, "/etcdserverpb.Auth/UserAdd", &add).await?;
        }
        for name in ["own", "more", "other", "root"] {
            let add = pb::AuthRoleAddRequest { name: name.into() };
            let _: pb::AuthRoleAddResponse = side.ask(None, "/etcdserverpb.Auth/RoleAdd", &add).await?;
        }
        for (role, kind, key, range_end) in ROLES {
            let perm = Permission { perm_type: kind as i32, key: key.into(), range_end: range_end.into() };
            let grant = pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(perm) };
            let path = "/etcdserverpb.Auth/RoleGrantPermission";
            let _: pb::AuthRoleGrantPermissionResponse = side.ask(None, path, &grant).await?;
        }
        let granted = [("bob", "other"), ("ann", "own"), ("ann", "more"), ("usual", "own"), ("usual", "more")];
        for (user, role) in granted.into_iter().chain([("root", "root")]) {
            let grant = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
            let _: pb::AuthUserGrantRoleResponse = side.ask(None, "/etcdserverpb.Auth/UserGrantRole", &grant).await?;
        }
        let status: pb::StatusResponse =
            side.ask(None, "/etcdserverpb.Maintenance/Status", &pb::StatusRequest {}).await?;
        self.ids.own = status.leader;
        Ok(())
    }

    /// Turns users on, if they are off, and has everybody logged in.
    async fn turn_on(&mut self) {
        let enable = pb::AuthEnableRequest {};
        let on: Result<pb::AuthEnableResponse, _> = self.side.ask(None, "/etcdserverpb.Auth/AuthEnable", &enable).await;
        // They were on: nobody may ask for it.
        assert!(on.is_ok() || on.as_ref().is_err_and(|status| status.message.contains("user name is empty")), "{on:?}");
        for caller in USERS {
            self.log_in(caller).await;
        }
    }

    async fn log_in(&mut self, caller: Caller) {
        let name = caller.name().to_owned();
        let request = pb::AuthenticateRequest { password: name.clone(), name };
        let answer = self.side.ask(None, "/etcdserverpb.Auth/Authenticate", &request).await;
        let pb::AuthenticateResponse { token, .. } = answer.expect("the right password");
        self.tokens.insert(caller, token);
    }

    /// A call of root's, for the sake of a later one.
    async fn ask<M: Message + Default>(&mut self, path: &str, request: &impl Message) -> Result<M, Status> {
        if self.signed {
            self.log_in(Caller::Root).await;
        }
        self.side.ask(self.tokens.get(&Caller::Root).map(String::as_str), path, request).await
    }

    /// Brings about what a row wants to find, and tells how that went.
    pub(crate) async fn prepare(&mut self, before: &Before) -> String {
        match before {
            Before::Call(path, request) => {
                if self.signed {
                    self.log_in(Caller::Root).await;
                }
                format!("{:?}", self.answer_to(Caller::Root, Way::Grpc, path, &request.to(self.ids)).await)
            }
            Before::Learner(wanted) => {
                self.have_learner(*wanted).await;
                String::new()
            }
            Before::Elected(name, lease) => {
                let campaign = CampaignRequest { name: (*name).into(), lease: *lease, value: "root".into() };
                let won: Result<CampaignResponse, _> = self.ask("/v3electionpb.Election/Campaign", &campaign).await;
                self.ids.elected = won.expect("nobody else is in line").leader.expect("its key").rev;
                String::new()
            }
            Before::LoggedIn => {
                self.log_in(Caller::Guest).await;
                String::new()
            }
            Before::UsersOn => {
                self.turn_on().await;
                String::new()
            }
        }
    }

    async fn have_learner(&mut self, wanted: bool) {
        let list = pb::MemberListRequest { linearizable: true };
        let list = self.ask("/etcdserverpb.Cluster/MemberList", &list).await;
        let pb::MemberListResponse { members, .. } = list.expect("members");
        let there = members.iter().find(|member| member.is_learner).map(|member| member.id);
        match (there, wanted) {
            (Some(id), true) => self.ids.learner = id,
            (None, true) => {
                self.added += 1;
                let peer_urls = vec![format!("http://127.0.1.{}:1", self.added)];
                let add = pb::MemberAddRequest { peer_urls, is_learner: true };
                let added = self.ask("/etcdserverpb.Cluster/MemberAdd", &add).await;
                let pb::MemberAddResponse { member, .. } = added.expect("a learner");
                self.ids.learner = member.expect("the learner").id;
            }
            (Some(id), false) => {
                let remove = pb::MemberRemoveRequest { id };
                let removed = self.ask("/etcdserverpb.Cluster/MemberRemove", &remove).await;
                let pb::MemberRemoveResponse { .. } = removed.expect("it is gone");
                // A member's ID depends on its URL and the current second, and a removed ID cannot be added again.
                let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970");
                tokio::time::sleep(Duration::from_secs(now.as_secs() + 1) - now).await;
            }
            (None, false) => {}
        }
    }

    /// Makes the call of a row.
    pub(crate) async fn answer(&mut self, caller: Caller, way: Way, row: &Row) -> Answer {
        if self.signed && USERS.contains(&caller) {
            self.log_in(caller).await;
            let token = self.tokens.remove(&caller);
            self.grow_older().await;
            self.tokens.extend(token.map(|token| (caller, token)));
        }
        self.answer_to(caller, way, row.path, &row.request.to(self.ids)).await
    }

    async fn answer_to(&self, caller: Caller, way: Way, path: &str, message: &[u8]) -> Answer {
        let token = match caller {
            Caller::BadToken => Some("abcdefghijklmnop.1".to_owned()),
            _ => self.tokens.get(&caller).cloned(),
        };
        let who = Credentials { token, certificate: caller == Caller::Certificate };
        self.side.call(&who, way, path, message).await
    }

    /// Changes users and roles, and leaves them as they were.
    async fn grow_older(&mut self) {
        let name = "passing".to_owned();
        let added = self.ask("/etcdserverpb.Auth/RoleAdd", &pb::AuthRoleAddRequest { name: name.clone() }).await;
        let pb::AuthRoleAddResponse { .. } = added.expect("a role");
        let deleted = self.ask("/etcdserverpb.Auth/RoleDelete", &pb::AuthRoleDeleteRequest { role: name }).await;
        let pb::AuthRoleDeleteResponse { .. } = deleted.expect("no role");
    }
}

//! The calls that are made: every one that a member answers, with requests that ask for one right or several.

mod cluster;
mod keys;
mod leases;
mod locks;
mod logins;
mod users;

use std::collections::BTreeSet;

use cetera_proto::services::ServiceId;
use prost::Message;

use crate::permissions::cast::{ALL, Caller};

/// The services that etcd does not have, and that the table therefore omits.
pub(crate) const OURS: [ServiceId; 3] = [ServiceId::Browse, ServiceId::Migration, ServiceId::Traffic];

/// Ids that are known when the servers run.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Ids {
    /// The member's own.
    pub(crate) own: u64,
    /// That of a learner that never starts.
    pub(crate) learner: u64,
    /// The revision that made the key of the last election's leader.
    pub(crate) elected: i64,
}

/// A request.
pub(crate) enum Request {
    Fixed(Vec<u8>),
    /// One that names a member.
    Of(fn(Ids) -> Vec<u8>),
}

impl Request {
    pub(crate) fn to(&self, ids: Ids) -> Vec<u8> {
        match self {
            Request::Fixed(message) => message.clone(),
            Request::Of(make) => make(ids),
        }
    }
}

/// What is brought about before a call.
pub(crate) enum Before {
    /// A call of root's. It may be refused: what it makes may be there, what it takes away may be gone.
    Call(&'static str, Request),
    /// There is a learner, or there is none.
    Learner(bool),
    /// Root leads in an election, with this lease.
    Elected(&'static str, i64),
    /// The guest has a new token.
    LoggedIn,
    /// Users are on, and have new tokens.
    UsersOn,
}

/// A call, made by every caller and in every way.
pub(crate) struct Row {
    /// A path of the gateway, or of gRPC for calls that it does not have.
    pub(crate) path: &'static str,
    /// What the request asks for.
    pub(crate) what: String,
    pub(crate) request: Request,
    pub(crate) before: Vec<Before>,
    pub(crate) callers: &'static [Caller],
}

fn row(path: &'static str, what: impl Into<String>, request: &impl Message) -> Row {
    let request = Request::Fixed(request.encode_to_vec());
    Row { path, what: what.into(), request, before: Vec::new(), callers: ALL }
}

fn row_of(path: &'static str, what: &str, request: fn(Ids) -> Vec<u8>) -> Row {
    Row { path, what: what.to_owned(), request: Request::Of(request), before: Vec::new(), callers: ALL }
}

fn call(path: &'static str, request: &impl Message) -> Before {
    Before::Call(path, Request::Fixed(request.encode_to_vec()))
}

impl Row {
    fn before(self, before: impl IntoIterator<Item = Before>) -> Row {
        Row { before: before.into_iter().collect(), ..self }
    }

    fn by(self, callers: &'static [Caller]) -> Row {
        Row { callers, ..self }
    }
}

/// All calls, in an order in which each can be made.
pub(crate) fn rows() -> Vec<Row> {
    [keys::rows(), leases::rows(), locks::rows(), users::rows(), logins::rows(), cluster::rows()]
        .into_iter()
        .flatten()
        .collect()
}

/// The rows that [`sample`] adds to the first of each path, by the end of the path and the description. Some also set
/// up state that later rows need.
const SAMPLED: [(&str, &str); 11] = [
    ("kv/range", "more than one's own keys"),
    ("kv/range", "reads after its role was taken away"),
    ("kv/put", "a key that may only be read"),
    ("kv/txn", "if a key of others"),
    ("kv/txn", "deep inside put a key that may only be read"),
    ("lease/keepalive", "of others' keys too"),
    ("election/leader", "among one's own keys"),
    ("auth/status", "on again"),
    ("member/list", "as the leader knows them"),
    ("member/add", "a second learner"),
    ("member/add", "one without an address"),
];

/// Returns a subset of [`rows`] that covers every RPC. Only the rows in [`SAMPLED`] keep all of their callers.
pub(crate) fn sample() -> Vec<Row> {
    let is_listed = |row: &Row| SAMPLED.iter().any(|(path, what)| row.path.ends_with(path) && row.what == *what);
    let (mut rows, mut paths) = (rows(), BTreeSet::new());
    rows.retain(|row| paths.insert(row.path) || is_listed(row));
    assert_eq!(rows.len(), paths.len() + SAMPLED.len(), "each entry of SAMPLED must add one row");
    for row in rows.iter_mut().filter(|row| !is_listed(row)) {
        row.callers = &[Caller::Nobody, Caller::Without, Caller::Root];
    }
    rows
}

//! The interface between simulated clients and the simulator. Clients see the cluster only through connections.

use cetera_check::generate::rights::ROOT;
use cetera_check::history::{Outcome, Request, WatchMessage};
use cetera_proto::etcdserverpb as pb;

/// A connection from a client to a member. IDs are unique within a run.
#[derive(Copy, Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Conn(pub u64);

pub type CallId = u64;

pub type WatchKey = u64;

/// An input to a client.
#[derive(Clone, Debug)]
pub enum ClientEvent {
    Start,
    /// A timer has fired.
    Timer(u64),
    /// Delivered exactly once per call. A timeout or broken connection yields `Outcome::Unknown`.
    Response(CallId, Outcome),
    /// A watcher received a response.
    Watch(WatchKey, WatchMessage),
    /// The connection broke. Its calls have already ended as `Unknown`, and its watchers are gone.
    Broken(Conn),
    /// The faults have stopped. The client should make only the calls that it needs to become idle, such as resuming a
    /// watcher or releasing a lock.
    WindDown,
}

pub trait Client {
    fn on(&mut self, event: ClientEvent, io: &mut dyn Io);
    /// Whether the client has finished its work after `WindDown`.
    fn is_idle(&self) -> bool;
    /// The client's name in the trace.
    fn name(&self) -> &str;
    /// The user name and password, in runs with auth.
    fn user(&self) -> &str {
        ROOT
    }
}

/// The actions available to a client. The simulator records every call and watcher in the history.
pub trait Io {
    /// Microseconds since the start of the run. All clients share this clock.
    fn now_us(&self) -> u64;
    /// The number of machines that a client can connect to.
    fn members(&self) -> u32;
    /// Picks a machine to connect to, which only rarely has no member.
    fn pick_member(&mut self) -> u32 {
        let members = u64::from(self.members());
        self.pick(members) as u32
    }
    /// Always succeeds. If the member is unreachable, the connection breaks later.
    fn connect(&mut self, member: u32) -> Conn;
    /// Closes a connection. Its calls end as `Unknown`, and its watchers end.
    fn close(&mut self, conn: Conn);
    fn call(&mut self, conn: Conn, id: CallId, request: Request, timeout_us: u64);
    /// Creates a watcher on the connection's stream. `resumes` names the earlier watcher that it continues.
    fn watch(&mut self, conn: Conn, key: WatchKey, request: pb::WatchCreateRequest, resumes: Option<WatchKey>);
    fn cancel(&mut self, key: WatchKey);
    /// Requests progress for all watchers on the connection's stream (W-15).
    fn progress(&mut self, conn: Conn);
    /// Delivers `ClientEvent::Timer(token)` after `after_us`.
    fn timer(&mut self, after_us: u64, token: u64);
    /// Returns a random number in `[0, below)`.
    fn pick(&mut self, below: u64) -> u64;
    /// Returns a number that is unique in the run.
    fn unique(&mut self) -> u64;
}

pub fn put(key: &str, value: bytes::Bytes, lease: i64) -> Request {
    Request::Put(pb::PutRequest { key: key.to_owned().into(), value, lease, ..Default::default() })
}

pub fn grant(id: i64, ttl: i64) -> Request {
    Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl })
}

pub fn keep_alive(id: i64) -> Request {
    Request::LeaseKeepAlive(pb::LeaseKeepAliveRequest { id })
}

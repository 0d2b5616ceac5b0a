//! Defines the interface from the services to the rest of the process. It is a trait so that tests and the simulator
//! can drive the services without threads.

use std::sync::Arc;
use std::time::Duration;

use cetera_mvcc::View;
use cetera_node::event::{Event, Ticket};
use cetera_node::published::Published;
use cetera_proto::ceterapb::{Sample, TopRequest};

use crate::budget::Budget;
use crate::counts::{ClientCalls, Counts};
use crate::log::LogLine;
use crate::logins::Logins;
use crate::revision_times::RevisionTimes;
use crate::settings::ResponseSizes;
use crate::status::Error;
use crate::transport::{JobOutput, Status};
use crate::usage::Usage;

/// A job that builds a response on a background thread. It receives the latest published view when it starts.
pub type Work = Box<dyn FnOnce(&View) -> Result<JobOutput, Status> + Send>;

/// The class of a background job. Classes are scheduled separately so that responses never queue behind a hash of the
/// whole store or behind password hashing.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum WorkKind {
    /// A response that reads a lot of data.
    Response,
    /// A hash of the store, or a request to other members.
    Hash,
    /// CPU-intensive password hashing.
    Password,
}

/// An RPC of the Migration service.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum MigrationCall {
    Status,
    Finalize,
}

/// An RPC of the Traffic service that needs the usage of every member.
#[derive(Copy, Clone, Debug, PartialEq)]
pub enum TrafficCall {
    Top(TopRequest),
    LimitList,
}

/// Gives the services access to the node, clocks and background threads. Metrics and log lines use the same interface;
/// the default implementations discard them.
pub trait NodeAccess {
    fn send(&self, event: Event);
    fn published(&self) -> Arc<Published>;
    /// Subscribes frontend thread `frontend` to change batches, or unsubscribes it. Threads start unsubscribed. A
    /// subscribed thread receives every change that is missing from any published state that it loads after
    /// subscribing.
    fn subscribe_changes(&self, frontend: u16, wanted: bool);
    /// Returns whether free disk space has fallen below the reserve.
    fn disk_low(&self) -> bool;
    fn is_removed(&self) -> bool {
        false
    }
    /// Runs a job in the background. The result arrives as [`Mail::Work`](crate::transport::Mail::Work).
    fn run_job(&self, kind: WorkKind, ticket: Ticket, work: Work);
    /// Forwards a learner promotion to the leader (C-6). The result arrives as
    /// [`Mail::Work`](crate::transport::Mail::Work) with a `MemberPromoteResponse` that has no header. An etcd
    /// leader checks the caller's `token` again.
    fn promote_at_leader(&self, ticket: Ticket, member: u64, token: Option<&str>, timeout: Duration);
    /// Returns the time, on the [`NodeAccess::now_ms`] clock, since which `member` has been connected to this member.
    fn connected_since_ms(&self, member: u64) -> Option<u64>;
    /// Returns the node's monotonic clock in milliseconds.
    fn now_ms(&self) -> u64;
    /// Returns a high-resolution time since an arbitrary origin, for measuring latency.
    fn elapsed(&self) -> Duration {
        Duration::from_millis(self.now_ms())
    }
    fn unix_ms(&self) -> u64;

    /// Returns this member's login state. The default rejects every login.
    fn logins(&self) -> Arc<Logins> {
        Arc::default()
    }
    /// Returns the memory budget that this member's threads share. The default is a new one without a limit.
    fn memory(&self) -> Arc<Budget> {
        Arc::default()
    }
    fn response_sizes(&self) -> ResponseSizes {
        ResponseSizes::default()
    }
    /// Checks that the cluster can raise its feature level. The result arrives as
    /// [`Mail::Work`](crate::transport::Mail::Work), and is an error if a running member lacks the level or no quorum
    /// confirms it.
    fn check_feature_level(&self, ticket: Ticket, _level: u64) {
        self.run_job(WorkKind::Response, ticket, Box::new(|_| Err(Error::NotCapable.into())));
    }
    /// Serves an RPC of the Migration service. The result arrives as [`Mail::Work`](crate::transport::Mail::Work) with
    /// a response that has no header.
    fn serve_migration(&self, ticket: Ticket, _call: MigrationCall) {
        self.run_job(WorkKind::Response, ticket, Box::new(|_| Err(Error::NotCapable.into())));
    }

    /// Returns the usage that this member's threads share. The default is a new one.
    fn usage(&self) -> Arc<Usage> {
        Arc::default()
    }
    /// Like [`NodeAccess::serve_migration`], for the Traffic service. The other members check the caller's `token`.
    fn serve_traffic(&self, ticket: Ticket, _call: TrafficCall, _token: Option<&str>) {
        self.run_job(WorkKind::Response, ticket, Box::new(|_| Err(Error::NotCapable.into())));
    }
    /// Asks the other members for their watches, between [`Usage::begin_survey`] and [`Usage::end_survey`]. An empty
    /// result then arrives as [`Mail::Work`](crate::transport::Mail::Work).
    fn survey_watches(&self, ticket: Ticket) {
        self.run_job(WorkKind::Response, ticket, Box::new(|_| Err(Error::NotCapable.into())));
    }

    /// Returns whether the frontend keeps an audit log, and so needs to know the user of each call.
    fn is_audited(&self) -> bool {
        false
    }
    fn count(&self, _counts: &Counts) {}
    /// Returns the sampling interval in seconds and this member's samples for the last hour, oldest first.
    fn last_hour_samples(&self) -> (i64, Vec<Sample>) {
        (1, Vec::new())
    }
    /// Returns this member's record of when revisions were committed. The default is an empty one.
    fn revision_times(&self) -> Arc<RevisionTimes> {
        Arc::default()
    }
    /// Returns the request counters for clients that report this API version (G-7).
    fn client_calls(&self, _version: &str) -> Arc<ClientCalls> {
        Arc::default()
    }
    /// Records the outcome of a learner promotion that this member handled as leader.
    fn promoted(&self, _result: Result<(), Error>) {}
    fn log(&self, _line: &LogLine) {}
}

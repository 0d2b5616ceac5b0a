//! Implements [`NodeAccess`], the services' only interface to the node and the process.
//!
//! These methods run on a frontend thread and must not wait for the disk or the network. `send` is where a request
//! leaves the services: it queues the event and may step the node on the calling thread (see `node_thread/handle.rs`).
//! Either way, the reply arrives later through the frontend's mailbox, so the services are never reentered. Blocking
//! work runs on other threads and replies the same way.

use std::sync::Arc;
use std::time::Duration;

use cetera_log::{self as log, Field};
use cetera_mvcc::View;
use cetera_net::clock;
use cetera_node::event::{Event, Ticket};
use cetera_node::published::Published;
use cetera_proto::ceterapb::Sample;
use cetera_services::budget::Budget;
use cetera_services::log::{Level, LogLine};
use cetera_services::status::Error;
use cetera_services::usage::Usage;
use cetera_services::{
    ClientCalls, Counts, Logins, MigrationCall, NodeAccess, RevisionTimes, TrafficCall, Work, WorkKind,
};

use super::promote;
use crate::metrics::{METRICS, hour};
use crate::migration;
use crate::node_thread::NodeHandle;
use crate::traffic;
use crate::versions;

impl NodeAccess for NodeHandle {
    fn send(&self, event: Event) {
        self.send_and_step(event);
    }

    fn published(&self) -> Arc<Published> {
        NodeHandle::published(self)
    }

    fn subscribe_changes(&self, frontend: u16, wanted: bool) {
        NodeHandle::subscribe_changes(self, frontend, wanted);
    }

    fn disk_low(&self) -> bool {
        NodeHandle::disk_low(self)
    }

    fn is_removed(&self) -> bool {
        NodeHandle::is_removed(self)
    }

    fn is_audited(&self) -> bool {
        self.audit_log().get().is_some()
    }

    fn run_job(&self, kind: WorkKind, ticket: Ticket, work: Work) {
        NodeHandle::run_job(self, kind, ticket, work);
    }

    fn last_hour_samples(&self) -> (i64, Vec<Sample>) {
        (hour::INTERVAL_MS as i64 / 1_000, hour::samples())
    }

    fn revision_times(&self) -> Arc<RevisionTimes> {
        Arc::clone(NodeHandle::revision_times(self))
    }

    fn logins(&self) -> Arc<Logins> {
        Arc::clone(NodeHandle::logins(self))
    }

    fn memory(&self) -> Arc<Budget> {
        Arc::clone(self.budget())
    }

    fn check_feature_level(&self, ticket: Ticket, level: u64) {
        let node = self.clone();
        let check = move |_: &View| versions::check_support(&node, level).map(|()| (0, Vec::new())).map_err(Into::into);
        self.run_job(WorkKind::Hash, ticket, Box::new(check));
    }

    fn serve_migration(&self, ticket: Ticket, call: MigrationCall) {
        migration::serve(self, ticket, call);
    }

    fn usage(&self) -> Arc<Usage> {
        Arc::clone(NodeHandle::usage(self))
    }

    fn survey_watches(&self, ticket: Ticket) {
        traffic::watches::request(self, ticket);
    }

    fn serve_traffic(&self, ticket: Ticket, call: TrafficCall, token: Option<&str>) {
        traffic::serve(self, ticket, call, token.map(str::to_owned));
    }

    fn promote_at_leader(&self, ticket: Ticket, member: u64, token: Option<&str>, timeout: Duration) {
        let node = self.clone();
        promote::promote_at_leader(self.clone(), timeout, member, token, move |result| {
            node.complete_job(ticket, result)
        });
    }

    fn connected_since_ms(&self, member: u64) -> Option<u64> {
        NodeHandle::connected_since_ms(self, member)
    }

    fn now_ms(&self) -> u64 {
        clock::now_ms()
    }

    fn elapsed(&self) -> Duration {
        NodeHandle::now(self)
    }

    fn unix_ms(&self) -> u64 {
        clock::unix_ms()
    }

    fn count(&self, counts: &Counts) {
        METRICS.served(counts);
    }

    fn client_calls(&self, version: &str) -> Arc<ClientCalls> {
        METRICS.client_calls(version)
    }

    fn promoted(&self, result: Result<(), Error>) {
        METRICS.promoted(result);
    }

    fn log(&self, line: &LogLine) {
        let level = match line.level {
            Level::Info => log::Level::Info,
            Level::Warning => log::Level::Warn,
            Level::Error => log::Level::Error,
        };
        let fields: Vec<(&str, &dyn Field)> = line.fields.iter().map(|(name, value)| (*name, value as _)).collect();
        log::write(level, line.at.file(), line.at.line(), line.message, &fields);
    }
}

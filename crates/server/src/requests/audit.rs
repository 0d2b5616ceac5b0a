//! Writes the audit log (`--audit-log`): one JSON line per mutation, login and auth failure, and optionally per read.
//!
//! Frontend threads queue lines for a writer thread and never wait for it. If a slow or full disk fills the queue,
//! lines are dropped and counted, and a marker in the log records the gap.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_log::{self as log, LogFile, quote, rfc3339};
use cetera_net::clock;
use cetera_proto::services::{Method, MethodId};
use cetera_services::status::{Code, is_too_long};
use cetera_services::summary::{KeyOp, RequestSummary};
use cetera_services::transport::{PeerIdentity, Status};

use super::RequestRecord;
use crate::metrics::METRICS;

/// The writer may hold as many bytes again.
const QUEUE_BYTES_MAX: usize = 8 << 20;
/// The estimated size of a queued line, excluding its keys.
const LINE_BYTES: usize = 512;
const WRITE_BYTES: usize = 64 << 10;
/// Limits how often the writer wakes.
const BATCH_DELAY: Duration = Duration::from_millis(20);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Line {
    at_ms: u64,
    method: &'static Method,
    user: Option<Arc<str>>,
    peer: Option<Arc<PeerIdentity>>,
    summary: RequestSummary,
    revision: i64,
    succeeded: bool,
    /// `None` if the call is still open.
    status: Option<Status>,
}

impl Line {
    pub(super) fn new(
        method: &'static Method,
        record: &RequestRecord,
        summary: RequestSummary,
        status: Option<&Status>,
    ) -> Line {
        Line {
            at_ms: clock::unix_ms(),
            method,
            user: record.user.clone(),
            peer: record.peer.clone(),
            summary,
            revision: record.revision,
            succeeded: record.succeeded,
            status: status.cloned(),
        }
    }

    fn bytes(&self) -> usize {
        let keys = self.summary.keys.iter().map(|keys| keys.key.len() + keys.range_end.len() + size_of::<KeyOp>());
        LINE_BYTES + keys.sum::<usize>() + self.summary.fields.iter().map(|(_, text)| text.len()).sum::<usize>()
    }

    fn render(&self, out: &mut String) {
        out.push_str("{\"time\":");
        quote(&rfc3339(Duration::from_millis(self.at_ms)), out);
        let mut text = |name: &str, value: &str| {
            let _ = write!(out, ",\"{name}\":");
            quote(value, out);
        };
        if let Some(user) = &self.user {
            text("user", user);
        }
        if let Some(peer) = &self.peer {
            if let Some(name) = &peer.common_name {
                text("certificate", name);
            }
            text("peer", &peer.address);
        }
        text("method", self.method.path);
        self.summary.fields.iter().for_each(|(name, value)| text(name, value));
        let is_done = self.status.as_ref().is_none_or(|status| status.code == 0);
        // For a completed transaction, log only the branch that ran.
        let is_logged = |keys: &&KeyOp| !is_done || keys.if_succeeded.is_none_or(|branch| branch == self.succeeded);
        let mut before = ",\"keys\":[{";
        for keys in self.summary.keys.iter().filter(is_logged) {
            out.push_str(before);
            key(keys.verb, &keys.key, out);
            if !keys.range_end.is_empty() {
                out.push(',');
                key("range_end", &keys.range_end, out);
            }
            before = "},{";
        }
        if before == "},{" {
            out.push_str("}]");
        }
        if let Some(status) = &self.status {
            if self.revision != 0 {
                let _ = write!(out, ",\"revision\":{}", self.revision);
            }
            let _ = write!(out, ",\"result\":\"{}\"", Code::from_number(status.code).name());
            if !status.message.is_empty() {
                out.push_str(",\"error\":");
                quote(&status.message, out);
            }
            if is_too_long(status) {
                out.push_str(",\"executed\":true");
            }
        }
        out.push_str("}\n");
    }
}

/// Writes a key as text, or in hex under `<name>_hex` if it is not UTF-8.
fn key(name: &str, key: &Bytes, out: &mut String) {
    match std::str::from_utf8(key) {
        Ok(key) => {
            let _ = write!(out, "\"{name}\":");
            quote(key, out);
        }
        Err(_) => {
            let _ = write!(out, "\"{name}_hex\":\"");
            for byte in key {
                let _ = write!(out, "{byte:02x}");
            }
            out.push('"');
        }
    }
}

pub(crate) struct AuditLog {
    reads: bool,
    queue: Mutex<Queue>,
    filled: Condvar,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Line>,
    bytes: usize,
    /// Lines dropped after `lines`.
    missing: u64,
    /// Tells the writer to flush and exit.
    ended: bool,
    /// Set when the writer has finished.
    drained: bool,
}

impl AuditLog {
    pub(crate) fn new(reads: bool) -> Arc<AuditLog> {
        Arc::new(AuditLog { reads, queue: Mutex::default(), filled: Condvar::new() })
    }

    pub(crate) fn logs_reads(&self) -> bool {
        self.reads
    }

    /// Returns whether to log a completed call. The caller filters out read-only transactions.
    pub(super) fn wants(&self, method: &Method, status: &Status) -> bool {
        self.reads || is_audited(method.id) || is_auth_failure(status)
    }

    pub(super) fn add(&self, line: Line) {
        let mut queue = self.lock();
        // After a drop, keep dropping until the writer takes the queue, so that the gap marker is in the right place.
        if queue.missing > 0 || queue.bytes + line.bytes() > QUEUE_BYTES_MAX {
            queue.missing += 1;
            drop(queue);
            return METRICS.audit_missing(1);
        }
        queue.bytes += line.bytes();
        let was_empty = queue.lines.is_empty();
        queue.lines.push_back(line);
        drop(queue);
        if was_empty {
            self.filled.notify_one();
        }
    }

    /// Starts the writer thread, which runs until [`AuditLog::end`].
    pub(crate) fn start(self: &Arc<Self>, file: LogFile) -> std::io::Result<()> {
        let log = Arc::clone(self);
        let mut writer = Writer { file, text: String::new(), lines: 0, missing: 0, is_torn: false };
        let write = move || {
            while let Some((lines, missing)) = log.take() {
                lines.iter().for_each(|line| writer.add(line));
                writer.write();
                writer.missing += missing;
                writer.write();
            }
            log.lock().drained = true;
            log.filled.notify_all();
        };
        thread::Builder::new().name("audit-log".into()).spawn(write).map(drop)
    }

    /// Waits for lines. Returns them and the number dropped after them, or `None` at shutdown.
    fn take(&self) -> Option<(VecDeque<Line>, u64)> {
        let mut queue = self.lock();
        while queue.lines.is_empty() {
            if queue.ended {
                return None;
            }
            queue = self.filled.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
        if !queue.ended {
            queue = self.filled.wait_timeout(queue, BATCH_DELAY).unwrap_or_else(PoisonError::into_inner).0;
        }
        queue.bytes = 0;
        Some((std::mem::take(&mut queue.lines), std::mem::take(&mut queue.missing)))
    }

    /// Flushes the queue and stops the writer, waiting at most [`SHUTDOWN_TIMEOUT`].
    pub(crate) fn end(&self) {
        let mut queue = self.lock();
        queue.ended = true;
        self.filled.notify_all();
        let until = Instant::now() + SHUTDOWN_TIMEOUT;
        while !queue.drained
            && let left = until.saturating_duration_since(Instant::now())
            && !left.is_zero()
        {
            queue = self.filled.wait_timeout(queue, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        if !queue.drained {
            log::error!("timed out flushing the audit log; its last lines may be missing");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Writer {
    file: LogFile,
    text: String,
    /// Lines in `text`.
    lines: u64,
    /// Dropped lines before `text` that have no marker yet.
    missing: u64,
    /// Whether the last write failed and may have left a partial line.
    is_torn: bool,
}

impl Writer {
    fn add(&mut self, line: &Line) {
        line.render(&mut self.text);
        self.lines += 1;
        if self.text.len() >= WRITE_BYTES {
            self.write();
        }
    }

    /// Writes the buffered lines, preceded by a gap marker if any were dropped.
    fn write(&mut self) {
        if self.missing > 0 {
            let now = rfc3339(Duration::from_millis(clock::unix_ms()));
            let end = if self.is_torn { "\n" } else { "" };
            let gap = format!("{end}{{\"time\":\"{now}\",\"missing\":{}}}\n", self.missing);
            self.text.insert_str(0, &gap);
        }
        if self.text.is_empty() {
            return;
        }
        let written = self.file.write(&self.text);
        let was_torn = std::mem::replace(&mut self.is_torn, written.is_err());
        match written {
            Ok(()) => self.missing = 0,
            Err(error) => {
                if !was_torn {
                    log::error!(
                        "failed to write the audit log; dropping lines and continuing to serve",
                        "error" = log::Shown(error)
                    );
                }
                METRICS.audit_missing(self.lines);
                self.missing += self.lines;
            }
        }
        self.lines = 0;
        self.text.clear();
    }
}

fn is_auth_failure(status: &Status) -> bool {
    const AUTH_FAILURES: [Code; 2] = [Code::PermissionDenied, Code::Unauthenticated];
    AUTH_FAILURES.iter().any(|code| *code as u32 == status.code)
}

/// Returns whether a method changes state, logs a user in or takes a snapshot.
fn is_audited(method: MethodId) -> bool {
    use MethodId as M;
    match method {
        M::Put
        | M::DeleteRange
        | M::Txn
        | M::Compact
        | M::LeaseGrant
        | M::LeaseRevoke
        | M::MemberAdd
        | M::MemberRemove
        | M::MemberUpdate
        | M::MemberPromote
        | M::Alarm
        | M::Defragment
        | M::Snapshot
        | M::MoveLeader
        | M::Downgrade
        | M::MigrationFinalize
        | M::AuthEnable
        | M::AuthDisable
        | M::Authenticate
        | M::UserAdd
        | M::UserDelete
        | M::UserChangePassword
        | M::UserGrantRole
        | M::UserRevokeRole
        | M::RoleAdd
        | M::RoleDelete
        | M::RoleGrantPermission
        | M::RoleRevokePermission
        | M::Lock
        | M::Unlock
        | M::Campaign
        | M::Proclaim
        | M::Resign => true,
        // Renewing a lease does not count as a change.
        M::LeaseKeepAlive | M::LeaseTimeToLive | M::LeaseLeases => false,
        M::Range | M::RangeStream | M::Watch | M::Leader | M::Observe => false,
        M::MemberList | M::Status | M::Hash | M::HashKv | M::AuthStatus | M::MigrationStatus => false,
        M::UserGet | M::UserList | M::RoleGet | M::RoleList => false,
        M::HealthCheck | M::HealthList | M::HealthWatch => false,
        M::Children | M::Folders | M::Changes | M::Search | M::History | M::Numbers => false,
    }
}

#[cfg(test)]
mod tests;

//! Defines the lines of the audit log, and renders them as JSON.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use cetera_formats::{redact, redact_value};
use cetera_log::{quote, rfc3339};
use cetera_net::clock;
use cetera_node::tally::Initiative;
use cetera_proto::services::{Method, MethodId};
use cetera_services::status::{Code, is_too_long, other};
use cetera_services::summary::{KeyOp, RequestSummary, abridged};
use cetera_services::transport::{PeerIdentity, Status};

use crate::requests::RequestRecord;

/// The estimated size of a queued line, excluding its keys.
const LINE_BYTES: usize = 512;

#[derive(Default)]
pub(crate) struct Line {
    at_ms: u64,
    /// The path of the RPC or page.
    method: Cow<'static, str>,
    user: Option<Arc<str>>,
    peer: Option<Arc<PeerIdentity>>,
    summary: RequestSummary,
    revision: i64,
    succeeded: bool,
    /// `None` if the call is still open, or if there is none.
    status: Option<Status>,
    /// Whether the line may record a change.
    pub(super) is_change: bool,
    /// The number of lines that were dropped just before this one.
    pub(super) missing_before: u64,
}

impl Line {
    pub(in crate::requests) fn of_call(
        method: &'static Method,
        record: &RequestRecord,
        summary: RequestSummary,
        status: Option<&Status>,
    ) -> Line {
        // An error may quote the request.
        let shortened =
            |status: &Status| Status { code: status.code, message: redact(abridged(&status.message)).into() };
        Line {
            method: method.path.into(),
            user: record.user.clone(),
            peer: record.peer.clone(),
            revision: record.revision,
            succeeded: record.succeeded,
            status: status.map(shortened),
            is_change: method.is_write() && record.may_run && !(method.id == MethodId::Txn && summary.is_read_only()),
            ..Line::new(summary)
        }
    }

    /// Describes an HTTP request that was denied before it became a call.
    pub(in crate::requests) fn of_page(peer: Option<Arc<PeerIdentity>>, path: &str, reason: &str) -> Line {
        let (method, status) = (abridged(path).to_owned().into(), Some(other(Code::PermissionDenied, reason)));
        Line { method, peer, status, ..Line::new(RequestSummary::default()) }
    }

    /// Describes a change that the member makes without a client, as `method` would.
    pub(crate) fn of_member(cause: &str, method: MethodId, fields: Vec<(&'static str, String)>) -> Line {
        let fields = [("cause", cause.to_owned())].into_iter().chain(fields).collect();
        let line = Line::new(RequestSummary { fields, ..RequestSummary::default() });
        Line { method: method.method().path.into(), is_change: true, ..line }
    }

    pub(crate) fn of_initiative(initiative: &Initiative) -> Line {
        match initiative {
            Initiative::Expire(lease) => {
                Line::of_member("lease-expiry", MethodId::LeaseRevoke, vec![("lease", format!("{lease:x}"))])
            }
            Initiative::Member { method, id, name, peer_urls } => {
                let urls = peer_urls.iter().map(|url| redact_value(url)).collect::<Vec<_>>().join(",");
                let fields = vec![("member", format!("{id:x}")), ("name", name.clone()), ("peer_urls", urls)];
                Line::of_member("auto", *method, fields)
            }
        }
    }

    fn new(summary: RequestSummary) -> Line {
        Line { at_ms: clock::unix_ms(), summary, ..Line::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        let keys = self.summary.keys.iter().map(|keys| keys.key.len() + keys.range_end.len() + size_of::<KeyOp>());
        LINE_BYTES + keys.sum::<usize>() + self.summary.fields.iter().map(|(_, text)| text.len()).sum::<usize>()
    }

    pub(super) fn render(&self, out: &mut String) {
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
        text("method", &self.method);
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
            if keys.lease != 0 {
                let _ = write!(out, ",\"lease\":\"{:x}\"", keys.lease);
            }
            before = "},{";
        }
        if before == "},{" {
            out.push_str("}]");
        }
        if self.summary.is_abridged || self.summary.omitted_keys > 0 {
            out.push_str(",\"abridged\":true");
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
fn key(name: &str, key: &[u8], out: &mut String) {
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

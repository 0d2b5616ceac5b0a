//! Checks compactions and historical reads against each other.
//!
//! The watermark only rises, so no search is needed. Successful compactions and "compacted" errors give a lower bound
//! at any time. A later linearizable read below the bound must fail, as must a compaction at or below it. Conversely, a
//! "compacted" error requires a high enough compaction that started before the error was returned.

use cetera_proto::etcdserverpb as pb;
use cetera_proto::etcdserverpb::request_op::Request as Op;

use crate::Report;
use crate::call::is_serializable;
use crate::history::{Call, History, Outcome, Request, Response, WatchPayload};
use crate::model::ApiError;
use crate::text;

const NAME: &str = "compaction";

pub(crate) fn check(history: &History, report: &mut Report) {
    let known = known(history);
    for (at, call) in history.calls.iter().enumerate() {
        match (&call.request, &call.outcome) {
            (Request::Compact(request), Outcome::Done(response)) => {
                let before = watermark(&known, call.start_us);
                if request.revision <= before.0 {
                    report.add(NAME, contradiction(history, "compacted an already compacted revision", at, before));
                }
                if request.revision > response.revision() {
                    report.add(NAME, format!("compacted a future revision\n  {}", text::call(history, at)));
                }
            }
            (request, Outcome::Done(response)) => {
                let Some(oldest) = oldest_read(request, response) else { continue };
                let before = watermark(&known, call.start_us);
                if oldest < before.0 && !is_serializable(request) {
                    report.add(NAME, contradiction(history, "read a compacted revision", at, before));
                }
                // A member past the compaction has applied it, so this covers serializable reads too.
                let revision = response.revision();
                let passed = known.iter().find(|known| known.watermark > oldest && known.passed_at < revision);
                if let Some(known) = passed {
                    let before = (known.watermark, Some(known.source));
                    report.add(NAME, contradiction(history, "read below its member's watermark", at, before));
                }
            }
            (request, Outcome::Refused(why)) if ApiError::parse(why) == Some(ApiError::Compacted) => {
                let needed = match request {
                    Request::Compact(request) => Some(request.revision),
                    request => oldest_requested(request).map(|oldest| oldest + 1),
                };
                if !needed.is_some_and(|watermark| may_reach(history, watermark, call.end_us, at)) {
                    report.add(NAME, format!("no compaction explains this error\n  {}", text::call(history, at)));
                }
            }
            _ => {}
        }
    }
}

#[derive(Copy, Clone)]
enum Source {
    Call(usize),
    Watcher(usize),
}

/// A lower bound on the watermark from time `since` on.
struct Bound {
    since: u64,
    watermark: i64,
    /// A member beyond this revision has applied the compaction.
    passed_at: i64,
    source: Source,
}

fn known(history: &History) -> Vec<Bound> {
    let mut all = Vec::new();
    for (at, call) in history.calls.iter().enumerate() {
        let Call { end_us, request, outcome, .. } = call;
        let mut add =
            |watermark, passed_at| all.push(Bound { since: *end_us, watermark, passed_at, source: Source::Call(at) });
        match (request, outcome) {
            (Request::Compact(request), Outcome::Done(response)) => add(request.revision, response.revision()),
            (request, Outcome::Refused(why)) if ApiError::parse(why) == Some(ApiError::Compacted) => match request {
                Request::Compact(request) => add(request.revision, i64::MAX),
                // A transaction's error does not identify the read that failed.
                Request::Range(range) => add(range.revision + 1, i64::MAX),
                _ => {}
            },
            _ => {}
        }
    }
    for (at, watcher) in history.watchers.iter().enumerate() {
        for message in &watcher.messages {
            if let WatchPayload::Canceled { compact_revision, ref reason } = message.payload
                && compact_revision > 0
                && reason.is_empty()
            {
                let source = Source::Watcher(at);
                all.push(Bound { since: message.at_us, watermark: compact_revision, passed_at: i64::MAX, source });
            }
        }
    }
    all
}

/// The lower bound on the watermark at `time`, and its source.
fn watermark(known: &[Bound], time: u64) -> (i64, Option<Source>) {
    let before = known.iter().filter(|known| known.since < time);
    before.max_by_key(|known| known.watermark).map_or((i64::MIN, None), |known| (known.watermark, Some(known.source)))
}

fn contradiction(history: &History, what: &str, at: usize, (watermark, source): (i64, Option<Source>)) -> String {
    let source = match source {
        Some(Source::Call(call)) => text::call(history, call),
        Some(Source::Watcher(watcher)) => text::watcher(history, watcher),
        None => String::new(),
    };
    format!("{what}; the watermark was at least {watermark}\n  {}\n  {source}", text::call(history, at))
}

/// Whether a compaction may have raised the watermark to at least `watermark` by the time `by`.
fn may_reach(history: &History, watermark: i64, by: u64, except: usize) -> bool {
    history.calls.iter().enumerate().any(|(at, call)| {
        let reaches = matches!(&call.request, Request::Compact(request) if request.revision >= watermark);
        reaches && call.start_us <= by && at != except && !matches!(call.outcome, Outcome::Refused(_))
    })
}

/// The oldest historical revision that a successful request read.
fn oldest_read(request: &Request, response: &Response) -> Option<i64> {
    fn txn(request: &pb::TxnRequest, reply: &pb::TxnResponse) -> Option<i64> {
        let branch = if reply.succeeded { &request.success } else { &request.failure };
        let oldest =
            branch.iter().zip(&reply.responses).filter_map(|(op, response)| match (&op.request, &response.response) {
                (Some(Op::RequestRange(range)), _) => past(range),
                (Some(Op::RequestTxn(inner)), Some(pb::response_op::Response::ResponseTxn(reply))) => txn(inner, reply),
                _ => None,
            });
        oldest.min()
    }
    match (request, response) {
        (Request::Range(range), _) => past(range),
        (Request::Txn(request), Response::Txn(reply)) => txn(request, reply),
        _ => None,
    }
}

/// The oldest historical revision that any branch of a request may read.
fn oldest_requested(request: &Request) -> Option<i64> {
    fn txn(request: &pb::TxnRequest) -> Option<i64> {
        let ops = request.success.iter().chain(&request.failure);
        let oldest = ops.filter_map(|op| match &op.request {
            Some(Op::RequestRange(range)) => past(range),
            Some(Op::RequestTxn(inner)) => txn(inner),
            _ => None,
        });
        oldest.min()
    }
    match request {
        Request::Range(range) => past(range),
        Request::Txn(request) => txn(request),
        _ => None,
    }
}

fn past(range: &pb::RangeRequest) -> Option<i64> {
    Some(range.revision).filter(|revision| *revision > 0)
}

//! Checks watch responses against the order of all writes.
//!
//! A watcher must receive every event that matches its range and filters exactly once, in order, with all fields
//! correct. A revision arrives in one response or its fragments, and a header is never behind its events. Progress at r
//! means that all events through r were delivered and none follow. A compacted start revision cancels the watcher with
//! the watermark; other cancellations carry none.
//!
//! Without a start revision, a watcher starts after the revision of its create response, or earlier if its events do,
//! since the server may register it before building that response.
//!
//! A watcher that resumes another must not skip an event that the other had yet to receive. With
//! [`Limits::resumable_headers`], every response is checked as if the client had resumed after its header revision.

use cetera_proto::mvccpb::{Event, event::EventType};

use crate::history::{History, Outcome, Request, Response, WatchPayload, Watcher};
use crate::replay::{Order, should_receive};
use crate::{Limits, Report, text};

const NAME: &str = "watch";

pub(crate) fn check(history: &History, order: &Order, limits: &Limits, report: &mut Report) {
    let compactions = Compactions::new(history);
    // The watchers that passed, by index.
    let mut runs: Vec<Option<Run<'_>>> = Vec::new();
    for (index, watcher) in history.watchers.iter().enumerate() {
        let mut run = Run {
            order,
            compactions: &compactions,
            resumable_headers: limits.resumable_headers,
            watcher,
            created: None,
            next: None,
            ended: None,
        };
        let previous = watcher.resumes.and_then(|previous| runs.get(previous)?.as_ref());
        let resumed = previous.map_or(Ok(()), |previous| previous.resume_at(watcher.request.start_revision));
        let result = resumed.and_then(|()| run.watcher());
        if let Err(problem) = &result {
            report.add(NAME, format!("{problem}\n  {}", text::watcher(history, index)));
        }
        runs.push(result.is_ok().then_some(run));
    }
}

/// Compactions that succeeded or may have.
struct Compactions {
    /// (start, end, watermark, header revision). The end is `u64::MAX` if the outcome is unknown.
    all: Vec<(u64, u64, i64, i64)>,
}

impl Compactions {
    fn new(history: &History) -> Self {
        let all = history.calls.iter().filter_map(|call| match (&call.request, &call.outcome) {
            (Request::Compact(request), Outcome::Done(Response::Compact(_))) => {
                let Outcome::Done(response) = &call.outcome else { return None };
                Some((call.start_us, call.end_us, request.revision, response.revision()))
            }
            (Request::Compact(request), Outcome::Unknown(_)) => {
                Some((call.start_us, u64::MAX, request.revision, i64::MAX))
            }
            _ => None,
        });
        Self { all: all.collect() }
    }

    /// Whether history below `revision` may be gone at `time`.
    fn may_have_compacted(&self, revision: i64, time: u64) -> bool {
        self.all.iter().any(|(began, _, watermark, _)| *began <= time && *watermark > revision)
    }

    /// Whether the watermark may have been `watermark` at `time`.
    fn may_be(&self, watermark: i64, time: u64) -> bool {
        self.all.iter().any(|(began, _, at, _)| *began <= time && *at == watermark)
    }

    /// The highest watermark that a member past `revision` must have applied.
    fn applied_watermark(&self, revision: i64) -> i64 {
        let known = self.all.iter().filter(|(_, ended, _, header)| *ended != u64::MAX && *header < revision);
        known.map(|(_, _, watermark, _)| *watermark).max().unwrap_or(0)
    }
}

struct Run<'a> {
    order: &'a Order,
    compactions: &'a Compactions,
    resumable_headers: bool,
    watcher: &'a Watcher,
    /// The revision of the create response.
    created: Option<i64>,
    /// The first revision that is not fully delivered, once known.
    next: Option<i64>,
    /// When it was canceled.
    ended: Option<u64>,
}

impl Run<'_> {
    fn watcher(&mut self) -> Result<(), String> {
        let start = self.watcher.request.start_revision;
        if start > 0 {
            self.next = Some(start);
        }
        // A response may come in several fragments.
        let mut part: Vec<Event> = Vec::new();
        for message in &self.watcher.messages {
            let at = text::time(message.at_us);
            if let Some(ended) = self.ended {
                return Err(format!("received a response at {at}, after it was canceled at {}", text::time(ended)));
            }
            if self.created.is_none()
                && !matches!(message.payload, WatchPayload::Created | WatchPayload::Canceled { .. })
            {
                return Err(format!("received a response at {at}, before it was created"));
            }
            if !part.is_empty() && !matches!(message.payload, WatchPayload::Events { .. }) {
                return Err(format!("a fragmented response was interrupted at {at}"));
            }
            match &message.payload {
                WatchPayload::Created if self.created.is_some() => return Err(format!("created again at {at}")),
                WatchPayload::Created => self.created = Some(message.revision),
                WatchPayload::Events { events, fragment: true } => {
                    part.extend(events.iter().cloned());
                    // The header claims that the revisions up to its own are complete.
                    let complete = part.partition_point(|event| revision_of(event) <= message.revision);
                    if self.resumable_headers && complete > 0 {
                        let events: Vec<Event> = part.drain(..complete).collect();
                        self.events(&events, message.revision, message.at_us)
                            .map_err(|problem| format!("at {at}, in a fragment: {problem}"))?;
                    }
                }
                WatchPayload::Events { events, fragment: false } => {
                    part.extend(events.iter().cloned());
                    let events = std::mem::take(&mut part);
                    self.events(&events, message.revision, message.at_us)
                        .map_err(|problem| format!("at {at}: {problem}"))?;
                }
                WatchPayload::Progress => {
                    self.progress(message.revision).map_err(|problem| format!("at {at}: {problem}"))?;
                }
                // A member whose state diverged reports a compaction, to make the client reload (W-22).
                WatchPayload::Canceled { reason, .. } if reason.ends_with("etcdserver: corrupt cluster") => {
                    self.ended = Some(message.at_us);
                }
                WatchPayload::Canceled { compact_revision, reason } => {
                    self.ended = Some(message.at_us);
                    self.canceled(*compact_revision, message.at_us)
                        .map_err(|problem| format!("at {at}: {problem} (reason: {reason:?})"))?;
                }
            }
            if self.resumable_headers && self.has_position() {
                self.delivered_through(message.revision).map_err(|problem| {
                    format!("at {at}: resuming after header.revision {} loses events: {problem}", message.revision)
                })?;
            }
        }
        if let (Some(through), None) = (self.watcher.expected_through, self.ended) {
            self.complete(through.min(self.order.last))?;
        }
        Ok(())
    }

    /// Returns whether the watcher's first revision is known.
    fn has_position(&self) -> bool {
        self.next.or(self.created).is_some()
    }

    /// Checks that a successor that starts at `start` misses nothing, except what was reported as compacted.
    fn resume_at(&self, start: i64) -> Result<(), String> {
        let is_compacted = matches!(
            self.watcher.messages.last().map(|message| &message.payload),
            Some(WatchPayload::Canceled { compact_revision, .. }) if *compact_revision >= start
        );
        if is_compacted || !self.has_position() {
            return Ok(());
        }
        self.delivered_through(start - 1)
            .map_err(|problem| format!("resumed a watcher at revision {start}, but {problem}"))
    }

    /// The events that the watcher must receive for a revision.
    fn expected(&self, revision: i64) -> impl Iterator<Item = &Event> {
        let request = &self.watcher.request;
        self.order.store.changes(revision).iter().filter(move |change| should_receive(request, change))
    }

    /// The first revision that is not fully delivered. Defaults to the one after the watcher's creation.
    fn next_expected(&self) -> i64 {
        self.next.unwrap_or_else(|| self.created.unwrap_or(0) + 1)
    }

    fn events(&mut self, events: &[Event], header: i64, at_us: u64) -> Result<(), String> {
        let (Some(first), Some(last)) = (events.first().map(revision_of), events.last().map(revision_of)) else {
            return Err("an event response has no events".to_owned());
        };
        if !events.is_sorted_by_key(revision_of) {
            return Err(format!("events out of order: {}", text::events(events)));
        }
        if header < last {
            return Err(format!("header.revision {header} is behind its events: {}", text::events(events)));
        }
        if let Some(next) = self.next
            && first < next
        {
            let why =
                if next == self.watcher.request.start_revision { "the start revision" } else { "the next revision" };
            return Err(format!("received revision {first}, which is before {why} ({next}): {}", text::events(events)));
        }
        if last > self.order.last {
            return Err(format!("received revision {last}, which does not exist: {}", text::events(events)));
        }
        let compacted = self.compactions.applied_watermark(self.created.unwrap_or(0));
        if self.watcher.request.start_revision > 0 && self.watcher.request.start_revision < compacted {
            return Err(format!(
                "received events although its start revision is below the compaction at {compacted}: {}",
                text::events(events)
            ));
        }
        let from = self.next.unwrap_or_else(|| self.next_expected().min(first));
        let mut got = events.iter();
        for revision in from..=last {
            for expected in self.expected(revision) {
                let Some(event) = got.next() else {
                    return Err(format!("revision {revision} is incomplete: missing {}", text::event(expected)));
                };
                self.same(expected, event, at_us)?;
            }
        }
        if let Some(event) = got.next() {
            return Err(format!("received a duplicate or unexpected event: {}", text::event(event)));
        }
        self.next = Some(last + 1);
        Ok(())
    }

    fn same(&self, expected: &Event, got: &Event, at_us: u64) -> Result<(), String> {
        if expected.r#type != got.r#type || expected.kv != got.kv {
            return Err(format!("received {}, expected {}", text::event(got), text::event(expected)));
        }
        let wanted = self.watcher.request.prev_kv;
        match (&expected.prev_kv, &got.prev_kv) {
            (_, None) if !wanted => Ok(()),
            (None, None) => Ok(()),
            (Some(before), Some(actual)) if wanted && before == actual => Ok(()),
            // `prev_kv` is looked up at send time (W-9) and may be compacted by then.
            (Some(_), None) => {
                let revision = expected.kv.as_ref().map_or(0, |kv| kv.mod_revision);
                if self.compactions.may_have_compacted(revision - 1, at_us) {
                    Ok(())
                } else {
                    Err(format!("prev_kv is missing: {}, expected {}", text::event(got), text::event(expected)))
                }
            }
            _ => Err(format!("prev_kv is wrong: {}, expected {}", text::event(got), text::event(expected))),
        }
    }

    fn progress(&mut self, revision: i64) -> Result<(), String> {
        if revision > self.order.last {
            return Err(format!("progress at revision {revision}, which does not exist"));
        }
        if self.resumable_headers && revision + 1 < self.next_expected() {
            return Err(format!("progress at revision {revision} would resume it before {}", self.next_expected()));
        }
        self.delivered_through(revision)
            .map_err(|problem| format!("progress at revision {revision}, but {problem}"))?;
        self.next = Some(self.next_expected().max(revision + 1));
        Ok(())
    }

    /// Checks that all expected events through `revision` were delivered.
    fn delivered_through(&self, revision: i64) -> Result<(), String> {
        for missing in self.next_expected()..=revision {
            let events: Vec<Event> = self.expected(missing).cloned().collect();
            if !events.is_empty() {
                return Err(format!("it missed revision {missing}: {}", text::events(&events)));
            }
        }
        Ok(())
    }

    fn canceled(&self, compact_revision: i64, at_us: u64) -> Result<(), String> {
        if compact_revision == 0 {
            return Ok(());
        }
        if !self.compactions.may_be(compact_revision, at_us) {
            return Err(format!("canceled by a compaction at {compact_revision} that no client requested"));
        }
        if self.next_expected() >= compact_revision {
            return Err(format!(
                "canceled by the compaction at {compact_revision}, but it needs nothing before {}",
                self.next_expected()
            ));
        }
        Ok(())
    }

    /// Checks a watcher that was still open when the run settled.
    fn complete(&self, through: i64) -> Result<(), String> {
        if self.created.is_none() {
            return Err("still waiting for its create response at the end of the run".to_owned());
        }
        let compacted = self.compactions.applied_watermark(self.created.unwrap_or(0));
        if self.watcher.request.start_revision > 0 && self.watcher.request.start_revision < compacted {
            return Err(format!("never canceled, although its start revision is below the compaction at {compacted}"));
        }
        self.delivered_through(through)
            .map_err(|problem| format!("the run settled at revision {through}, but {problem}"))
    }
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

const _: () = assert!(EventType::Put as i32 == 0 && EventType::Delete as i32 == 1);

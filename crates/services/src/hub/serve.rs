//! Sends changes to watchers: new batches to the live ones, and missed changes to those that are catching up.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{Cold, EventRec, LogError, Summary, View};
use cetera_node::event::EventBatch;

use super::encode::{Head, Origin, fragments, put_event};
use super::loads::{Lookahead, Reader};
use super::previous::Retained;
use super::table::StreamKey;
use super::targets::Target;
use super::watcher::{FRAGMENT, NO_DELETE, NO_PUT, PREV_KV, State, VARIANT};
use super::{BACKLOG_DIVISOR, Failure, Hub, LIVE, Sink, Sizes};

/// Live watchers share one buffer, so their responses are encoded at once up to this many parts instead of one.
const LIVE_PARTS: usize = 16;
/// A pass encodes twice the size of its events plus this many parts. Previous pairs and overlapping targets can multiply
/// that size, in which case the remaining watchers are parked until the next turn.
const PASS_PARTS: usize = 8;

/// The events of one target, encoded on demand and once for all watchers with the same options and position.
struct Body {
    variant: u8,
    /// Index of the first hit included.
    start: usize,
    /// Index of the first hit that is not history, and so cannot share a response with another revision.
    history_end: usize,
    chunks: Vec<Chunk>,
    /// Index of the first hit that is not in `chunks`.
    end: usize,
    /// Whether the revision at `end` is too large to encode at once.
    ends_at_large: bool,
    /// Whether the response at `end` needs previous pairs that are not in memory.
    ends_at_cold: bool,
}

impl Body {
    fn excludes(&self, event: &EventRec) -> bool {
        self.variant & (if event.tombstone { NO_DELETE } else { NO_PUT }) != 0
    }
}

/// One response without its watch ID.
struct Chunk {
    /// The first and last revisions in the response.
    first: i64,
    last: i64,
    count: u64,
    head: Head,
    events: Bytes,
}

#[derive(Copy, Clone)]
pub(super) struct Pass<'a> {
    pub(super) group: u8,
    pub(super) events: &'a [&'a EventRec],
    /// The last revision that a catch-up pass has read, which is the header revision of each watcher's last response,
    /// if that is history. All other responses have the revision of their last event (W-11).
    pub(super) through: Option<i64>,
}

struct Encoder<'a> {
    pass: Pass<'a>,
    view: &'a View,
    retained: &'a Retained,
    origin: &'a Origin,
    response_bytes: usize,
    /// Size above which a revision is transferred in parts.
    large_bytes: usize,
    /// Whether that also applies to a revision with a single event.
    cuts_events: bool,
}

impl Encoder<'_> {
    /// Encodes the next response of `body`, if any of the remaining hits passes its filters. Returns the bytes encoded.
    fn extend(&self, body: &mut Body, hits: &[u32], may_block: bool, sink: &mut impl Sink) -> Result<usize, LogError> {
        let mut out = BytesMut::new();
        let (mut first, mut last, mut count) = (0, 0, 0);
        // The state before the first event of revision `last`.
        let mut before = (body.end, 0, last, count);
        let mut discarded = 0;
        while let Some(hit) = hits.get(body.end) {
            let event = self.pass.events[*hit as usize];
            if body.excludes(event) {
                body.end += 1;
                continue;
            }
            let main = event.revision.main;
            let split = if is_injected(Bug::TxnSplitForWatcher) {
                main == last
            } else {
                main != last && (body.end >= body.history_end || out.len() >= self.response_bytes)
            };
            if count > 0 && split {
                break;
            }
            if count == 0 {
                first = main;
            }
            if main != last {
                before = (body.end, out.len(), last, count);
            }
            let previous = (body.variant & PREV_KV != 0).then(|| self.retained.view_of(self.view, main));
            put_event(&mut out, event, previous, may_block)?;
            let is_divisible = main == last || self.cuts_events;
            (body.end, last, count) = (body.end + 1, main, count + 1);
            // A compacted revision has no previous pairs, so it is no larger than the events that are in memory.
            if out.len() - before.1 > self.large_bytes && is_divisible && previous.unwrap_or(self.view).has_whole(main)
            {
                let len;
                (body.end, len, last, count) = before;
                (body.ends_at_large, discarded) = (true, out.len() - len);
                out = BytesMut::from(&out[..len]);
                break;
            }
        }
        let encoded = out.len() + discarded;
        if count > 0 {
            let ends_history = body.end == hits.len() && body.end <= body.history_end;
            let revision = self.pass.through.filter(|_| ends_history).unwrap_or(last);
            let head = Head::new(self.origin, revision);
            body.chunks.push(Chunk { first, last, count, head, events: sink.retain(out.freeze()) });
        }
        Ok(encoded)
    }

    /// Returns the previous pairs that `body` needs next and that are not in memory.
    fn cold_previous(&self, body: &Body, hits: &[u32]) -> Option<Cold> {
        let mut ahead = Lookahead::default();
        let view = self.retained.view_of(self.view, self.pass.events[hits[body.end] as usize].revision.main);
        for event in hits[body.end..].iter().map(|hit| self.pass.events[*hit as usize]) {
            if !body.excludes(event) && !ahead.add(view, event) {
                break;
            }
        }
        ahead.cold(view)
    }
}

/// Work deferred until a group's targets are back in place.
#[derive(Default)]
struct Deferred {
    /// Watchers to park, each with the revision at which it resumes.
    parked: Vec<(u32, i64)>,
    /// Watchers that continue with the transfer of a revision.
    large: Vec<(u32, i64)>,
    /// Watchers that resume at a revision once its previous pairs are loaded.
    loading: Vec<(u32, i64, Option<Cold>)>,
    /// Bytes that the pass may still encode.
    budget: usize,
    broken: Vec<u32>,
    error: Option<LogError>,
}

impl Hub {
    /// Delivers the changes of one apply batch. The view passed to [`Hub::begin_turn`] must already contain them.
    ///
    /// Changes that were in the view at the hub's last reset are skipped. If there is a gap because this member
    /// installed a snapshot, every watcher catches up from its own position (W-21).
    pub fn deliver(&mut self, batch: &Arc<EventBatch>, sink: &mut impl Sink) {
        // Ignore a batch from before the hub's last reset: if the state has been replaced since, its revisions belong
        // to another history. An empty batch at the same index is newer than the view, and signals that the state was
        // replaced.
        let is_old = match batch.events.is_empty() {
            true => batch.applied_index < self.begun_at,
            false => batch.applied_index <= self.begun_at,
        };
        if is_old {
            return;
        }
        if batch.events.is_empty() {
            self.groups.iter_mut().for_each(|group| group.summary = Summary::default());
        }
        if batch.events.is_empty() && batch.revision + 1 < self.head {
            // A bad state with higher revisions was replaced. Changes continue from this batch's revision.
            self.ring.clear();
            self.head = batch.revision + 1;
            self.groups[usize::from(LIVE)].next = self.head;
        }
        if batch.revision < self.head {
            return;
        }
        if self.view.revision() < batch.revision {
            // A state with higher revisions was replaced while this batch was queued. A later batch will signal that.
            assert!(self.view_index >= batch.applied_index, "a change was delivered before its view was published");
            return;
        }
        let old = batch.events.partition_point(|event| event.revision.main < self.head);
        let events: Vec<&EventRec> = batch.events[old..].iter().collect();
        let gap = events.first().is_none_or(|first| first.revision.main != self.head);
        let resume_at = self.head;
        self.head = batch.revision + 1;
        self.groups[usize::from(LIVE)].next = self.head;
        if gap {
            self.ring.clear();
            if !is_injected(Bug::WatchGapAfterSnapshot) {
                self.reassign(LIVE, resume_at);
            }
        }
        if !events.is_empty() {
            self.ring.push(Arc::clone(batch), self.now_ms);
        }
        self.serve(Pass { group: LIVE, events: &events, through: None }, sink);
        self.serve_progress_requests(sink);
    }

    /// Sends each watcher in a group the matching changes that it has not seen.
    pub(super) fn serve(&mut self, pass: Pass<'_>, sink: &mut impl Sink) {
        let event_bytes: usize = pass.events.iter().map(|event| event.event.len()).sum();
        let mut budget = PASS_PARTS * self.options.part_bytes + 2 * event_bytes;
        let go_together = |one: &&EventRec, next: &&EventRec| {
            one.large.is_none()
                && next.large.is_none()
                && (pass.group != LIVE || one.revision.main == next.revision.main)
        };
        let mut runs = pass.events.chunk_by(go_together).peekable();
        while let Some(events) = runs.next() {
            let through = pass.through.filter(|_| runs.peek().is_none());
            match &events[0].large {
                Some(large) => self.serve_large(pass.group, large),
                None => self.serve_events(Pass { events, through, ..pass }, &mut budget, sink),
            }
        }
    }

    fn serve_events(&mut self, pass: Pass<'_>, budget: &mut usize, sink: &mut impl Sink) {
        let group = usize::from(pass.group);
        let targets = Arc::make_mut(&mut self.groups[group].targets);
        for (position, event) in pass.events.iter().enumerate() {
            targets.hit(&event.key, position as u32);
        }
        let touched = targets.take_touched();
        if touched.is_empty() {
            return targets.recycle(touched);
        }
        let mut targets = std::mem::take(targets);
        let mut deferred = Deferred { budget: *budget, ..Deferred::default() };
        for target in &touched {
            self.serve_target(pass, targets.target(*target), &mut deferred, sink);
        }
        *budget = deferred.budget;
        targets.recycle(touched);
        *Arc::make_mut(&mut self.groups[group].targets) = targets;
        for (watcher, from) in deferred.parked {
            self.park(watcher, from);
        }
        for (watcher, from, cold) in deferred.loading {
            self.transition(watcher, State::Loading);
            self.watchers.at_mut(watcher).from = from;
            self.loads.suspend(Reader::Watcher(watcher), cold);
        }
        for (watcher, revision) in deferred.large {
            self.start_transfer(watcher, self.retained.view_of(&self.view, revision).revision_reader(revision));
        }
        if let Some(error) = deferred.error {
            deferred.broken.sort_unstable();
            deferred.broken.dedup();
            self.break_streams(deferred.broken, error, sink);
        }
    }

    fn serve_target(&mut self, pass: Pass<'_>, target: &mut Target, deferred: &mut Deferred, sink: &mut impl Sink) {
        let hits = &target.hits;
        let main = |hit: u32| pass.events[hit as usize].revision.main;
        let (turn, Sizes { response_bytes, turn_bytes, part_bytes }) = (self.turn, self.sizes());
        let large_bytes = part_bytes * if pass.group == LIVE && !self.is_backlogged { LIVE_PARTS } else { 1 };
        let (view, origin, cuts_events) = (&self.view, &self.origin, self.is_backlogged);
        let encoder =
            Encoder { pass, view, retained: &self.retained, origin, response_bytes, large_bytes, cuts_events };
        let mut bodies: Vec<Body> = Vec::new();
        for slot in &target.watchers {
            let watcher = self.watchers.at_mut(*slot);
            let start = match main(hits[0]) < watcher.from {
                true => hits.partition_point(|hit| main(*hit) < watcher.from),
                false => 0,
            };
            let Some(first) = hits.get(start) else { continue };
            let stream = self.streams.at_mut(watcher.stream);
            let turn_bytes =
                if sink.is_flooded() { self.options.part_bytes.div_ceil(BACKLOG_DIVISOR) } else { turn_bytes };
            // While any watcher of a stream is behind, park its live watchers too, so that all catch up in turn.
            // Otherwise the live ones could use the stream's whole budget and starve the others.
            if !stream.has_capacity(turn, turn_bytes) || (pass.group == LIVE && stream.behind > 0) {
                deferred.parked.push((*slot, main(*first)));
                continue;
            }
            let variant = watcher.flags & VARIANT;
            let history_end = match main(*first) <= watcher.history {
                true => hits.partition_point(|hit| main(*hit) <= watcher.history),
                false => 0,
            };
            let known = bodies
                .iter()
                .position(|body| (body.variant, body.start, body.history_end) == (variant, start, history_end));
            let known = known.unwrap_or_else(|| {
                bodies.push(Body {
                    variant,
                    start,
                    history_end,
                    chunks: Vec::new(),
                    end: start,
                    ends_at_large: false,
                    ends_at_cold: false,
                });
                bodies.len() - 1
            });
            let body = &mut bodies[known];
            for number in 0.. {
                if number == body.chunks.len() && body.end < hits.len() && !body.ends_at_large {
                    if deferred.budget == 0 || !stream.has_capacity(turn, turn_bytes) {
                        deferred.parked.push((*slot, main(hits[body.end])));
                        break;
                    }
                    let (end, may_block) = (body.end, watcher.misses >= self.loads.misses_max());
                    let mut cold = None;
                    if may_block || !body.ends_at_cold {
                        body.ends_at_cold = false;
                        match encoder.extend(body, hits, may_block, sink) {
                            Ok(encoded) => deferred.budget = deferred.budget.saturating_sub(encoded),
                            Err(LogError::Cold(_)) => {
                                cold = encoder.cold_previous(body, hits);
                                (body.end, body.ends_at_cold) = (end, true);
                            }
                            Err(error) => {
                                body.end = end;
                                deferred.broken.push(watcher.stream);
                                deferred.error = Some(error);
                                break;
                            }
                        }
                    }
                    if body.ends_at_cold {
                        watcher.misses += 1;
                        deferred.loading.push((*slot, main(hits[end]), cold));
                        break;
                    }
                }
                let Some(chunk) = body.chunks.get(number) else {
                    deferred.large.extend(body.ends_at_large.then(|| (*slot, main(hits[body.end]))));
                    break;
                };
                if !stream.has_capacity(turn, turn_bytes) {
                    deferred.parked.push((*slot, chunk.first));
                    break;
                }
                watcher.sent(chunk.last);
                watcher.misses = 0;
                let key = StreamKey(watcher.stream);
                self.scratch.copy_with_id(&chunk.head, watcher.id);
                stream.sent(turn, self.scratch.bytes().len() + chunk.events.len());
                if watcher.flags & FRAGMENT == 0 {
                    sink.response(key, self.scratch.bytes(), &chunk.events);
                } else {
                    let (id, limit) = (watcher.id, self.options.fragment_bytes);
                    fragments(&self.scratch, origin, id, &chunk.events, limit, |head, events| {
                        sink.response(key, head.bytes(), &events);
                    });
                }
                self.responses += 1;
                self.events += chunk.count;
            }
        }
        target.hits.clear();
    }

    /// Responds to the progress requests of streams that now have every change (W-15).
    pub(super) fn serve_progress_requests(&mut self, sink: &mut impl Sink) {
        if self.progress_requests.is_empty() {
            return;
        }
        for stream in std::mem::take(&mut self.progress_requests) {
            let owner = self.streams.at(stream);
            let progress_revision = owner.progress_revision.expect("a listed stream has a pending progress request");
            // If the state was replaced after the request, the view's revision may be lower than the requested one.
            let is_waiting = owner.slow > 0 || progress_revision.min(self.view.revision()) >= self.head;
            // A watcher that was created after the request may start after changes that are still in flight.
            if is_waiting || (!self.has_begun(stream, self.head - 1) && self.has_begun(stream, self.view.revision())) {
                self.progress_requests.push(stream);
                continue;
            }
            self.streams.at_mut(stream).progress_revision = None;
            let repeats = std::mem::take(&mut self.streams.at_mut(stream).progress_repeats);
            if self.has_begun(stream, self.head - 1) {
                (0..=repeats).for_each(|_| self.send_progress(stream, sink));
            }
        }
    }

    pub(super) fn break_streams(&mut self, streams: Vec<u32>, error: LogError, sink: &mut impl Sink) {
        let failure = Failure::Log(error);
        for stream in streams {
            self.fail(stream, &failure, sink);
        }
    }

    pub(super) fn fail(&mut self, stream: u32, failure: &Failure, sink: &mut impl Sink) {
        self.close(StreamKey(stream));
        sink.broken(StreamKey(stream), failure);
    }

    /// Parks a watcher. It will resume at `from`, the first revision that its stream could not accept.
    fn park(&mut self, watcher: u32, from: i64) {
        self.transition(watcher, State::Parked);
        let parked = self.watchers.at_mut(watcher);
        parked.from = from;
        let stream = parked.stream;
        self.resume_later(stream);
    }
}

//! Runs random writes, compactions and watchers against a hub, and compares the results with a model that is just a
//! list of changes. All limits are tiny, so watchers are constantly parked, catch up from the ring and from history,
//! and hit compactions.

use cetera_proto::mvccpb::{Event, KeyValue};
use cetera_rng::Rng;

use super::super::watcher::State;
use super::*;

fn key(rng: &mut Rng) -> String {
    format!("k{}", rng.below(12))
}

/// The model's view of one watcher.
struct Watched {
    create: Create,
    /// The first revision that it should receive.
    from: i64,
    /// The store's revision at its creation.
    history: i64,
    /// Position of its next expected change in the list.
    next: usize,
    created: bool,
    canceled: bool,
    compacted: bool,
}

#[derive(Default)]
struct Counts {
    events: usize,
    compacted: usize,
    previous: usize,
    progress: usize,
    parked: usize,
    came_back: usize,
    finished: usize,
    parts: usize,
}

struct Model {
    world: World,
    rng: Rng,
    live: BTreeMap<String, KeyValue>,
    changes: Vec<Event>,
    streams: Vec<StreamKey>,
    full: Vec<StreamKey>,
    watched: BTreeMap<(StreamKey, i64), Watched>,
    counts: Counts,
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().expect("events have a pair").mod_revision
}

impl Watched {
    fn wants(&self, event: &Event) -> bool {
        let key = &event.kv.as_ref().expect("events have a pair").key[..];
        let (start, end) = (&self.create.key[..], &self.create.range_end[..]);
        let inside = match end {
            [] => key == start,
            [0] => key >= start,
            end => key >= start && key < end,
        };
        let filtered = if event.r#type == 0 { self.create.no_put } else { self.create.no_delete };
        inside && !filtered && revision_of(event) >= self.from
    }

    /// Checks that resuming after a response's header revision loses nothing (W-11).
    fn check_header(&mut self, changes: &[Event], response: &WatchResponse) {
        let header = response.header.as_ref().expect("responses have headers").revision;
        let next = self.peek(changes).map_or(i64::MAX, revision_of);
        assert!(header < next, "the header is not before the change at {next}: {}", line(response));
    }

    /// Returns the next change that the watcher should receive.
    fn peek<'a>(&mut self, changes: &'a [Event]) -> Option<&'a Event> {
        while let Some(event) = changes.get(self.next) {
            if self.wants(event) {
                return Some(event);
            }
            self.next += 1;
        }
        None
    }
}

impl Model {
    fn new(seed: u64) -> Model {
        let mut rng = Rng::new(seed);
        let options = HubOptions {
            ring_bytes: 200 + rng.below(4_000) as usize,
            ring_batches: 1 + rng.below(8) as usize,
            slice_bytes: 1 + rng.below(400) as usize,
            response_bytes: 1 + rng.below(200) as usize,
            stream_turn_bytes: 50 + rng.below(500) as usize,
            fragment_bytes: 100 + rng.below(400) as usize,
            part_bytes: if seed.is_multiple_of(10) { 20 + rng.below(200) as usize } else { 1 << 20 },
            notify_ms: 100,
            seed,
            ..HubOptions::default()
        };
        let mut world = World::new(options);
        if seed.is_multiple_of(20) {
            world.store.set_events_max(2);
        }
        let streams = (0..3).map(|_| world.hub.open()).collect();
        Model {
            world,
            rng,
            live: BTreeMap::new(),
            changes: Vec::new(),
            streams,
            full: Vec::new(),
            watched: BTreeMap::new(),
            counts: Counts::default(),
        }
    }

    /// Applies one random transaction to both the store and the model.
    fn transaction(&mut self) {
        let mut operations = Vec::new();
        for _ in 0..=self.rng.below(4) {
            let key = key(&mut self.rng);
            if operations.iter().any(|(other, _): &(String, _)| *other == key) {
                continue;
            }
            match self.rng.chance(70) {
                true => operations.push((key, Some("v".repeat(self.rng.below(40) as usize)))),
                false => operations.push((key, None)),
            }
        }
        let main = self.world.store.revision() + 1;
        for (key, value) in &operations {
            let previous = self.live.get(key).cloned();
            let event = match (value, previous) {
                (None, None) => continue,
                (None, Some(previous)) => {
                    self.live.remove(key);
                    let kv = KeyValue { key: key.clone().into(), mod_revision: main, ..KeyValue::default() };
                    Event { r#type: 1, kv: Some(kv), prev_kv: Some(previous) }
                }
                (Some(value), previous) => {
                    let kv = KeyValue {
                        key: key.clone().into(),
                        create_revision: previous.as_ref().map_or(main, |previous| previous.create_revision),
                        mod_revision: main,
                        version: previous.as_ref().map_or(1, |previous| previous.version + 1),
                        value: value.clone().into(),
                        lease: 0,
                    };
                    self.live.insert(key.clone(), kv.clone());
                    Event { r#type: 0, kv: Some(kv), prev_kv: previous }
                }
            };
            self.changes.push(event);
        }
        self.world.write(|txn| {
            for (key, value) in operations {
                match value {
                    Some(value) => _ = txn.put(key.as_bytes(), value.as_bytes(), 0),
                    None => _ = txn.delete_range(key.as_bytes(), b"", &mut |_, _| {}),
                }
            }
        });
    }

    fn create(&mut self) {
        let stream = self.streams[self.rng.below(3) as usize];
        let current = self.world.store.revision();
        let key = key(&mut self.rng);
        let range_end = match self.rng.below(4) {
            0 => "\0".to_string(),
            1 => format!("{key}~"),
            _ => String::new(),
        };
        let start_revision = match self.rng.below(5) {
            0 => 0,
            1 => current + 1 + self.rng.below(5) as i64,
            2 => (current - self.rng.below(6) as i64).max(1),
            _ => 1 + self.rng.below(current as u64) as i64,
        };
        let create = Create {
            resumed_at: None,
            start_revision,
            no_put: self.rng.chance(10),
            no_delete: self.rng.chance(10),
            prev_kv: self.rng.chance(40),
            fragment: self.rng.chance(20),
            progress_notify: self.rng.chance(30),
            ..over(&key, &range_end)
        };
        // The view may be ahead of the changes delivered to the hub.
        self.world.publish();
        self.world.create(stream, create.clone());
        let id = self.world.hub.streams.at(stream.0).next_id - 1;
        let from = if start_revision == 0 { current + 1 } else { start_revision };
        let watched =
            Watched { create, from, history: current, next: 0, created: false, canceled: false, compacted: false };
        assert!(self.watched.insert((stream, id), watched).is_none(), "ids are not used twice");
        self.check();
    }

    /// Cancels a compacted watcher, as clients do, or else a random one.
    fn cancel(&mut self) {
        let open = || self.watched.iter().filter(|(_, watched)| !watched.canceled);
        let compacted = open().find(|(_, watched)| watched.compacted).map(|(key, _)| *key);
        let some = self.rng.below(self.watched.len().max(1) as u64) as usize;
        let any = open().nth(some).filter(|_| some.is_multiple_of(4)).map(|(key, _)| *key);
        let Some((stream, id)) = compacted.or(any) else { return };
        self.world.hub.cancel(stream, id, &mut self.world.received);
        self.check();
        let is_held = self.world.hub.streams.at(stream.0).is_mid_transfer();
        assert!(self.watched[&(stream, id)].canceled || is_held, "the cancellation was not confirmed");
    }

    fn step(&mut self) {
        match self.rng.below(100) {
            0..40 => {
                for _ in 0..=self.rng.below(4) {
                    self.transaction();
                }
            }
            40..60 => self.notify(),
            60..75 => {
                self.world.hub.set_backlogged(self.rng.chance(10));
                for stream in self.world.received.partial.keys() {
                    self.world.hub.drained(*stream);
                }
                self.world.hub.turn(&mut self.world.received);
            }
            75..78 => self.create(),
            78..81 => self.cancel(),
            81..82 => self.compact(),
            82..88 => {
                let stream = self.streams[self.rng.below(3) as usize];
                self.world.publish();
                self.world.hub.progress(stream, &mut self.world.received);
            }
            88..90 => {
                let now = self.world.hub.now_ms + 60;
                self.world.hub.tick(now, &mut self.world.received);
            }
            90..94 => {
                let stream = self.streams[self.rng.below(3) as usize];
                self.world.hub.full(stream);
                self.full.push(stream);
            }
            94..99 => {
                if let Some(stream) = self.full.pop() {
                    self.full.retain(|other| *other != stream);
                    self.world.hub.drained(stream);
                }
            }
            _ if self.rng.chance(40) => self.leave_and_come_back(),
            _ if self.rng.chance(40) => self.rest(),
            _ => {
                // Simulate a snapshot, whose changes are never delivered to the hub.
                self.transaction();
                self.world.waiting.clear();
                self.transaction();
                self.notify();
            }
        }
        self.check();
        self.check_counts();
        self.counts.parked += usize::from(self.world.hub.stats().slow > 0);
    }

    /// Checks that the hub's counters match its watchers' states.
    fn check_counts(&self) {
        let hub = &self.world.hub;
        let mut slow = 0;
        for stream in &self.streams {
            let owner = hub.streams.at(stream.0);
            let states: Vec<State> = owner.watchers.values().map(|slot| hub.watchers.at(*slot).state).collect();
            let count = |is: fn(State) -> bool| states.iter().filter(|state| is(**state)).count();
            assert_eq!(count(|state| matches!(state, State::Unplaced { .. })), 0, "{states:?}");
            assert_eq!(count(|state| state == State::Parked), owner.parked.len(), "{states:?}");
            assert_eq!(count(State::is_behind), owner.behind as usize, "{states:?}");
            assert_eq!(
                count(|state| !matches!(state, State::Live | State::Compacted)),
                owner.slow as usize,
                "{states:?}"
            );
            slow += owner.slow as usize;
        }
        assert_eq!(hub.stats().slow, slow);
    }

    fn notify(&mut self) {
        if self.world.waiting.is_empty() {
            return self.world.publish();
        }
        self.world.notify();
    }

    /// Closes all streams, makes changes that the hub never receives, and opens new streams. Batches that were in
    /// flight when the last stream closed, or when the frontend resubscribed, arrive late.
    fn leave_and_come_back(&mut self) {
        let mut late = Vec::new();
        for stream in std::mem::take(&mut self.streams) {
            self.world.hub.close(stream);
        }
        self.watched.clear();
        self.world.received.partial.clear();
        self.full.clear();
        if self.rng.chance(50) {
            late.push(self.world.batch());
        }
        for _ in 0..self.rng.below(3) {
            self.transaction();
            self.world.waiting.clear();
            match self.rng.below(4) {
                0 => self.world.publish(),
                1 => self.compact(),
                _ => {}
            }
        }
        self.world.waiting.clear();
        if self.rng.chance(50) {
            self.transaction();
            late.push(self.world.batch());
        }
        self.world.publish();
        self.streams = (0..3).map(|_| self.world.hub.open()).collect();
        self.create();
        if self.rng.chance(50) {
            self.world.hub.turn(&mut self.world.received);
        }
        for batch in late {
            self.world.deliver(&batch);
        }
        self.counts.came_back += 1;
    }

    fn compact(&mut self) {
        let (low, current) = (self.world.store.compacted().max(1), self.world.store.revision());
        if current > low + 10 {
            let at = low + 1 + self.rng.below((current - low) as u64 / 2) as i64;
            self.world.compact(at);
        }
    }

    /// Checks the responses received since the last call against the model.
    fn check(&mut self) {
        let compacted = self.world.hub.view.compacted();
        let store = self.world.store.revision();
        // A response that is sent in parts, or waits for one, reflects an earlier state.
        let is_prompt = self.world.hub.options.part_bytes == 1 << 20;
        assert_eq!(self.world.received.broken, []);
        for (stream, responses) in std::mem::take(&mut self.world.received.streams) {
            for response in responses {
                if response.watch_id == super::super::NO_WATCHER {
                    self.check_progress(stream, None, &response);
                    continue;
                }
                let Some(watched) = self.watched.get_mut(&(stream, response.watch_id)) else {
                    assert!(response.created, "of a watcher not created: {}", line(&response));
                    continue;
                };
                let header = response.header.as_ref().expect("responses have headers").revision;
                if response.events.is_empty() {
                    watched.check_header(&self.changes, &response);
                }
                if response.created {
                    let expected = store.min((watched.from - 1).max(1));
                    assert!(header == expected || (header < expected && !is_prompt));
                    watched.created = true;
                    continue;
                }
                assert!(watched.created, "before its creation: {}", line(&response));
                assert!(!watched.compacted || response.canceled, "after its end: {}", line(&response));
                assert!(!watched.canceled, "after its end: {}", line(&response));
                if response.canceled {
                    if response.compact_revision != 0 {
                        assert!(response.compact_revision == compacted || !is_prompt);
                        assert_eq!(header, 0);
                        watched.compacted = true;
                        self.counts.compacted += 1;
                    } else {
                        watched.canceled = true;
                    }
                    continue;
                }
                if response.events.is_empty() {
                    assert!(watched.create.progress_notify, "an empty response nobody asked for");
                    self.check_progress(stream, Some(response.watch_id), &response);
                    continue;
                }
                for event in &response.events {
                    let mut expected = watched.peek(&self.changes).expect("a change the model has too").clone();
                    let is_compacted = revision_of(&expected) - 1 < compacted;
                    if !watched.create.prev_kv || (is_compacted && event.prev_kv.is_none()) {
                        expected.prev_kv = None;
                    }
                    assert_eq!(*event, expected, "watcher {} of {stream:?}", response.watch_id);
                    self.counts.previous += usize::from(event.prev_kv.is_some());
                    self.counts.events += 1;
                    watched.next += 1;
                }
                let last = response.events.last().map_or(0, revision_of);
                assert!(header + i64::from(response.fragment) >= last && header <= store, "{header} {last} {store}");
                if last > watched.history {
                    let shape = (revision_of(&response.events[0]), header + i64::from(response.fragment));
                    assert_eq!(shape, (last, last), "a new revision must have its own response: {}", line(&response));
                }
                watched.check_header(&self.changes, &response);
                let next = watched.peek(&self.changes).map(revision_of);
                assert!(next != Some(last) || response.fragment, "a revision in two responses: {}", line(&response));
                assert!(next.is_some() || !response.fragment, "the last part of nothing: {}", line(&response));
            }
        }
    }

    /// Checks that all changes up to a progress response's revision were sent.
    fn check_progress(&mut self, stream: StreamKey, id: Option<i64>, response: &WatchResponse) {
        let revision = response.header.as_ref().expect("responses have headers").revision;
        assert!(response.events.is_empty());
        self.counts.progress += 1;
        for ((of, watcher), watched) in &mut self.watched {
            let is_open = watched.created && !watched.canceled && !watched.compacted;
            if *of == stream && id.is_none_or(|id| id == *watcher) && is_open {
                let next = watched.peek(&self.changes).map_or(i64::MAX, revision_of);
                assert!(next > revision, "progress {revision} before the change at {next}");
                assert!(watched.from <= revision + 1);
            }
        }
    }

    /// Drains all streams and lets every watcher catch up.
    fn rest(&mut self) {
        self.full.clear();
        for stream in self.streams.clone() {
            self.world.hub.drained(stream);
        }
        self.notify();
        self.world.settle();
        self.check();
    }

    fn finish(&mut self) {
        self.rest();
        self.counts.parts = self.world.received.parts;
        for ((stream, id), watched) in &mut self.watched {
            if !watched.canceled && !watched.compacted {
                assert_eq!(watched.peek(&self.changes), None, "watcher {id} of {stream:?} misses a change");
                self.counts.finished += 1;
            }
        }
        assert_eq!(self.world.hub.stats().slow, 0);
        for stream in self.streams.clone() {
            self.world.hub.close(stream);
        }
        assert_eq!(self.world.hub.stats().watchers, 0);
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn every_watcher_matches_the_model() {
    let mut total = Counts::default();
    for seed in 0..300 {
        let mut model = Model::new(seed);
        for _ in 0..600 {
            model.step();
        }
        model.finish();
        let counts = model.counts;
        total.events += counts.events;
        total.compacted += counts.compacted;
        total.previous += counts.previous;
        total.progress += counts.progress;
        total.parked += counts.parked;
        total.came_back += counts.came_back;
        total.finished += counts.finished;
        total.parts += counts.parts;
    }
    // Check that the workload exercised every scenario.
    assert!(total.events > 100_000, "{} events", total.events);
    assert!(total.previous > 10_000, "{} previous pairs", total.previous);
    assert!(total.compacted > 100, "{} compacted", total.compacted);
    assert!(total.progress > 250, "{} progress responses", total.progress);
    assert!(total.parked > 1_000, "{} steps with slow watchers", total.parked);
    assert!(total.came_back > 100, "{} times without a stream", total.came_back);
    assert!(total.parts > 1_000, "{} parts", total.parts);
    assert!(total.finished > 1_000, "{} watchers to the end", total.finished);
}

//! A history, sorted by what a replay needs: who answered at which revision, who may have written, and what is told of a
//! revision besides the answer of its writer.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use cetera_proto::mvccpb::{Event, KeyValue};

use crate::Report;
use crate::call::{keeps, may_write, wrote};
use crate::history::{Call, History, News, Outcome, Request, Response, Watcher};
use crate::model::validate;
use crate::text;
use crate::time::Times;

/// The checker's name in violations: sorting the history is the first part of the replay.
pub(crate) const NAME: &str = "linearizable";

/// What is told of a revision besides the answer of its writer.
#[derive(Default)]
pub(crate) struct Evidence {
    /// Key values with this mod revision in answers.
    pub(crate) read: BTreeMap<Bytes, KeyValue>,
    /// All that a watcher was told of it, by watcher.
    pub(crate) watched: Vec<Watched>,
}

/// What one watcher was told of a revision.
pub(crate) struct Watched {
    pub(crate) watcher: usize,
    pub(crate) events: Vec<Event>,
    /// Its last response broke off after a fragment: there may be more.
    pub(crate) broke_off: bool,
}

impl Watched {
    /// Whether these are the changes that it should have been told.
    pub(crate) fn agrees<'a>(&self, mut expected: impl Iterator<Item = &'a Event>) -> bool {
        let same = |told: &Event, change: &Event| (told.r#type, &told.kv) == (change.r#type, &change.kv);
        let begins = self.events.iter().all(|told| expected.next().is_some_and(|change| same(told, change)));
        begins && (self.broke_off || expected.next().is_none())
    }
}

/// The history, sorted by what the replay needs.
pub(crate) struct Index<'a> {
    pub(crate) history: &'a History,
    /// Answered calls that made a revision, by it.
    pub(crate) writers: BTreeMap<i64, Vec<usize>>,
    /// Answered calls of the KV service that changed nothing, by revision.
    pub(crate) readers: BTreeMap<i64, Vec<usize>>,
    /// Answered revocations, by revision.
    pub(crate) revokes: BTreeMap<i64, Vec<usize>>,
    /// Calls of unknown outcome that may have written.
    pub(crate) unknown: Vec<usize>,
    /// Those of them that write a value.
    pub(crate) unknown_by_value: BTreeMap<Bytes, Vec<usize>>,
    /// Those of them that may write a value that is there already.
    pub(crate) unknown_keeping: Vec<usize>,
    pub(crate) evidence: BTreeMap<i64, Evidence>,
    /// The revisions of which each watcher was told all that it is owed.
    covered: Vec<RangeInclusive<i64>>,
    pub(crate) times: Times,
    pub(crate) last: i64,
}

impl<'a> Index<'a> {
    pub(crate) fn new(history: &'a History, report: &mut Report) -> Self {
        let mut told = observations(history);
        let leases = history.calls.iter().filter(|call| matches!(call.request, Request::LeaseGrant(_)));
        // Refused ones too: if one took place all the same, it can be named.
        let writes = history.calls.iter().filter(|call| may_write(&call.request));
        let most = history.first_revision + (leases.count() + writes.count()) as i64;
        if let Some((time, revision, who)) = told.iter().find(|(_, revision, _)| *revision > most) {
            report.add(
                NAME,
                format!(
                    "revision {revision} was told at {} to {}, but there are writers for revisions up to {most} only",
                    text::time(*time),
                    who.text(history)
                ),
            );
        }
        told.retain(|(_, revision, _)| *revision <= most);
        let last = told.iter().map(|(_, revision, _)| *revision).max().unwrap_or(0).max(history.first_revision);
        let times = Times::new(
            history.first_revision,
            last,
            told.iter().map(|(time, revision, _)| (*time, *revision)).collect(),
        );
        let mut index = Self {
            history,
            writers: BTreeMap::new(),
            readers: BTreeMap::new(),
            revokes: BTreeMap::new(),
            unknown: Vec::new(),
            unknown_by_value: BTreeMap::new(),
            unknown_keeping: Vec::new(),
            evidence: BTreeMap::new(),
            covered: history.watchers.iter().map(covered).collect(),
            times,
            last,
        };
        for (at, call) in history.calls.iter().enumerate() {
            index.call(at, call, report);
        }
        for (at, watcher) in history.watchers.iter().enumerate() {
            let events = watcher.told.iter().filter_map(|told| match &told.news {
                News::Events { events, .. } => Some(events),
                _ => None,
            });
            for event in events.flatten() {
                let Some(kv) = &event.kv else { continue };
                let watched = &mut index.evidence.entry(kv.mod_revision).or_default().watched;
                match watched.last_mut() {
                    Some(last) if last.watcher == at => last.events.push(event.clone()),
                    _ => watched.push(Watched { watcher: at, events: vec![event.clone()], broke_off: false }),
                }
            }
            if let Some(News::Events { events, fragment: true }) = watcher.told.last().map(|told| &told.news)
                && let Some(kv) = events.last().and_then(|event| event.kv.as_ref())
                && let Some(last) = index.evidence.get_mut(&kv.mod_revision).and_then(|one| one.watched.last_mut())
            {
                last.broke_off = true;
            }
        }
        index
    }

    /// The watchers that would have been told of a revision if it had changed something for them, and were not.
    pub(crate) fn silent(&self, revision: i64) -> impl Iterator<Item = &Watcher> {
        let watched = self.evidence.get(&revision).map_or(&[][..], |evidence| &evidence.watched);
        let told = move |at: usize| watched.iter().any(|watched| watched.watcher == at);
        let covered = self.covered.iter().enumerate().filter(move |(_, covered)| covered.contains(&revision));
        covered.filter(move |(at, _)| !told(*at)).map(|(at, _)| &self.history.watchers[at])
    }

    fn call(&mut self, at: usize, call: &Call, report: &mut Report) {
        match &call.outcome {
            Outcome::Unknown(_) => {
                if may_write(&call.request) && validate(&call.request).is_ok() {
                    self.unknown.push(at);
                    if keeps(&call.request, |put| put.ignore_value) {
                        self.unknown_keeping.push(at);
                    }
                    for value in call.request.values() {
                        self.unknown_by_value.entry(value).or_default().push(at);
                    }
                }
            }
            Outcome::Refused(_) => {}
            Outcome::Done(response) => {
                let revision = response.revision();
                let by_revision = match response {
                    Response::Put(_) | Response::DeleteRange(_) | Response::Txn(_) | Response::Range(_) => {
                        if wrote(response) { &mut self.writers } else { &mut self.readers }
                    }
                    Response::LeaseRevoke(_) => &mut self.revokes,
                    _ => return,
                };
                by_revision.entry(revision).or_default().push(at);
                if revision < self.history.first_revision + i64::from(wrote(response)) {
                    report.add(
                        NAME,
                        format!(
                            "an answer of revision {revision}, with {} before the first call: {}",
                            self.history.first_revision,
                            text::call(self.history, at)
                        ),
                    );
                }
                read_evidence(&call.request, response, &mut |kv| {
                    self.evidence.entry(kv.mod_revision).or_default().read.entry(kv.key.clone()).or_insert(kv.clone());
                });
            }
        }
    }
}

/// From its start, or from behind what it was told first, to what it was told last.
fn covered(watcher: &Watcher) -> RangeInclusive<i64> {
    let revisions = watcher.told.iter().filter_map(|told| match &told.news {
        News::Events { events, .. } => events.last()?.kv.as_ref().map(|kv| kv.mod_revision),
        News::Progress => Some(told.revision),
        _ => None,
    });
    let first = match watcher.request.start_revision {
        0 => revisions.clone().min().map_or(i64::MAX, |told| told + 1),
        start => start,
    };
    first..=revisions.max().unwrap_or(0)
}

/// Who was told something.
#[derive(Copy, Clone)]
pub(crate) enum Who {
    Call(usize),
    Watcher(usize),
}

impl Who {
    pub(crate) fn text(self, history: &History) -> String {
        match self {
            Self::Call(index) => text::call(history, index),
            Self::Watcher(index) => text::watcher(history, index),
        }
    }
}

/// Every (time, revision) that anyone was told.
pub(crate) fn observations(history: &History) -> Vec<(u64, i64, Who)> {
    let mut told = Vec::new();
    for (at, call) in history.calls.iter().enumerate() {
        if let Outcome::Done(response) = &call.outcome {
            told.push((call.end_us, response.revision(), Who::Call(at)));
        }
    }
    for (at, watcher) in history.watchers.iter().enumerate() {
        for one in &watcher.told {
            told.push((one.at_us, one.revision, Who::Watcher(at)));
            if let News::Events { events, .. } = &one.news
                && let Some(kv) = events.last().and_then(|event| event.kv.as_ref())
            {
                told.push((one.at_us, kv.mod_revision, Who::Watcher(at)));
            }
        }
    }
    told
}

/// Whole key values in an answer.
fn read_evidence(request: &Request, response: &Response, see: &mut dyn FnMut(&KeyValue)) {
    match (request, response) {
        (Request::Range(request), Response::Range(answer)) if !request.keys_only => answer.kvs.iter().for_each(see),
        (_, Response::Put(answer)) => answer.prev_kv.iter().for_each(see),
        (_, Response::DeleteRange(answer)) => answer.prev_kvs.iter().for_each(see),
        _ => {}
    }
}

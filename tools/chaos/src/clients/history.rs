//! What really happened, read again and again in short pieces from the members themselves, before it is compacted.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cetera_etcd::{Error, Event};
use cetera_rng::Rng;
use tokio::time::{sleep, timeout};

use super::cast::Cast;

/// Written to have a last event.
const MARK: &str = "mark";
/// A piece that takes longer is read at another member.
const PATIENCE: Duration = Duration::from_secs(3);
/// Longest pause between two pieces, in ms.
const PAUSE_MAX: u64 = 1500;

/// All events, in order, and the keys that were compacted away.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) events: Vec<Event>,
    /// The newest compaction that was asked for.
    pub(super) compacted: i64,
    pub(super) compactions: u64,
}

impl History {
    /// The events of all keys that start with this.
    pub(super) fn of<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Event> {
        self.events.iter().filter(move |event| event.kv().key.starts_with(prefix.as_bytes()))
    }

    /// The keys that start with this, as they were at a revision: when each was written last.
    pub(super) fn keys_at(&self, prefix: &str, revision: i64) -> BTreeMap<Bytes, i64> {
        let mut keys = BTreeMap::new();
        for event in self.of(prefix).take_while(|event| event.revision() <= revision) {
            match event {
                Event::Put(kv) => drop(keys.insert(kv.key.clone(), kv.mod_revision)),
                Event::Delete(kv) => drop(keys.remove(&kv.key)),
            }
        }
        keys
    }
}

/// Reads until everybody else has been told all, and compacts what it has read.
pub(super) async fn keep(cast: Rc<Cast>, seed: u64, all_told: Rc<Cell<bool>>) -> History {
    let (mut history, mut rng) = (History::default(), Rng::new(seed));
    let mut next = 1;
    for turn in 0.. {
        let is_last = all_told.get();
        match timeout(PATIENCE, read(&cast, turn, next)).await {
            Ok(Ok(events)) => {
                if let Some((before, after)) = hole(next, &events) {
                    cast.stage.find(format!("a watch of all keys tells {after} behind {before}"));
                }
                next = events.last().map_or(next, |event| event.revision() + 1);
                history.events.extend(events);
                if is_last {
                    break;
                }
                if rng.chance(50) {
                    history.compacted = next - 1;
                    history.compactions += u64::from(cast.direct(turn).compact(next - 1).await.is_ok());
                }
            }
            Ok(Err(error)) if !error.is_transient() => cast.stage.find(format!("history: {error}")),
            _ => {}
        }
        sleep(Duration::from_millis(rng.within(0, PAUSE_MAX))).await;
    }
    history
}

/// Two revisions that do not follow each other. Each revision from 2 on changes some key.
fn hole(from: i64, events: &[Event]) -> Option<(i64, i64)> {
    let mut before = from.max(2) - 1;
    for after in events.iter().map(Event::revision) {
        if !(before..=before + 1).contains(&after) {
            return Some((before, after));
        }
        before = after;
    }
    None
}

/// All events from a revision to now, by a client that has no past.
async fn read(cast: &Cast, member: usize, from: i64) -> Result<Vec<Event>, Error> {
    let client = cast.direct(member);
    let last = client.put(MARK, "").await?.revision();
    let mut watcher = client.watch("\0").from_key().from_revision(from).await?;
    let mut events = Vec::new();
    while let Some(event) = watcher.try_next().await? {
        let is_last = event.revision() == last;
        events.push(event);
        if is_last {
            break;
        }
    }
    Ok(events)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use cetera_etcd::KeyValue;

    /// A key written at a revision; with an empty value it is deleted.
    pub(in super::super) fn event(key: &'static str, value: &str, revision: i64) -> Event {
        let mut kv = KeyValue::default();
        (kv.key, kv.value, kv.mod_revision) = (key.into(), value.to_owned().into(), revision);
        if value.is_empty() { Event::Delete(kv) } else { Event::Put(kv) }
    }

    #[test]
    fn a_revision_that_is_left_out_is_noticed() {
        let events = |revisions: &[i64]| revisions.iter().map(|at| event("a", "x", *at)).collect::<Vec<_>>();
        assert_eq!(hole(1, &events(&[2, 2, 3, 4])), None);
        assert_eq!(hole(1, &events(&[3])), Some((1, 3)));
        assert_eq!(hole(4, &events(&[4, 6])), Some((4, 6)));
        assert_eq!(hole(4, &events(&[4, 5, 4])), Some((5, 4)));
    }

    #[test]
    fn keys_are_what_the_events_made_them() {
        let events = vec![event("a/1", "x", 2), event("b", "x", 3), event("a/2", "x", 4), event("a/1", "", 5)];
        let history = History { events, ..History::default() };
        assert_eq!(history.keys_at("a/", 4), BTreeMap::from([("a/1".into(), 2), ("a/2".into(), 4)]));
        assert_eq!(history.keys_at("a/", 5), BTreeMap::from([("a/2".into(), 4)]));
    }
}

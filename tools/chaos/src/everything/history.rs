//! Holds every change since the first revision, and checks the clients' journals and the members' keys against it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;

use cetera_etcd::{KeyValue, LeaseId};

use super::Result;
use super::journal::{Kind, Record};
use super::tutorial::{FENCED, LOCK};
use super::wait::ensure;

/// How much of each value is kept.
const VALUE_BYTES: usize = 1024;
/// How early a lease may seem to expire, because the members use another clock than the clients.
const CLOCK_SLACK_MS: i64 = 20;

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(super) struct Change {
    revision: i64,
    key: String,
    /// Zero for a delete.
    version: i64,
    lease: Option<LeaseId>,
    length: usize,
    value: String,
}

impl Change {
    pub(super) fn of(kv: &KeyValue) -> Change {
        Change {
            revision: kv.mod_revision,
            key: kv.key_str().into_owned(),
            version: kv.version,
            lease: kv.lease,
            length: kv.value.len(),
            value: String::from_utf8_lossy(&kv.value[..kv.value.len().min(VALUE_BYTES)]).into_owned(),
        }
    }

    fn matches(&self, record: &Record) -> bool {
        (self.revision, &self.key) == (record.number, &record.key)
            && record.tag.as_ref().map_or(self.version == 0, |tag| self.value.contains(tag))
    }
}

#[derive(Default)]
pub(super) struct History {
    changes: Vec<Change>,
    live: BTreeMap<String, Change>,
    /// When the last delete of each key was observed.
    deleted_ms: BTreeMap<String, i64>,
}

impl History {
    pub(super) fn revision(&self) -> i64 {
        self.changes.last().map_or(1, |change| change.revision)
    }

    /// Adds the next event of a watch of all keys. Fails if the watch has skipped or repeated one.
    pub(super) fn push(&mut self, change: Change, now_ms: i64) -> Result {
        let (last, version) = (self.revision(), self.live.get(&change.key).map_or(0, |live| live.version));
        let follows = if change.version == 0 { version > 0 } else { change.version == version + 1 };
        if !follows || !(last..=last + 1).contains(&change.revision) {
            return Err(format!("after revision {last} and version {version}, the watch delivered {change:?}").into());
        }
        if change.version == 0 {
            self.live.remove(&change.key);
            self.deleted_ms.insert(change.key.clone(), now_ms);
        } else {
            self.live.insert(change.key.clone(), change.clone());
        }
        self.changes.push(change);
        Ok(())
    }

    fn since(&self, revision: i64) -> &[Change] {
        &self.changes[self.changes.partition_point(|change| change.revision < revision)..]
    }

    pub(super) fn check_writes(&self, records: &[Record]) -> Result {
        for record in records.iter().filter(|record| record.kind == Kind::Wrote) {
            if !self.since(record.number).first().is_some_and(|change| change.matches(record)) {
                return Err(format!("an acknowledged write was lost: {record:?}").into());
            }
        }
        Ok(())
    }

    pub(super) fn check_watch(&self, records: &[Record]) -> Result {
        let (mut prefix, mut remaining) = ("", self.changes[..0].iter());
        for record in records {
            if record.kind == Kind::Watch {
                (prefix, remaining) = (&record.key, self.since(record.number).iter());
            } else if record.kind == Kind::Event {
                let expected = remaining.find(|change| change.key.starts_with(prefix));
                if !expected.is_some_and(|change| change.matches(record)) {
                    return Err(format!("a watch delivered {record:?} instead of {expected:?}").into());
                }
            }
        }
        Ok(())
    }

    pub(super) fn check_leases(&self, records: &[Record]) -> Result {
        for Record { number, key, .. } in records.iter().filter(|record| record.kind == Kind::Renewed) {
            let early_ms = number - self.deleted_ms.get(key).ok_or(format!("the lease of {key} never expired"))?;
            ensure(early_ms <= CLOCK_SLACK_MS, format!("the lease of {key} expired {early_ms} ms early"))?;
        }
        Ok(())
    }

    /// Checks that the lock was acquired only while it was free, and that only its holder passed the fence.
    pub(super) fn check_fence(&self) -> Result {
        let mut holder = None;
        for change in &self.changes {
            match &*change.key {
                LOCK if change.version == 0 => holder = None,
                LOCK if holder.is_none() => holder = Some(&change.value),
                FENCED if holder == Some(&change.value) => {}
                LOCK | FENCED => return Err(format!("the lock's holder was {holder:?} during {change:?}").into()),
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that `found` are exactly the keys at `revision`, in order.
    pub(super) fn check_keys(&self, revision: i64, found: &[Change]) -> Result {
        let earlier = self.changes.iter().take_while(|change| change.revision <= revision);
        let mut latest = BTreeMap::new();
        latest.extend(earlier.map(|change| (&change.key, change)));
        let expected: Vec<_> = latest.into_values().filter(|change| change.version > 0).collect();
        let mut pairs = (0..=expected.len()).map(|at| (found.get(at), expected.get(at).copied()));
        match pairs.find(|(found, expected)| found != expected) {
            Some((found, expected)) => Err(format!("the store has {found:?} instead of {expected:?}").into()),
            None => Ok(()),
        }
    }

    pub(super) fn save(&self, path: &Path) -> Result {
        let mut file = BufWriter::new(File::create(path)?);
        self.changes.iter().try_for_each(|change| writeln!(file, "{change:?}"))?;
        Ok(file.flush()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Row = (i64, &'static str, i64, &'static str);

    const ROWS: [Row; 4] = [(2, "a", 1, "x"), (3, "b", 1, "y"), (4, "a", 2, "z"), (5, "a", 0, "")];

    fn change(&(revision, key, version, value): &Row) -> Change {
        Change { revision, key: key.to_owned(), version, value: value.to_owned(), ..Change::default() }
    }

    fn history(rows: &[Row]) -> Result<History> {
        let mut history = History::default();
        rows.iter().try_for_each(|row| history.push(change(row), row.0 * 1000))?;
        Ok(history)
    }

    fn assert_verdicts(check: fn(&History, &[Record]) -> Result, valid: &str, invalid: &[&str]) {
        let records = |text: &str| text.split(',').map(|line| Record::parse(line).unwrap()).collect::<Vec<_>>();
        let history = history(&ROWS).unwrap();
        check(&history, &records(valid)).unwrap();
        for text in invalid {
            assert!(check(&history, &records(text)).is_err(), "{text}");
        }
    }

    #[test]
    fn a_gap_or_a_repetition_in_the_history_is_detected() {
        for rows in [[ROWS[0], ROWS[2]], [ROWS[0], ROWS[0]], [ROWS[0], (3, "b", 0, "")]] {
            assert!(history(&rows).is_err(), "{rows:?}");
        }
    }

    #[test]
    fn a_lost_write_is_detected() {
        let invalid = ["wrote 2 a z", "wrote 3 a y", "wrote 4 a", "wrote 5 a z", "wrote 6 a x"];
        assert_verdicts(History::check_writes, "wrote 2 a x,wrote 5 a", &invalid);
    }

    #[test]
    fn a_lost_repeated_or_invented_event_is_detected() {
        let invalid = ["watch 2 a,event 4 a z", "watch 2 a,event 2 a x,event 2 a x", "watch 3 a,event 3 b y"];
        assert_verdicts(History::check_watch, "watch 2 a,event 2 a x,event 4 a z,watch 5 a,event 5 a", &invalid);
    }

    #[test]
    fn a_lease_that_expires_early_or_never_is_detected() {
        assert_verdicts(History::check_leases, "renewed 5000 a", &["renewed 5100 a", "renewed 5000 b"]);
    }

    #[test]
    fn a_second_client_behind_the_fence_is_detected() {
        let handover = [(2, LOCK, 1, "go"), (3, LOCK, 0, ""), (4, LOCK, 1, "rust")];
        let passes = |rows: &[Row], last| history(&[rows, &[last]].concat()).unwrap().check_fence().is_ok();
        assert!(passes(&handover, (5, FENCED, 1, "rust")));
        assert!(!passes(&handover, (5, FENCED, 1, "go")));
        assert!(!passes(&handover, (5, LOCK, 2, "go")));
        assert!(!passes(&handover[..2], (4, FENCED, 1, "go")));
    }

    #[test]
    fn a_missing_stale_or_extra_key_is_detected() {
        let history = history(&ROWS).unwrap();
        let passes = |at, rows: &[Row]| history.check_keys(at, &rows.iter().map(change).collect::<Vec<_>>()).is_ok();
        assert!(passes(4, &[ROWS[2], ROWS[1]]) && passes(5, &[ROWS[1]]));
        assert!(!passes(4, &[ROWS[2]]) && !passes(4, &ROWS[..2]) && !passes(2, &ROWS[..2]));
    }
}

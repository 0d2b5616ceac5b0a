//! Counts the outcomes of an import, and formats them for people and scripts.

use crate::transfer::{keys, line, quoted};
use bytes::Bytes;

/// The number of skipped keys that are listed for each reason.
const EXAMPLES_MAX: usize = 10;

#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Outcome {
    Created,
    Overwritten,
    /// The key already has the same value.
    Unchanged,
    /// Skipped because the key has another value.
    Exists,
    /// Skipped because the key's lease no longer exists.
    LeaseGone,
}

impl Outcome {
    pub(super) fn is_write(self) -> bool {
        matches!(self, Outcome::Created | Outcome::Overwritten)
    }
}

#[derive(Default)]
pub(super) struct Summary {
    total: u64,
    dry_run: bool,
    created: u64,
    overwritten: u64,
    unchanged: u64,
    exists: Skipped,
    lease_gone: Skipped,
    /// The number of keys in a write that has no response.
    pub(super) unconfirmed: usize,
}

#[derive(Default)]
struct Skipped {
    count: u64,
    examples: Vec<Bytes>,
}

impl Summary {
    pub(super) fn new(total: u64, dry_run: bool) -> Summary {
        Summary { total, dry_run, ..Summary::default() }
    }

    pub(super) fn add(&mut self, outcome: Outcome, key: &Bytes) {
        match outcome {
            Outcome::Created => self.created += 1,
            Outcome::Overwritten => self.overwritten += 1,
            Outcome::Unchanged => self.unchanged += 1,
            Outcome::Exists => self.exists.add(key),
            Outcome::LeaseGone => self.lease_gone.add(key),
        }
    }

    pub(super) fn progress(&self) -> String {
        let done = self.created + self.overwritten + self.unchanged + self.skipped();
        format!("Processed {done} of {}", keys(self.total))
    }

    /// Describes the state of an import that stopped early.
    pub(super) fn incomplete(&self) -> String {
        if self.dry_run || (self.created + self.overwritten == 0 && self.unconfirmed == 0) {
            return "Nothing was written.".to_owned();
        }
        let doubt = match self.unconfirmed {
            0 => String::new(),
            count => format!(" Up to {count} more may have been written."),
        };
        format!("{}: {}.{doubt} It is safe to run the import again.", self.progress(), self.counts())
    }

    pub(super) fn text(&self) -> String {
        let title = if self.dry_run { "Dry run (nothing was written). Checked" } else { "Processed" };
        let exists = self.exists.text("the cluster has another value; use --overwrite to replace it");
        let lease_gone = self.lease_gone.text("the lease is gone; use --leases drop to import without leases");
        format!("{title} {}: {}\n{exists}{lease_gone}", keys(self.total), self.counts())
    }

    pub(super) fn json(&self) -> String {
        let Summary { total, dry_run, created, overwritten, unchanged, .. } = self;
        let examples: Vec<_> = self.exists.json("exists").chain(self.lease_gone.json("lease_gone")).collect();
        format!(
            "{{\"dry_run\":{dry_run},\"keys\":{total},\"created\":{created},\"overwritten\":{overwritten},\
             \"unchanged\":{unchanged},\"skipped\":{},\"skipped_exists\":{},\"skipped_lease_gone\":{},\
             \"skipped_examples\":[{}]}}\n",
            self.skipped(),
            self.exists.count,
            self.lease_gone.count,
            examples.join(",")
        )
    }

    fn skipped(&self) -> u64 {
        self.exists.count + self.lease_gone.count
    }

    fn counts(&self) -> String {
        let Summary { created, overwritten, unchanged, .. } = self;
        let (would, skipped) = (if self.dry_run { "would be " } else { "" }, self.skipped());
        format!("{created} {would}created, {overwritten} overwritten, {unchanged} unchanged, {skipped} skipped")
    }
}

impl Skipped {
    fn add(&mut self, key: &Bytes) {
        self.count += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(key.clone());
        }
    }

    fn text(&self, reason: &str) -> String {
        if self.count == 0 {
            return String::new();
        }
        let mut text = format!("Skipped {} because {reason}:\n", keys(self.count));
        text.extend(self.examples.iter().map(|key| format!("  {}\n", quoted(key))));
        match self.count - self.examples.len() as u64 {
            0 => text,
            more => format!("{text}  and {more} more\n"),
        }
    }

    fn json(&self, reason: &'static str) -> impl Iterator<Item = String> {
        self.examples.iter().map(move |key| format!(r#"{{{},"reason":"{reason}"}}"#, line::field("key", key)))
    }
}

//! Reads what a client has observed. Each record is a line of the form `KIND NUMBER KEY [TAG]`; other lines are logs.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use super::Result;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Kind {
    /// A write was acknowledged with this revision.
    Wrote,
    /// A watch of this prefix starts at this revision. It starts again only if its history is no longer available.
    Watch,
    /// The watch delivered a change with this revision.
    Event,
    /// The key's lease was renewed until at least this Unix time, in milliseconds.
    Renewed,
    /// The fence refused a write by the client that had acquired the lock at this revision.
    Refused,
}

#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) kind: Kind,
    pub(super) number: i64,
    pub(super) key: String,
    /// The word that identifies a put's value. A delete has none.
    pub(super) tag: Option<String>,
}

impl Record {
    pub(super) fn parse(line: &str) -> Option<Record> {
        let mut words = line.split_whitespace().map(str::to_owned);
        let kind = match &*words.next()? {
            "wrote" => Kind::Wrote,
            "watch" => Kind::Watch,
            "event" => Kind::Event,
            "renewed" => Kind::Renewed,
            "refused" => Kind::Refused,
            _ => return None,
        };
        Some(Record { kind, number: words.next()?.parse().ok()?, key: words.next()?, tag: words.next() })
    }
}

pub(super) struct Journal {
    pub(super) name: &'static str,
    pub(super) records: Vec<Record>,
    file: BufReader<File>,
    partial_line: String,
}

impl Journal {
    pub(super) fn open(dir: &Path, name: &'static str) -> Result<Journal> {
        let file = BufReader::new(File::open(dir.join(format!("{name}.log")))?);
        Ok(Journal { name, records: Vec::new(), file, partial_line: String::new() })
    }

    /// Reads the records that were added since the last call.
    pub(super) fn refresh(&mut self) -> Result {
        while self.file.read_line(&mut self.partial_line)? > 0 && self.partial_line.ends_with('\n') {
            self.records.extend(Record::parse(&std::mem::take(&mut self.partial_line)));
        }
        Ok(())
    }

    pub(super) fn of(&self, kind: Kind) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.iter().filter(move |record| record.kind == kind)
    }
}

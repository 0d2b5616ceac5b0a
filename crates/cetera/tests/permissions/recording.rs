//! What a real etcd answered, written down for where there is none.
//!
//! A file has a paragraph for each row of the table: its name, and below it each answer, after the cells that got it. A cell
//! in which Cetera answers otherwise on purpose has the row of the contract that says why: `Nobody/Grpc(A-20)`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;

use crate::permissions::answer::Answer;
use crate::permissions::cast::Caller;
use crate::permissions::differences::Difference;
use crate::permissions::side::Way;
use crate::permissions::table::Row;

/// Set: what is written down is written anew.
const ANEW: &str = "RECORD";

/// What each header begins with, and how the files say that. The ids come of an address that is always the same.
const IDS: [&str; 2] = ["\"cluster_id\":\"11701000360937476151\",\"member_id\":\"6388509975005204352\",", "IDS "];

/// The answers of one test.
pub(crate) struct Recording {
    path: PathBuf,
    text: String,
    /// By row, then by cell.
    answers: BTreeMap<String, BTreeMap<String, String>>,
    /// What etcd says now, in the order of the table.
    heard: Vec<(String, Vec<(String, String)>)>,
}

fn name(row: &Row) -> String {
    format!("{} {}", row.path, row.what)
}

fn cell(caller: Caller, way: Way) -> String {
    format!("{caller:?}/{way:?}")
}

impl Recording {
    /// Reads the file of this name. One that is not there holds nothing.
    pub(crate) fn open(file: &str) -> Recording {
        let path = PathBuf::from(format!("{}/tests/permissions/recorded/{file}.txt", env!("CARGO_MANIFEST_DIR")));
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        // Status responses name the patch release that was recorded.
        let text = text.replace(r#""version":"3.7.4""#, &format!(r#""version":"{}""#, cetera_args::VERSION));
        let mut answers = BTreeMap::<String, BTreeMap<String, String>>::new();
        let mut row = String::new();
        for line in text.lines() {
            match line.strip_prefix("  ").and_then(|line| line.split_once(" = ")) {
                Some((cells, answer)) => {
                    let answer = answer.replace(IDS[1], IDS[0]);
                    let cells = cells.split(' ').map(|cell| cell.split('(').next().unwrap_or(cell));
                    let cells = cells.map(|cell| (cell.to_owned(), answer.clone()));
                    answers.entry(row.clone()).or_default().extend(cells);
                }
                None => line.clone_into(&mut row),
            }
        }
        Recording { path, text, answers, heard: Vec::new() }
    }

    /// What is written down of a cell.
    pub(crate) fn answer(&self, row: &Row, caller: Caller, way: Way) -> Answer {
        let said = self.answers.get(&name(row)).and_then(|answers| answers.get(&cell(caller, way)));
        Answer::recorded(said.cloned().unwrap_or_else(|| format!("nothing that was recorded: {ANEW}=1 does")))
    }

    /// Takes down what etcd says, and the row of the contract if Cetera says something else.
    pub(crate) fn hear(&mut self, row: &Row, caller: Caller, way: Way, answer: &Answer, other: Option<&str>) {
        let (name, mut cell, said) = (name(row), cell(caller, way), answer.said().to_owned());
        if let Some(contract) = other {
            let _ = write!(cell, "({contract})");
        }
        match self.heard.last_mut() {
            Some((last, answers)) if *last == name => answers.push((cell, said)),
            _ => {
                assert!(self.heard.iter().all(|(other, _)| *other != name), "two rows are called {name}");
                self.heard.push((name, vec![(cell, said)]));
            }
        }
    }

    /// With a real etcd: what it says otherwise than is written down.
    pub(crate) fn check(&self) -> Option<String> {
        let text = self.heard.iter().map(|(name, answers)| paragraph(name, answers)).collect::<String>();
        if text.is_empty() || Difference::unmarked(&text) == Difference::unmarked(&self.text) {
            return None;
        }
        if std::env::var_os(ANEW).is_some() {
            std::fs::write(&self.path, text).expect("written");
            return None;
        }
        let mut lines = text.lines().zip(self.text.lines().chain(std::iter::repeat("")));
        let line = lines.find(|(now, then)| now != then);
        Some(format!("{} is not what etcd says; {ANEW}=1 writes it anew: {line:?}", self.path.display()))
    }
}

fn paragraph(name: &str, answers: &[(String, String)]) -> String {
    let mut paragraph = format!("{name}\n");
    let mut rest = answers.iter().collect::<Vec<_>>();
    while let Some((_, said)) = rest.first().copied() {
        let (same, others) = rest.into_iter().partition::<Vec<_>, _>(|(_, other)| other == said);
        let cells = same.iter().map(|(cell, _)| cell.as_str()).collect::<Vec<_>>().join(" ");
        let _ = writeln!(paragraph, "  {cells} = {}", said.replace(IDS[0], IDS[1]));
        rest = others;
    }
    paragraph
}

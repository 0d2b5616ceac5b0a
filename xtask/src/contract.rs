//! Checks that every cited row ID is defined in `docs/contract`, and finds the tests for each row.
//!
//! A row is a table line whose first cell is an ID. A test or recorded script covers the rows that it cites. A row's
//! last cell may also name a test, as in `crates/state/src/id.rs::a_test`, or give a reason after "No test: ".

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::path::Path;
use std::{fs, io};

use crate::shell::{self, Result, say};

/// The directory that defines the rows.
const PAGES: &str = "docs/contract/";
/// The directories to search for citations, in addition to the Markdown files in the repository root.
const PLACES: [&str; 8] = ["conformance", "crates", "docs", "fuzz", "scripts", "testscripts", "tools", "xtask"];
/// Directories of generated or binary files.
const NOT_READ: [&str; 3] = ["corpus", "findings", "target"];
/// Names that look like row IDs.
const NAMES: [&str; 6] = ["PQ-1", "SHA-1", "SSH-2", "UTF-8", "UTF-16", "UTF-32"];
/// The script runner's tests cite rows only as sample input, so they cover none.
const RUNNER: &str = "tools/parity/";
/// This file's tests cite undefined rows.
const MYSELF: &str = "xtask/src/contract.rs";

/// Prints each row with its tests, then runs [`check`].
pub(crate) fn command(args: &[String]) -> Result {
    if !args.is_empty() {
        return Err("usage: cargo xtask contract".to_owned());
    }
    say(&read()?.shown());
    check()
}

/// Fails if a cited ID is undefined, or if a row has neither a test nor a reason for lacking one.
pub(crate) fn check() -> Result {
    read()?.judge()
}

fn read() -> Result<Contract> {
    Ok(Contract::read(&files().map_err(|error| error.to_string())?))
}

/// The contents of text files, keyed by their path from the repository root.
type Files = BTreeMap<String, String>;

pub(crate) fn files() -> io::Result<Files> {
    let (root, mut files) = (shell::root(), Files::new());
    for place in PLACES {
        collect(&root, place, &mut files)?;
    }
    for entry in fs::read_dir(&root)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.ends_with(".md") {
            files.insert(name.clone(), fs::read_to_string(root.join(name))?);
        }
    }
    Ok(files)
}

fn collect(root: &Path, folder: &str, files: &mut Files) -> io::Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{folder}/{name}");
        let kind = entry.file_type()?;
        if kind.is_symlink() {
            // The link's target is read at its own path.
            continue;
        }
        if kind.is_dir() {
            if !name.starts_with('.') && !NOT_READ.contains(&name.as_str()) {
                collect(root, &path, files)?;
            }
        } else if matches!(name.rsplit_once('.').map_or("", |(_, kind)| kind), "" | "go" | "md" | "rs" | "toml" | "txt")
        {
            // Skip binary files.
            files.extend(String::from_utf8(fs::read(entry.path())?).ok().map(|text| (path, text)));
        }
    }
    Ok(())
}

/// A row ID, such as `KV-12`.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Id {
    letters: String,
    number: u32,
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.letters, self.number)
    }
}

impl Id {
    /// Parses one to three capital letters, a hyphen and one or two digits.
    fn read(word: &str) -> Option<Id> {
        let (letters, digits) = word.split_once('-')?;
        let good = (1..=3).contains(&letters.len())
            && letters.bytes().all(|byte| byte.is_ascii_uppercase())
            && (1..=2).contains(&digits.len())
            && !NAMES.contains(&word);
        good.then_some(Id { letters: letters.to_owned(), number: digits.parse().ok()? })
    }

    /// Returns the IDs that a line cites, expanding ranges such as `KV-1 to KV-7` and `KV-1..KV-7`.
    fn all(line: &str) -> Vec<Id> {
        let of_word = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let (mut found, mut last, mut at) = (Vec::new(), None::<(Id, usize)>, 0);
        while let Some(start) = line[at..].find(of_word).map(|skipped| at + skipped) {
            at = line[start..].find(|c| !of_word(c)).map_or(line.len(), |len| start + len);
            let Some(id) = Id::read(&line[start..at]) else { continue };
            if let Some((first, end)) = last.filter(|(first, _)| first.letters == id.letters)
                && matches!(&line[end..start], " to " | "..")
            {
                found.extend((first.number + 1..id.number).map(|number| Id { number, ..first.clone() }));
            }
            found.push(id.clone());
            last = Some((id, at));
        }
        found
    }
}

/// A row's location and test coverage.
#[derive(Default)]
struct Row {
    page: String,
    /// The tests and scripts that cover the row.
    shown_by: BTreeSet<String>,
    /// The stated reason for having no test, or empty.
    reason: String,
}

#[derive(Default)]
struct Contract {
    rows: BTreeMap<Id, Row>,
    wrong: Vec<String>,
}

impl Contract {
    fn read(files: &Files) -> Contract {
        let mut contract = Contract::default();
        for (path, text) in files.iter().filter(|(path, _)| path.starts_with(PAGES)) {
            text.lines().for_each(|line| contract.define(path, line, files));
        }
        for (path, text) in files.iter().filter(|(path, _)| *path != MYSELF) {
            contract.cite(path, text);
        }
        for (id, row) in &contract.rows {
            let wrong = match (row.shown_by.is_empty(), row.reason.is_empty()) {
                (true, true) => format!("{id} has no test, and {} does not say why", row.page),
                (false, false) => format!("{id} has a test, and {} says it has none", row.page),
                _ => continue,
            };
            contract.wrong.push(wrong);
        }
        contract
    }

    /// Adds the row that a line defines, if any.
    fn define(&mut self, page: &str, line: &str, files: &Files) {
        let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let (Some(id), true) = (Id::read(cells[0]), line.starts_with('|')) else { return };
        let last = cells[cells.len() - 1].trim_end_matches('|').trim_end();
        let reason = last.split_once("No test: ").map_or("", |(_, reason)| reason).to_owned();
        let mut row = Row { page: page.to_owned(), reason, ..Row::default() };
        let quoted = last.split('`').filter(|quoted| quoted.contains('/'));
        for (file, test) in quoted.filter_map(|quoted| quoted.split_once("::")) {
            let heads = [format!("fn {test}("), format!("func {test}(")];
            if files.get(file).is_some_and(|text| heads.iter().any(|head| text.contains(head))) {
                row.shown_by.insert(format!("{file} {test}"));
            } else {
                self.wrong.push(format!("{page}: {id} names {file}::{test}, which does not exist"));
            }
        }
        if let Some(before) = self.rows.insert(id.clone(), row) {
            self.wrong.push(format!("{id} is defined in {} and in {page}", before.page));
        }
    }

    /// Records the IDs that a file cites.
    fn cite(&mut self, path: &str, text: &str) {
        let lines: Vec<&str> = text.lines().collect();
        let tests_begin = first_line_of_tests(path, &lines);
        for (at, line) in lines.iter().enumerate() {
            for id in Id::all(line) {
                match self.rows.get_mut(&id) {
                    Some(row) if at >= tests_begin => {
                        row.shown_by.insert(format!("{path}{}", test_at(&lines, at)));
                    }
                    Some(_) => {}
                    None => self.wrong.push(format!("{path}:{}: no row of {PAGES} defines {id}", at + 1)),
                }
            }
        }
    }

    fn shown(&self) -> String {
        let mut text = String::new();
        for (id, row) in &self.rows {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{id}  {}", row.page);
            row.shown_by.iter().for_each(|test| text += &format!("    {test}\n"));
        }
        text += "\nWithout a test:\n";
        for (id, row) in self.rows.iter().filter(|(_, row)| row.shown_by.is_empty()) {
            text += &format!("    {id}  {}\n", row.reason);
        }
        text
    }

    fn judge(&self) -> Result {
        if !self.wrong.is_empty() {
            return Err(format!("the contract check failed:\n  {}", self.wrong.join("\n  ")));
        }
        let tested = self.rows.values().filter(|row| !row.shown_by.is_empty()).count();
        say(&format!("all cited contract rows exist; {tested} of {} rows have a test\n", self.rows.len()));
        Ok(())
    }
}

/// Returns the index of the first line of test code, or the line count if there is none.
fn first_line_of_tests(path: &str, lines: &[&str]) -> usize {
    let whole = path.contains("/tests/") || path.ends_with("/tests.rs");
    if path.starts_with("testscripts/") || path.starts_with("conformance/go/") || whole && !path.starts_with(RUNNER) {
        return 0;
    }
    let module = |pair: &[&str]| pair[0] == "#[cfg(test)]" && pair[1].starts_with("mod ") && pair[1].ends_with('{');
    lines.windows(2).position(module).filter(|_| !path.starts_with(RUNNER)).unwrap_or(lines.len())
}

/// Returns a space and the name of the function that a line belongs to: the next function for a doc comment, otherwise
/// the preceding one. Returns an empty string for a module comment.
fn test_at(lines: &[&str], at: usize) -> String {
    let name = |line: &&str| {
        let (before, rest) = line.split_once("fn ").or_else(|| line.split_once("func "))?;
        let is_code = !before.contains("//") && !before.contains('"');
        rest.split_once('(').filter(|_| is_code).map(|(name, _)| format!(" {name}"))
    };
    let line = lines[at].trim_start();
    if line.starts_with("//!") {
        return String::new();
    }
    let above = line.starts_with("///") || lines[at].starts_with("//");
    let found = if above { lines[at..].iter().find_map(name) } else { lines[..=at].iter().rev().find_map(name) };
    found.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "\
| Row | etcd | Source | Cetera |
| --- | --- | --- | --- |
| KV-1 | a | `b` | |
| KV-2 | a, as in KV-1 | `b` | Differs. Test: `crates/a/src/lib.rs::other` |
| KV-3 | a | `b` | No test: a gap |
";
    const CODE: &str = "\
/// KV-3, in UTF-8.
fn code() {}

#[cfg(test)]
mod tests {
    /// KV-1.
    #[test]
    fn shows() {}

    #[test]
    fn other() {}
}
";

    fn made_of(page: &str, code: &str) -> Contract {
        let files =
            [("docs/contract/kv.md", page), ("crates/a/src/lib.rs", code), ("testscripts/a.txt", "# rows: KV-1\n")];
        Contract::read(&files.map(|(path, text)| (path.to_owned(), text.to_owned())).into())
    }

    fn cited(line: &str) -> String {
        Id::all(line).iter().map(Id::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn ids_are_parsed_from_lists_and_ranges() {
        assert_eq!(cited("# rows: KV-13, TX-2"), "KV-13 TX-2");
        assert_eq!(cited("(KV-1 to KV-3; etcd `x`), Q-3..Q-5."), "KV-1 KV-2 KV-3 Q-3 Q-4 Q-5");
        assert_eq!(cited("W-1 to L-3"), "W-1 L-3");
        assert_eq!(cited("UTF-8, SHA-256, FNV-1a, P-521, x-W-1, KV-1_a, é-1"), "");
    }

    #[test]
    fn a_row_has_the_tests_that_cite_it_or_that_it_names() {
        let contract = made_of(PAGE, CODE);
        assert_eq!(contract.wrong, [""; 0]);
        assert_eq!(
            contract.shown(),
            "KV-1  docs/contract/kv.md\n    crates/a/src/lib.rs shows\n    testscripts/a.txt\n\
             KV-2  docs/contract/kv.md\n    crates/a/src/lib.rs other\n\
             KV-3  docs/contract/kv.md\n\nWithout a test:\n    KV-3  a gap\n"
        );
    }

    #[test]
    fn inconsistencies_are_reported() {
        let contract =
            made_of(&PAGE.replace("No test: a gap", ""), &CODE.replace("KV-3", "KV-4").replace("other", "gone"));
        assert_eq!(
            contract.wrong,
            [
                "docs/contract/kv.md: KV-2 names crates/a/src/lib.rs::other, which does not exist",
                "crates/a/src/lib.rs:1: no row of docs/contract/ defines KV-4",
                "KV-2 has no test, and docs/contract/kv.md does not say why",
                "KV-3 has no test, and docs/contract/kv.md does not say why",
            ]
        );
        let twice = made_of(&format!("{PAGE}| KV-1 | a | `b` | No test: a gap |\n"), CODE);
        assert_eq!(twice.wrong.len(), 2, "{:?}", twice.wrong);
    }
}

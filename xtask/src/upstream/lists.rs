//! Reads the lists of tests in `conformance/upstream`. Each line has a suite, a test and, except in `ci.txt`, a reason.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::suites::{MODULE, Suite, Test};
use crate::shell::{self, Result};

#[derive(Default)]
pub(super) struct Lists {
    /// The tests that depend on etcd's internals, each with the only subtest that may fail, if the line names one.
    pub(super) exceptions: BTreeMap<Test, Option<String>>,
    /// The tests that real etcd also fails or skips.
    pub(super) baseline: BTreeSet<Test>,
    /// The tests that `--ci` runs.
    pub(super) ci: BTreeSet<Test>,
}

impl Lists {
    /// Reads the lists. Every line must name one of `tests`, except for real etcd, which lacks the tests of Cetera's
    /// own features.
    pub(super) fn read(tests: &[Test], is_real_etcd: bool) -> Result<Lists> {
        let read = |file: &str, needs_reason| {
            let text = fs::read_to_string(shell::root().join(MODULE).join(file)).map_err(|error| error.to_string());
            let text = text.map(|text| if is_real_etcd { known_lines(&text, tests) } else { text });
            text.and_then(|text| parse(&text, tests, needs_reason)).map_err(|error| format!("{MODULE}/{file}: {error}"))
        };
        Ok(Lists {
            exceptions: read("exceptions.txt", true)?,
            baseline: read("baseline.txt", true)?.into_keys().collect(),
            ci: read("ci.txt", false)?.into_keys().collect(),
        })
    }
}

fn known_lines(text: &str, tests: &[Test]) -> String {
    text.split_inclusive('\n').filter(|line| parse(line, tests, false).is_ok()).collect()
}

/// Returns the listed tests, each with the full name of a subtest if its line names one.
fn parse(text: &str, tests: &[Test], needs_reason: bool) -> Result<BTreeMap<Test, Option<String>>> {
    let mut listed = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        let (suite, name) = (words.next().and_then(Suite::parse), words.next().unwrap_or_default());
        let is_named = |test: &&Test| name == test.name || name.starts_with(&format!("{}/", test.name));
        let Some(test) = tests.iter().filter(|test| Some(test.suite) == suite).find(is_named) else {
            return Err(format!("line {number} names no test: {line}"));
        };
        if needs_reason && words.next().is_none() {
            return Err(format!("line {number} gives no reason for {test}"));
        }
        if listed.insert(test.clone(), (name != test.name).then(|| name.to_owned())).is_some() {
            return Err(format!("line {number} repeats {test}"));
        }
    }
    Ok(listed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tests() -> [Test; 2] {
        ["TestA", "TestAB"].map(|name| Test { suite: Suite::E2e, name: name.to_owned() })
    }

    #[test]
    fn a_line_names_a_test_or_a_subtest() {
        let [a, ab] = tests();
        let listed = parse("# Comment\n\ne2e TestAB  Reads bbolt.\ne2e TestA/sub  Reads the WAL.\n", &tests(), true);
        assert_eq!(listed, Ok([(a, Some("TestA/sub".to_owned())), (ab, None)].into()));
    }

    #[test]
    fn lines_for_missing_tests_can_be_dropped() {
        assert_eq!(known_lines("e2e TestGone\ne2e TestA\n", &tests()), "e2e TestA\n");
    }

    #[test]
    fn invalid_lines_are_rejected() {
        for (text, error) in [
            ("e2e TestGone why", "line 1 names no test: e2e TestGone why"),
            ("common TestA why", "line 1 names no test: common TestA why"),
            ("e2e TestA", "line 1 gives no reason for e2e TestA"),
            ("e2e TestA why\ne2e TestA/sub why", "line 2 repeats e2e TestA"),
        ] {
            assert_eq!(parse(text, &tests(), true), Err(error.to_owned()));
        }
    }
}

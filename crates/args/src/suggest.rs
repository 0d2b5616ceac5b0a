//! Suggests alternatives to an unknown command or flag.

use super::Command;
use crate::program::{full_name, is_cetera};
use cetera_formats as go;
use std::collections::BTreeSet;

const DISTANCE: usize = 2;
/// Many flags share a word, and a longer list would not help.
const FLAGS_MAX: usize = 4;

/// Groups of words that commands, or other tools, use for the same operation.
const SYNONYMS: [&[&str]; 7] = [
    &["del", "delete", "remove", "revoke", "rm", "unset"],
    &["put", "add", "create", "grant", "mk", "set", "write"],
    &["get", "cat", "read", "show"],
    &["ls", "dir", "keys", "list", "tree"],
    &["status", "health", "info"],
    &["rev", "revision", "to-revision"],
    &["write-out", "format", "json", "output"],
];

/// Returns a question such as "did you mean `status`?", or `None` if none of `names` resembles `typed`.
pub fn did_you_mean<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let near: Vec<String> = nearest(typed, names).iter().map(|name| format!("`{name}`")).collect();
    (!near.is_empty()).then(|| format!("did you mean {}?", near.join(" or ")))
}

/// Returns the end of an error about the flag `typed`, such as "; did you mean `--prefix`?". It is empty if none of
/// `names` resembles the flag, and under the names of etcd's tools.
pub fn did_you_mean_flag<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let near = nearest(&typed.replace('_', "-"), names);
    let near: Vec<String> = near.iter().take(FLAGS_MAX).map(|name| format!("`--{name}`")).collect();
    if near.is_empty() || !is_cetera() { String::new() } else { format!("; did you mean {}?", near.join(" or ")) }
}

pub(super) fn unknown_command(path: &[&'static Command], typed: &str) -> String {
    let (parent, quoted) = (path[path.len() - 1], go::quote(go::redact_value(typed).as_bytes()));
    let mut text = format!("unknown command {quoted} for \"{}\"", full_name(path));
    if is_cetera() {
        text.extend(did_you_mean(typed, parent.children.iter().map(Command::name)).map(|it| format!("; {it}")));
        return text;
    }
    let near = cobra_suggestions(parent, typed);
    if !near.is_empty() {
        text += "\n\nDid you mean this?\n";
        text.extend(near.iter().map(|name| format!("\t{name}\n")));
    }
    text
}

/// Returns the best matches in alphabetical order: synonyms, or else completions, or else the closest spellings,
/// or else names that share a part.
fn nearest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let typed = typed.to_lowercase();
    let synonyms = SYNONYMS.into_iter().find(|group| group.contains(&typed.as_str())).unwrap_or_default();
    let rank = |name: &str| {
        if name == typed {
            Some((0, 0))
        } else if synonyms.contains(&name) {
            Some((1, 0))
        } else if typed.len() > 1 && name.starts_with(&typed) {
            Some((2, 0))
        } else {
            let edits = if is_transposed(&typed, name) { 1 } else { distance(&typed, name) };
            let shares_part = name.ends_with(&format!("-{typed}")) || (name.len() > 3 && typed.starts_with(name));
            (edits <= DISTANCE.min(typed.len() / 2)).then_some((3, edits)).or(shares_part.then_some((4, 0)))
        }
    };
    let ranked: BTreeSet<_> = names.into_iter().filter_map(|name| Some((rank(name)?, name))).collect();
    let best = ranked.first().map(|(rank, _)| *rank);
    ranked.into_iter().filter(|(rank, _)| Some(*rank) == best).map(|(_, name)| name).collect()
}

/// Returns the commands that etcd's tools suggest.
fn cobra_suggestions(parent: &Command, typed: &str) -> Vec<&'static str> {
    let lower = typed.to_lowercase();
    let like = |command: &&Command| {
        let name = command.name().to_lowercase();
        // A name as short as `ls` is near most short words, and would change etcdctl's suggestions for them.
        let limit = if command.needs_full_name { DISTANCE.min(name.len() / 2) } else { DISTANCE };
        distance(&lower, &name) <= limit || name.starts_with(&lower)
    };
    parent.children.iter().filter(like).map(Command::name).collect()
}

/// Returns whether swapping two adjacent letters turns `typed` into `name`.
fn is_transposed(typed: &str, name: &str) -> bool {
    (1..name.len()).any(|at| {
        let mut swapped = name.as_bytes().to_vec();
        swapped.swap(at - 1, at);
        swapped == typed.as_bytes()
    })
}

/// Returns the Levenshtein distance.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, c) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, d) in b.iter().enumerate() {
            let replaced = diagonal + usize::from(c != *d);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_best_matches_are_suggested() {
        let names = ["get", "put", "del", "du", "ls", "lease", "status", "start", "status", "compaction"];
        for (typed, expected) in [
            ("staus", &["status"][..]),
            ("gte", &["get"]),
            ("GET", &["get"]),
            ("set", &["put"]),
            ("rm", &["del"]),
            ("list", &["ls"]),
            ("compact", &["compaction"]),
            ("sta", &["start", "status"]),
            ("dance", &[]),
            ("x", &[]),
            ("", &[]),
        ] {
            assert_eq!(nearest(typed, names), expected, "{typed}");
        }
    }

    #[test]
    fn distances() {
        assert_eq!(distance("putt", "put"), 1);
        assert_eq!(distance("l", "del"), 2);
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("putt", "auth"), 2);
    }
}

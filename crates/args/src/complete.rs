//! Computes candidates for the shell completion scripts.

use cetera_formats::is_control;

use super::parse::{find, first_word, known_flags};
use super::{Command, Flag, Invocation, Kind};

/// The hidden command that requests completions, as in Cobra.
pub(super) const WORD: &[u8] = b"__complete";
/// Cobra's directives, which end the output and say whether to complete file names.
const FILES: &str = ":0\n";
const NO_FILES: &str = ":4\n";
const NO_FILES_OR_SPACE: &str = ":6\n";
/// The variable that a script sets if it quotes candidates. Other scripts, such as Cobra's, may evaluate them.
const QUOTES: &str = "CETERA_COMPLETION_QUOTES";

/// The values of enumerated flags.
const VALUES: [(&str, &[&str]); 5] = [
    ("write-out", &["fields", "json", "protobuf", "simple", "table"]),
    ("load", &["s", "m", "l", "xl"]),
    ("consistency", &["l", "s"]),
    ("order", &["ASCEND", "DESCEND"]),
    ("sort-by", &["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"]),
];

/// Returns the completions of the last word, one per line, each followed by a tab and a description.
pub fn answer(root: &'static Command, mut words: Vec<Vec<u8>>) -> String {
    let last = words.pop().unwrap_or_default();
    let last = String::from_utf8_lossy(&last).into_owned();
    // PowerShell passes an empty word as `""`.
    let last = if last == "\"\"" { "" } else { last.as_str() };
    let before = words.last().map(|word| String::from_utf8_lossy(word).into_owned());
    let (path, rest) = find(root, words);
    let flags = known_flags(&path);
    let named = |text: &str| match text.strip_prefix("--") {
        Some(name) => flags.find(name).copied(),
        None => text.strip_prefix('-')?.chars().next_back().and_then(|letter| flags.find_letter(letter)).copied(),
    };
    let found: Vec<(String, &str)> = match (last.split_once('='), before.as_deref().and_then(named)) {
        (Some((flag, value)), _) if flag.starts_with('-') => values(named(flag), value),
        (_, Some(flag)) if flag.kind != Kind::Bool => values(Some(flag), last),
        _ if last.starts_with('-') => {
            let flags = flags.all().map(|flag| (format!("--{}", flag.name), flag.usage));
            flags.filter(|(name, _)| name.starts_with(last)).collect()
        }
        _ if first_word(&path, &rest).is_some() => Vec::new(),
        _ if let Some(complete) = path[path.len() - 1].complete => {
            let found = Invocation::parse(&path, rest).map(|invocation| complete(&invocation, last.as_bytes()));
            return untrusted(found.unwrap_or_default());
        }
        _ => {
            let children = path[path.len() - 1].children.iter().map(|child| {
                let page = crate::program::page(&[&path[..], &[child]].concat());
                (child.name().to_string(), page.map_or(child.short, |(_, page)| page.summary))
            });
            children.filter(|(name, _)| name.starts_with(last)).collect()
        }
    };
    let lines: String = found.iter().map(|(word, about)| format!("{word}\t{about}\n")).collect();
    lines + if found.is_empty() { FILES } else { NO_FILES }
}

/// Returns the completion script of `program`, or `None` if the shell is not supported.
pub fn script(shell: &str, program: &str) -> Option<String> {
    let script = match shell {
        "bash" => include_str!("completion/cetera.bash"),
        "zsh" => include_str!("completion/cetera.zsh"),
        "fish" => include_str!("completion/cetera.fish"),
        "powershell" => include_str!("completion/cetera.ps1"),
        _ => return None,
    };
    Some(script.replace("cetera", program))
}

/// Formats candidates that come from a server, without those that the shell or the terminal could interpret.
fn untrusted(found: Vec<Vec<u8>>) -> String {
    let quotes = std::env::var_os(QUOTES).is_some();
    let is_safe = |c: char| !is_control(c) && (quotes || c.is_alphanumeric() || "/._-:=+@%".contains(c));
    let found = found.into_iter().filter_map(|word| String::from_utf8(word).ok());
    // A leading `-` would make a flag, and some shells do not quote a leading `~`.
    let found: Vec<String> = found.filter(|word| word.chars().all(is_safe) && !word.starts_with(['-', '~'])).collect();
    let lines: String = found.iter().map(|word| format!("{word}\t\n")).collect();
    lines + if found.iter().any(|word| word.ends_with('/')) { NO_FILES_OR_SPACE } else { NO_FILES }
}

fn values(flag: Option<Flag>, begun: &str) -> Vec<(String, &'static str)> {
    let known = VALUES.iter().find(|(name, _)| flag.is_some_and(|flag| flag.name == *name));
    let known = known.into_iter().flat_map(|(_, values)| values.iter());
    known.filter(|value| value.starts_with(begun)).map(|value| (value.to_string(), "")).collect()
}

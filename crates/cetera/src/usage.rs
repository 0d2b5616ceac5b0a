//! Implements the commands that describe `cetera` itself: `help`, `version` and shell completion.

use std::ffi::OsString;

use cetera_args::{Command, completion_script, print, warn_ignored};
use cetera_config::flags::table::SECTIONS;

const COMMANDS: [&str; 8] = ["backup", "config", "ctl", "dev", "gateway", "grpc-proxy", "migrate", "util"];

/// Rewrites the short forms: `help COMMAND`, `version`, and a client command without `ctl`.
pub(crate) fn expand(mut args: Vec<OsString>) -> Vec<OsString> {
    let word = |at: usize| args.get(at).and_then(|word| word.to_str()).unwrap_or_default();
    match (word(0), word(1)) {
        ("help", topic) if COMMANDS.contains(&topic) || is_client_command(topic) => {
            args.push("--help".into());
            return expand(args.split_off(1));
        }
        (command @ ("help" | "version"), _) => {
            let rest: Vec<_> = args[1..].iter().map(|word| word.as_encoded_bytes().to_vec()).collect();
            warn_ignored(&rest, if command == "help" { "no such help topic" } else { "version takes no arguments" });
            return vec![format!("--{command}").into()];
        }
        ("__complete", "ctl" | "util") if args.len() > 2 => args.swap(0, 1),
        ("__complete", command) if args.len() > 2 && is_client_command(command) => args.insert(0, "ctl".into()),
        (command, _) if is_client_command(command) => args.insert(0, "ctl".into()),
        _ => {}
    }
    args
}

/// Runs `cetera completion SHELL`.
pub(crate) fn completion(args: &[OsString]) -> i32 {
    const USAGE: &str = "Usage: cetera completion bash|zsh|fish|powershell\n";
    let text = match args {
        [flag] if flag == "--help" || flag == "-h" => Some(USAGE.to_owned()),
        [shell] => completion_script(&shell.to_string_lossy(), "cetera"),
        _ => None,
    };
    let Some(text) = text else {
        eprint!("{USAGE}");
        return 2;
    };
    i32::from(print(text.as_bytes()).is_err())
}

/// Prints the commands or server flags that complete the last word, in the format of [`cetera_args::complete`].
pub(crate) fn complete(words: &[OsString]) -> i32 {
    let last = words.last().map(|word| word.to_string_lossy()).unwrap_or_default();
    let candidates: Vec<String> = match words.len() {
        _ if last.starts_with('-') => {
            SECTIONS.iter().flat_map(|section| section.flags).map(|flag| format!("--{}", flag.name)).collect()
        }
        1 => COMMANDS.into_iter().chain(cetera_ctl::commands().iter().map(Command::name)).map(str::to_owned).collect(),
        _ => Vec::new(),
    };
    let lines: String =
        candidates.into_iter().filter(|word| word.starts_with(&*last)).map(|word| word + "\t\n").collect();
    let directive = if lines.is_empty() { ":0\n" } else { ":4\n" };
    i32::from(print((lines + directive).as_bytes()).is_err())
}

/// Returns whether a command line that starts with `word` is meant for `cetera ctl`.
fn is_client_command(word: &str) -> bool {
    let is_command = cetera_ctl::commands().iter().any(|command| command.name() == word);
    (is_command && !matches!(word, "help" | "version" | "completion")) || word.split('=').next() == Some("--endpoints")
}

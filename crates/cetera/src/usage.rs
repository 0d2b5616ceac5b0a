//! Prints the help and the usage errors that belong to no command table: the first page, the topics and the server's.

use std::ffi::OsString;

use cetera_args::exit::ERROR;
use cetera_args::program::as_typed;
use cetera_args::report::note;
use cetera_args::{did_you_mean, did_you_mean_flag};
use cetera_config::flags::table::SECTIONS;
use cetera_config::flags::{Stop, Values};
use cetera_formats::{quote, redact_value};

use crate::commands::{self, MANUAL};

const HEADER: &str = "\
Cetera is a distributed key-value store, compatible with etcd 3.7.

Usage: cetera [flags]   Start a server (by default at http://localhost:2379)
       cetera COMMAND   Run a command; add --help for its flags and examples";

const EXAMPLES: &str = "\
Examples:
  # Run a local cluster until you press Ctrl-C
  cetera dev

  # In another terminal, write a key and read it
  cetera put greeting hello
  cetera get greeting";

/// The commands with which other programs start their server.
const SERVER_WORDS: [&str; 4] = ["run", "serve", "server", "start"];
/// The exit code of the server for a usage error.
const MISUSED: i32 = 2;

/// Returns the start of `cetera --help`, which the server continues with its flags.
pub(crate) fn overview() -> String {
    as_typed(&format!("{HEADER}{}\n\n{EXAMPLES}\n\n", MANUAL.by_task(|_| true)))
}

/// Prints a page of the manual that states its own usage, and returns the exit code.
pub(crate) fn page(command: &str) -> i32 {
    let topic = if SERVER_WORDS.contains(&command) { "serve" } else { command };
    let Some(page) = MANUAL.page(topic) else { return unknown_command(command) };
    let text = format!("{}{}\n\n{}\n", page.about(""), MANUAL.subcommands(topic), page.examples());
    cetera_args::print(text.as_bytes()).map_or_else(|exit| exit.code, |()| 0)
}

/// Reports an unknown command, and returns the exit code.
pub(crate) fn unknown_command(word: &str) -> i32 {
    let advice = if SERVER_WORDS.contains(&word) {
        Some("to start a server, run `cetera` without a command; see `cetera help serve`".to_owned())
    } else if MANUAL.page(word).is_some() {
        Some(format!("see `cetera help {word}`"))
    } else {
        did_you_mean(word, commands::names()).or_else(|| {
            let nested = MANUAL.pages().filter(|page| page.name() == word).map(|page| format!("`{}`", page.command));
            nested.reduce(|all, next| format!("{all} or {next}")).map(|all| format!("did you mean {all}?"))
        })
    };
    let advice = advice.map(|advice| format!("; {}", as_typed(&advice))).unwrap_or_default();
    let word = quote(redact_value(word).as_bytes());
    report(&format!("unknown command {word}{advice}"), "`cetera help` lists the commands");
    ERROR
}

/// Reports the server's `error` about a word among its flags, and returns the exit code.
pub(crate) fn stray_argument(error: &str) -> i32 {
    report(error, "a command must come first, and a boolean flag takes its value after `=`; see `cetera help`");
    ERROR
}

/// Reports an unknown server flag in `args`, and returns the exit code.
pub(crate) fn unknown_server_flag(args: &[OsString]) -> Option<i32> {
    let Err(Stop::Usage(error)) = Values::defaults().parse(args, &mut Vec::new()) else { return None };
    // The server explains a malformed value, prints its version for `-V`, and expands the image's default command.
    let is_unknown = |name: &&str| !["V", "listen-all-if-unconfigured"].contains(name);
    let name = error.strip_prefix("flag provided but not defined: -").filter(is_unknown)?;
    let server = SECTIONS.iter().flat_map(|section| section.flags).map(|flag| flag.name).chain(["help", "help-all"]);
    // A misspelled flag of the client can hide the command that follows it.
    let has_command = args.iter().any(|word| word.to_str().and_then(commands::find).is_some());
    let client = cetera_ctl::root().persistent.iter().map(|flag| flag.name).filter(|_| has_command);
    let advice = match commands::is_client_flag(&format!("--{name}")) {
        true => "; it is a flag of the client commands".to_owned(),
        false => did_you_mean_flag(name, server.chain(client)),
    };
    report(&(error + &advice), "`cetera --help-all` lists the server's flags, and `cetera help` the commands");
    Some(MISUSED)
}

/// Reports that the argument of `command` is not one of `choices`, and returns the exit code.
pub(crate) fn bad_choice(command: &str, typed: Option<&OsString>, choices: &[&str]) -> i32 {
    let advice = typed.and_then(|word| did_you_mean(word.to_str()?, choices.iter().copied()));
    let advice = advice.map(|advice| format!("; {advice}")).unwrap_or_default();
    misused(command, &format!("{command} expects {}{advice}", choices.join(" or ")))
}

/// Reports a usage error of `command`, and returns the exit code.
pub(crate) fn misused(command: &str, error: &str) -> i32 {
    report(error, &cetera_args::usage_hint(&format!("cetera {command}")));
    MISUSED
}

fn report(error: &str, hint: &str) {
    note(format_args!("Error: {error}\nHint: {}", as_typed(hint)));
}

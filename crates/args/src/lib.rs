//! Parses command lines and prints help as Go's Cobra does, with the same messages. Under the name `cetera`,
//! help and errors have their own style; see [`program`].
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.

#![forbid(unsafe_code)]

mod complete;
pub mod exit;
mod flag;
mod help;
mod humanize;
pub mod log;
mod parse;
pub mod program;
pub mod report;
mod suggest;
mod table;
mod warning;

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;

pub use complete::{answer as complete, script as completion_script};
pub use flag::{Flag, Kind, Values};
pub use help::options;
pub use humanize::bytes as bytes_text;
pub use parse::{Invocation, command_position, find, parse_line};
pub use suggest::{did_you_mean, did_you_mean_flag};
pub use table::{draw as table_text, draw_left as left_table_text, draw_narrow as narrow_table_text};
pub use warning::{silence_warnings, warn, warn_always, warn_ignored};

use cetera_formats::{message, report_line};

use crate::exit::{BAD_ARGS, ERROR, Exit};
use crate::program::{full_name, is_cetera};

/// The etcd release that the tools report as their version.
pub const VERSION: &str = "3.7.5";
/// The API version of that release.
pub const API_VERSION: &str = "3.7";

pub type Run = fn(&Invocation) -> Result<(), Exit>;
/// Returns the candidates for a partly typed argument.
pub type Complete = fn(&Invocation, &[u8]) -> Vec<Vec<u8>>;

/// A node in the command tree.
pub struct Command {
    /// The name and arguments, such as `get [options] <key> [range_end]`.
    pub usage: &'static str,
    pub short: &'static str,
    pub long: &'static str,
    /// The examples that etcd's tools show, one per line. Those of `cetera` are in its [`program::Manual`].
    pub example: &'static str,
    /// The group under which the parent lists this command, if any.
    pub group: &'static str,
    /// The subcommand groups, in help order.
    pub groups: &'static [&'static str],
    pub flags: &'static [Flag],
    /// Flags that subcommands inherit.
    pub persistent: &'static [Flag],
    /// Omits the `persistent` flags from help. [`options`] still lists them.
    pub hides_persistent: bool,
    /// The handler; `None` if the command only has subcommands.
    pub run: Option<Run>,
    /// Completes the first argument, in place of file names.
    pub complete: Option<Complete>,
    /// Disallows abbreviations, so that a command that etcd lacks makes none of etcd's ambiguous.
    pub needs_full_name: bool,
    pub children: &'static [Command],
    /// On a root, selects etcdutl's style: help shows only the usage, and an error is repeated after the usage.
    pub is_terse: bool,
}

impl Command {
    /// The defaults, for struct update syntax.
    pub const EMPTY: Command = Command {
        usage: "",
        short: "",
        long: "",
        example: "",
        group: "",
        groups: &[],
        flags: &[],
        persistent: &[],
        hides_persistent: false,
        run: None,
        complete: None,
        needs_full_name: false,
        children: &[],
        is_terse: false,
    };

    /// Creates a command that has a handler and no subcommands.
    pub const fn new(usage: &'static str, short: &'static str, run: Run) -> Command {
        Command { usage, short, run: Some(run), ..Command::EMPTY }
    }

    pub const fn group(self, group: &'static str) -> Command {
        Command { group, ..self }
    }

    pub const fn flags(self, flags: &'static [Flag]) -> Command {
        Command { flags, ..self }
    }

    /// Returns the first word of the usage.
    pub fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }

    /// Finds a subcommand by name or unique prefix (contract T-3).
    fn child(&self, name: &[u8]) -> Option<&Command> {
        if let Some(exact) = self.children.iter().find(|c| c.name().as_bytes() == name) {
            return Some(exact);
        }
        let mut like = self.children.iter().filter(|c| !c.needs_full_name && c.name().as_bytes().starts_with(name));
        like.next().filter(|_| like.next().is_none())
    }
}

/// Runs the command that `args` (without the program name) select, prints any error, and returns the exit code.
pub fn main(root: &'static Command, args: Vec<OsString>) -> i32 {
    main_with(root, args, |_| ())
}

/// Like [`main`], and calls `explain` after it has printed an error.
pub fn main_with(root: &'static Command, args: Vec<OsString>, explain: fn(&Exit)) -> i32 {
    let Err(exit) = run(root, args.into_iter().map(OsStringExt::into_vec).collect()) else { return 0 };
    if let Some(text) = &exit.text {
        report::note(format_args!("Error: {text}"));
    }
    explain(&exit);
    exit.code
}

/// Finds the command, parses its flags and runs it.
pub fn run(root: &'static Command, args: Vec<Vec<u8>>) -> Result<(), Exit> {
    if let Some((first, words)) = args.split_first()
        && first == complete::WORD
    {
        return print(complete::answer(root, words.to_vec()).as_bytes());
    }
    let (path, rest) = find(root, args);
    let command = path[path.len() - 1];
    if is_cetera()
        && !command.children.is_empty()
        && let Some(at) = parse::word_position(&path, &rest).filter(|at| rest[*at] != b"help")
    {
        // Report the first mistake: an unknown flag hides the command, and an unknown command has no flags.
        return match Invocation::parse(&path, rest[..at].to_vec()) {
            Ok(_) => unknown_command(&path, &rest[at]),
            Err(error) => fail(&path, &error),
        };
    }
    if path.len() == 1
        && let Some(word) = parse::first_word(&path, &rest)
    {
        return unknown_command(&path, word);
    }
    let invocation = match Invocation::parse(&path, rest) {
        Ok(invocation) => invocation,
        Err(error) => return fail(&path, &error),
    };
    let shows_help = command.run.is_none() || invocation.flags.bool("help");
    // The arguments may contain a password, so these messages do not repeat them all.
    if shows_help && !command.children.is_empty() && invocation.args.first().is_some_and(|word| word != b"help") {
        return unknown_command(&path, &invocation.args[0]);
    }
    if invocation.flags.bool("help") && !invocation.args.is_empty() && !root.is_terse {
        warn("ignoring the arguments because of -h or --help; put -- before an argument that starts with -");
    }
    match command.run {
        Some(run) if !shows_help => run(&invocation)
            .map_err(|exit| if exit.code == BAD_ARGS { exit.hint(usage_hint(&full_name(&path))) } else { exit }),
        _ => print(help::help(&invocation.path).as_bytes()),
    }
}

/// Fails for a `word` that is not a subcommand of the last command in `path` (contract T-41).
fn unknown_command(path: &[&'static Command], word: &[u8]) -> Result<(), Exit> {
    let text = suggest::unknown_command(path, &String::from_utf8_lossy(word));
    if is_cetera() {
        return Err(Exit::error(text).hint(format_args!("`{} --help` lists the commands", full_name(path))));
    }
    print_failure(path[0], &text, &format!("Run '{} --help' for usage.\n", full_name(path)))
}

/// Returns the hint that follows a usage error of `command`, which starts with the program's name.
pub fn usage_hint(command: &str) -> String {
    format!("`{command} --help` shows the usage and examples")
}

pub fn run_help(invocation: &Invocation) -> Result<(), Exit> {
    let root = invocation.path[0];
    let (path, rest) = find(root, invocation.args.clone());
    if !path[path.len() - 1].children.is_empty() && !rest.is_empty() {
        if is_cetera() {
            return unknown_command(&path, &rest[0]);
        }
        let topic: Vec<_> = rest.iter().map(|a| format!("`{}`", report_line(&String::from_utf8_lossy(a)))).collect();
        let _ = write!(std::io::stderr(), "Unknown help topic [{}]\n{}", topic.join(" "), help::usage(&path));
        return Err(Exit::silent(ERROR));
    }
    print(help::help(&path).as_bytes())
}

/// Writes to stdout and flushes.
pub fn print(bytes: &[u8]) -> Result<(), Exit> {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes)?;
    Ok(out.flush()?)
}

/// Fails with a usage error. Under the names of etcd's tools, also prints the command's usage.
pub fn misused(invocation: &Invocation, error: &str) -> Result<(), Exit> {
    fail(&invocation.path, error)
}

fn fail(path: &[&'static Command], error: &str) -> Result<(), Exit> {
    if is_cetera() {
        return Err(Exit::error(error).hint(usage_hint(&full_name(path))));
    }
    print_failure(path[0], &message(error), &format!("{}\n", help::usage_after_error(path)))
}

fn print_failure(root: &Command, error: &str, usage: &str) -> Result<(), Exit> {
    let again = if root.is_terse { format!("Error: {error}\n") } else { String::new() };
    let _ = std::io::stderr().write_all(format!("Error: {error}\n{usage}{again}").as_bytes());
    Err(Exit::silent(ERROR))
}

/// Parses a command line without running it, for fuzzing. Returns the arguments, or the error and help text.
pub fn read(root: &'static Command, args: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String> {
    let (path, rest) = find(root, args);
    if path.len() == 1
        && let Some(word) = parse::first_word(&path, &rest)
    {
        return Err(suggest::unknown_command(&path, &String::from_utf8_lossy(word)));
    }
    match Invocation::parse(&path, rest) {
        Ok(invocation) => Ok(invocation.args),
        Err(error) => Err(format!("{error}{}{}", help::usage(&path), help::help(&path))),
    }
}

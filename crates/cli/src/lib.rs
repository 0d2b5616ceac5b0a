//! Commands and flags, parsed and explained as Go's cobra does it, texts included.

#![forbid(unsafe_code)]

mod complete;
pub mod exit;
mod flag;
mod help;
mod humanize;
mod parse;
mod suggest;
mod table;

pub use cetera_etcd::raw::redact_keys;
pub use complete::{answer as complete, script as completion_script};
pub use flag::{Flag, Kind, Values};
pub use help::options;
pub use humanize::bytes as bytes_text;
pub use parse::{Invocation, find, parse_line};
pub use table::draw as table_text;

use crate::exit::{ERROR, Exit};
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;

/// The etcd release that the tools report as their version.
pub const VERSION: &str = "3.7.4";
/// The API version of that release.
pub const API_VERSION: &str = "3.7";

/// What a command does.
pub type Run = fn(&Invocation) -> Result<(), Exit>;

/// One command of the tree.
pub struct Command {
    /// Its name and what it takes: `get [options] <key> [range_end]`.
    pub usage: &'static str,
    /// One line.
    pub short: &'static str,
    /// More lines, or nothing.
    pub long: &'static str,
    /// How it is called, line by line, or nothing.
    pub example: &'static str,
    /// The group it is listed under by its parent, or nothing.
    pub group: &'static str,
    /// The groups of its children, in the order of help.
    pub groups: &'static [&'static str],
    /// Its own flags.
    pub flags: &'static [Flag],
    /// Flags it shares with its children.
    pub persistent: &'static [Flag],
    /// What it does; a command without this only has children.
    pub run: Option<Run>,
    /// Its children, in the order in which they are suggested.
    pub children: &'static [Command],
    /// Of a root: help is the usage alone, and what is wrong with a call is said once more behind it, as etcdutl does.
    pub is_terse: bool,
}

impl Command {
    /// Nothing set.
    pub const EMPTY: Command = Command {
        usage: "",
        short: "",
        long: "",
        example: "",
        group: "",
        groups: &[],
        flags: &[],
        persistent: &[],
        run: None,
        children: &[],
        is_terse: false,
    };

    /// The first word of its usage.
    pub fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }

    /// The child of this name, or the only one whose name starts so (contract T-3).
    fn child(&self, name: &[u8]) -> Option<&Command> {
        if let Some(exact) = self.children.iter().find(|c| c.name().as_bytes() == name) {
            return Some(exact);
        }
        let mut like = self.children.iter().filter(|c| c.name().as_bytes().starts_with(name));
        like.next().filter(|_| like.next().is_none())
    }
}

/// Runs the command that `args` (without the program name) select, prints any error, and returns the exit code.
pub fn main(root: &'static Command, args: Vec<OsString>) -> i32 {
    let args = args.into_iter().map(OsStringExt::into_vec).collect();
    match run(root, args) {
        Ok(()) => 0,
        Err(Exit { code, text: None }) => code,
        Err(Exit { code, text: Some(text) }) => {
            // Nothing is left to do about a closed stderr.
            let _ = writeln!(std::io::stderr(), "Error: {}", redact_keys(&text));
            code
        }
    }
}

/// Finds the command, reads its flags and runs it.
pub fn run(root: &'static Command, args: Vec<Vec<u8>>) -> Result<(), Exit> {
    if let Some((first, words)) = args.split_first()
        && first == complete::WORD
    {
        return print(complete::answer(root, words.to_vec()).as_bytes());
    }
    let (path, rest) = find(root, args);
    let command = path[path.len() - 1];
    if path.len() == 1
        && let Some(word) = parse::first_word(&path, &rest)
    {
        let word = String::from_utf8_lossy(word);
        let text = suggest::unknown_command(root, &word);
        return fail(root, &text, &format!("Run '{} --help' for usage.\n", root.name()));
    }
    let invocation = match Invocation::parse(path, rest) {
        Ok(invocation) => invocation,
        Err((path, error)) => return fail(root, &error, &format!("{}\n", help::usage(&path))),
    };
    match command.run {
        Some(run) if !invocation.flags.bool("help") => run(&invocation),
        _ => print(help::help(&invocation.path).as_bytes()),
    }
}

/// `help [command]`.
pub fn run_help(invocation: &Invocation) -> Result<(), Exit> {
    let root = invocation.path[0];
    let (path, rest) = find(root, invocation.args.clone());
    if path.len() == 1 && !rest.is_empty() {
        let topic: Vec<_> = rest.iter().map(|a| format!("`{}`", String::from_utf8_lossy(a))).collect();
        // Nothing is left to do about a closed stderr.
        let _ = write!(std::io::stderr(), "Unknown help topic [{}]\n{}", topic.join(" "), help::usage(&path));
        return Ok(());
    }
    print(help::help(&path).as_bytes())
}

/// To stdout, at once.
pub fn print(bytes: &[u8]) -> Result<(), Exit> {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes)?;
    Ok(out.flush()?)
}

/// The command was not called as it must be: says why, and how it is called.
pub fn misused(invocation: &Invocation, error: &str) -> Result<(), Exit> {
    fail(invocation.path[0], error, &format!("{}\n", help::usage(&invocation.path)))
}

fn fail(root: &Command, error: &str, usage: &str) -> Result<(), Exit> {
    let error = redact_keys(error);
    let again = if root.is_terse { format!("Error: {error}\n") } else { String::new() };
    // Nothing is left to do about a closed stderr.
    let _ = std::io::stderr().write_all(format!("Error: {error}\n{usage}{again}").as_bytes());
    Err(Exit::silent(ERROR))
}

/// Reads a command line without running it, for fuzz targets: the words, or what is wrong, with the help it would print.
pub fn read(root: &'static Command, args: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String> {
    let (path, rest) = find(root, args);
    if path.len() == 1
        && let Some(word) = parse::first_word(&path, &rest)
    {
        return Err(suggest::unknown_command(root, &String::from_utf8_lossy(word)));
    }
    match Invocation::parse(path, rest) {
        Ok(invocation) => Ok(invocation.args),
        Err((path, error)) => Err(format!("{error}{}{}", help::usage(&path), help::help(&path))),
    }
}

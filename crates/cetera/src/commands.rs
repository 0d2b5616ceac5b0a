//! Lists the commands of `cetera`, and finds the one that a command line selects.
//!
//! Dispatch, help, suggestions, shell completion and the `dev` prompt all use this list.

use std::ffi::OsString;

use cetera_args::program::Manual;
use cetera_config::flags::Values;
use cetera_config::flags::table::SECTIONS;

/// The summary and the examples of every command.
pub(crate) const MANUAL: Manual = Manual(include_str!("manual.txt"));

/// The code that runs a command.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Handler {
    /// A command of `ctl`, typed without `ctl`.
    Client,
    Ctl,
    Dev,
    Util,
    Backup,
    Migrate,
    Config,
    Proxy,
    Help,
    Version,
    Completion,
}

/// A command's name and handler.
pub(crate) type Entry = (&'static str, Handler);

/// The commands that are separate tools.
pub(crate) const TOOLS: [Entry; 8] = [
    ("ctl", Handler::Ctl),
    ("dev", Handler::Dev),
    ("util", Handler::Util),
    ("backup", Handler::Backup),
    ("migrate", Handler::Migrate),
    ("config", Handler::Config),
    ("gateway", Handler::Proxy),
    ("grpc-proxy", Handler::Proxy),
];

#[derive(Debug, Eq, PartialEq)]
pub(crate) enum Selection {
    Server,
    Command(Handler),
    Unknown(String),
}

/// Returns the tools and the client's commands.
pub(crate) fn all() -> impl Iterator<Item = Entry> {
    TOOLS.into_iter().chain(cetera_ctl::commands().iter().map(|command| match command.name() {
        // Without `ctl`, these three describe `cetera` itself.
        name @ "help" => (name, Handler::Help),
        name @ "version" => (name, Handler::Version),
        name @ "completion" => (name, Handler::Completion),
        name => (name, Handler::Client),
    }))
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    all().map(|(name, ..)| name)
}

pub(crate) fn find(word: &str) -> Option<Handler> {
    all().find(|(name, ..)| *name == word).map(|(.., handler)| handler)
}

/// Formats the names of the client's commands by group, in lines that fit a terminal.
pub(crate) fn client_list(indent: usize) -> String {
    const COLUMNS: usize = 79;
    let root = cetera_ctl::root();
    let mut lines: Vec<String> = Vec::new();
    for command in root.groups.iter().flat_map(|group| root.children.iter().filter(move |it| it.group == *group)) {
        match lines.last_mut() {
            Some(line) if line.len() + command.name().len() < COLUMNS => *line += &format!(" {}", command.name()),
            _ => lines.push(" ".repeat(indent) + command.name()),
        }
    }
    lines.join("\n") + "\n"
}

/// Finds the command in `args`. If flags precede the name of a tool, moves the name to the front.
pub(crate) fn select(args: &mut [OsString]) -> Selection {
    let Some(first) = args.first().map(|first| first.to_string_lossy().into_owned()) else { return Selection::Server };
    if !first.starts_with('-') {
        return find(&first).map_or(Selection::Unknown(first), Selection::Command);
    }
    if Values::defaults().parse(args, &mut Vec::new()).is_ok() {
        return Selection::Server;
    }
    let (root, words) = (cetera_ctl::root(), bytes(args));
    let Some(at) = cetera_args::command_position(root, &words) else {
        // A service that passes `--debug` to the server must fail, instead of printing the client's help.
        return if flag_name(&first) == "--endpoints" {
            Selection::Command(Handler::Client)
        } else {
            Selection::Server
        };
    };
    let word = args[at].to_string_lossy().into_owned();
    let is_command = match (is_client_flag(&first), is_server_flag(&first)) {
        (true, false) => true,
        (false, true) => false,
        // The flag is shared or misspelled, so the word may be a value that is meant for the server.
        _ => find(&word).is_some(),
    };
    if !is_command {
        Selection::Server
    } else if let Some((.., handler)) = TOOLS.into_iter().find(|(name, ..)| *name == word) {
        args[..=at].rotate_right(1);
        Selection::Command(handler)
    } else if cetera_args::find(root, words).0.len() > 1 {
        Selection::Command(Handler::Client)
    } else {
        Selection::Unknown(word)
    }
}

/// Returns whether `argument` is one of the client's global flags, as in `--hex`, `-w` or `-wjson`.
pub(crate) fn is_client_flag(argument: &str) -> bool {
    let Some(name) = flag_name(argument).strip_prefix('-') else { return false };
    cetera_ctl::root().persistent.iter().any(|flag| match name.strip_prefix('-') {
        Some(name) => name == flag.name,
        // The server's flags may have a single dash, as in `-data-dir`.
        None => flag.letter.is_some_and(|letter| name.starts_with(letter)) && !name.contains('-'),
    })
}

pub(crate) fn is_server_flag(argument: &str) -> bool {
    let name = flag_name(argument).trim_start_matches('-');
    matches!(name, "h" | "help" | "help-all")
        || SECTIONS.iter().flat_map(|section| section.flags).any(|flag| flag.name == name)
}

pub(crate) fn bytes(args: &[OsString]) -> Vec<Vec<u8>> {
    args.iter().map(|word| word.as_encoded_bytes().to_vec()).collect()
}

fn flag_name(argument: &str) -> &str {
    argument.split_once('=').map_or(argument, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(line: &str) -> Selection {
        select(&mut line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn server_flags_select_the_server_even_if_a_value_is_a_command() {
        for line in [
            "",
            "--",
            "--name get",
            "-name get",
            "-data-dir del",
            "-wal-dir put --nope",
            "--auto-tls --name status",
            "--discovery-srv example.com --auto-tls --name dev",
            "--discovery-srv example.com --auto-tls --name m1 --nope",
            "--experimental-initial-corrupt-check --name user",
            "--force",
            "--debug",
            "--debug --name m1",
            "-nmae m1",
            "--help",
        ] {
            assert_eq!(selected(line), Selection::Server, "{line}");
        }
    }

    #[test]
    fn every_global_flag_may_precede_a_client_command() {
        for flag in cetera_ctl::root().persistent {
            let value = if flag.kind == cetera_args::Kind::Bool { "" } else { "1" };
            let short = flag.letter.map(|letter| [format!("-{letter} x"), format!("-{letter}x")]);
            let long = [format!("--{} {value}", flag.name), format!("--{}=1", flag.name)];
            for flag in long.iter().chain(short.iter().flatten()) {
                assert_eq!(selected(&format!("{flag} get k")), Selection::Command(Handler::Client), "{flag}");
            }
        }
    }

    #[test]
    fn names_are_unique() {
        assert_eq!(names().collect::<std::collections::BTreeSet<_>>().len(), names().count());
    }
}

//! Formats `--help` output.

use super::{Command, Flag, Kind};
use crate::program::{self, Manual, Page, as_typed};
use std::collections::BTreeMap;

const OPTIONS_HINT: &str =
    "Use \"etcdctl options\" for a list of global command-line options (applies to all commands).\n";

/// Ends the help text of a flag that etcd's tools lack.
const EXTENSION: &str = "(Cetera only)";

pub(super) fn help(path: &[&'static Command]) -> String {
    if let Some((manual, page)) = program::page(path) {
        return from_manual(path, manual, page);
    }
    if path[0].is_terse {
        return usage(path);
    }
    let command = path[path.len() - 1];
    let about = if command.long.is_empty() { command.short } else { command.long };
    let hint = if path[0].hides_persistent { OPTIONS_HINT } else { "" };
    format!("{}\n\n{}{hint}", about.trim_end(), usage(path))
}

/// Formats the help of a command under the name `cetera`.
fn from_manual(path: &[&'static Command], manual: Manual, page: Page) -> String {
    let (command, name) = (path[path.len() - 1], program::full_name(path));
    let arguments = match command.children {
        [] => command.usage[command.name().len()..].replace(" [options]", ""),
        _ => " <command>".to_owned(),
    };
    let mut text = format!("{}\n\nUsage:\n  {name} [flags]{arguments}", page.about(command.long));
    text += &match command.groups {
        [] => manual.subcommands(page.command),
        _ => manual.by_task(|name| command.children.iter().any(|child| child.name() == name)),
    };
    text += &format!("\n\n{}", page.examples());
    let reword = |flag: &Flag| {
        let usage = page.flag(flag.name).unwrap_or(flag.usage.trim_end_matches(EXTENSION).trim_end());
        Flag { usage, ..*flag }
    };
    let own: Vec<Flag> = command.flags.iter().chain(listed_persistent(command)).map(reword).collect();
    text += &format!("\n\nFlags:\n{}", flag_usages(&own.iter().collect::<Vec<_>>(), Some(page.name())));
    let inherited: Vec<&Flag> = path[..path.len() - 1].iter().flat_map(|c| listed_persistent(c)).collect();
    if !inherited.is_empty() {
        text += &format!("\nGlobal Flags:\n{}", flag_usages(&inherited, None));
    }
    if path[0].hides_persistent {
        text += &as_typed("\n`cetera options` lists the global flags, such as --endpoints, --user and -w.\n");
    }
    text
}

pub(super) fn usage(path: &[&'static Command]) -> String {
    usage_with(path, |_| true)
}

/// Formats the usage that follows an error. Under the name of one of etcd's tools, it lists only that tool's flags.
pub(super) fn usage_after_error(path: &[&'static Command]) -> String {
    usage_with(path, |flag| !(crate::warning::is_silent() && flag.usage.ends_with(EXTENSION)))
}

fn usage_with(path: &[&'static Command], is_listed: fn(&&Flag) -> bool) -> String {
    let command = path[path.len() - 1];
    let parents: String = path[..path.len() - 1].iter().map(|c| format!("{} ", c.name())).collect();
    let full_name = format!("{parents}{}", command.name());
    let own_flags: Vec<&Flag> = command.flags.iter().filter(is_listed).chain(listed_persistent(command)).collect();
    let help_for = (path.len() > 1 || command.is_terse).then(|| command.name());
    let has_flags = help_for.is_some() || !own_flags.is_empty();
    let inherited: Vec<&Flag> = path[..path.len() - 1].iter().flat_map(|c| listed_persistent(c)).collect();

    let mut text = String::from("Usage:");
    if command.run.is_some() {
        let flags = if has_flags { " [flags]" } else { "" };
        text += &format!("\n  {parents}{}{flags}", command.usage);
    }
    if !command.children.is_empty() {
        text += &format!("\n  {full_name} [command]");
    }
    if !command.example.is_empty() {
        let lines: String = command.example.lines().map(|line| format!("\n  {line}")).collect();
        text += &format!("\n\nExamples:{lines}");
    }
    if !command.children.is_empty() {
        text += &children(command);
    }
    if has_flags {
        text += &format!("\n\nFlags:\n{}", flag_usages(&own_flags, help_for).trim_end());
    }
    if !inherited.is_empty() {
        text += &format!("\n\nGlobal Flags:\n{}", flag_usages(&inherited, None).trim_end());
    }
    if !command.children.is_empty() {
        text += &format!("\n\nUse \"{full_name} [command] --help\" for more information about a command.");
    }
    text + "\n"
}

/// Lists the root's global flags.
pub fn options(root: &Command) -> String {
    let all: Vec<&Flag> = root.persistent.iter().collect();
    format!("The following options can be passed to any command:\n\n{}", flag_usages(&all, None))
}

/// Returns the flags that help lists for a command's subcommands as well as for the command.
fn listed_persistent(command: &Command) -> &'static [Flag] {
    if command.hides_persistent { &[] } else { command.persistent }
}

fn children(command: &Command) -> String {
    let mut sorted: Vec<&Command> = command.children.iter().collect();
    sorted.sort_by_key(|c| c.name());
    let width = sorted.iter().map(|c| c.name().len()).max().unwrap_or(0).max(11);
    let list = |group: &str| -> String {
        let members = sorted.iter().filter(|c| c.group == group);
        members.map(|c| format!("\n  {:width$} {}", c.name(), c.short)).collect()
    };
    if command.groups.is_empty() {
        return format!("\n\nAvailable Commands:{}", list(""));
    }
    let mut text = String::new();
    for group in command.groups {
        text += &format!("\n\n{group}{}", list(group));
    }
    text
}

/// Lists flags sorted by name and aligned. `help_for` adds `--help`.
fn flag_usages(flags: &[&Flag], help_for: Option<&str>) -> String {
    let mut lines: BTreeMap<&str, (String, String)> = flags.iter().map(|f| (f.name, (left(f), right(f)))).collect();
    if let Some(command) = help_for {
        lines.insert("help", ("  -h, --help".to_string(), format!("help for {command}")));
    }
    let width = lines.values().map(|(left, _)| left.len()).max().unwrap_or(0);
    lines.into_values().map(|(left, right)| format!("{left:width$}   {right}\n")).collect()
}

fn left(flag: &Flag) -> String {
    let letter = flag.letter.map_or("      ".to_string(), |l| format!("  -{l}, "));
    let kind = match flag.kind {
        Kind::Bool => "",
        Kind::Int => " int",
        Kind::Uint => " uint",
        Kind::Text => " string",
        Kind::Texts => " strings",
        Kind::Duration => " duration",
    };
    format!("{letter}--{}{kind}", flag.name)
}

fn right(flag: &Flag) -> String {
    let default = match (flag.kind, flag.default) {
        (_, "" | "0" | "false") if flag.kind != Kind::Text || flag.default.is_empty() => String::new(),
        (Kind::Text, default) => format!(" (default {})", cetera_formats::quote(default.as_bytes())),
        (Kind::Texts, default) => format!(" (default [{default}])"),
        (_, default) => format!(" (default {default})"),
    };
    format!("{}{default}", flag.usage)
}

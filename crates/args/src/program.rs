//! Records how the user invoked a command of `cetera`. Without that record, the tools print what etcd's tools print.

mod manual;

use std::sync::OnceLock;

pub use self::manual::{Manual, Page};
use crate::Command;

/// The name that the manual and the hints are written with.
const NAME: &str = "cetera";

static PROGRAM: OnceLock<Program> = OnceLock::new();

pub struct Program {
    /// The name of the executable, quoted for the shell.
    pub name: String,
    /// The word that the user typed for the root of the command tree, such as `ctl` or `util`.
    pub tool: Option<&'static str>,
    /// The commands that also work without `tool`.
    pub shortcuts: Vec<&'static str>,
    pub manual: Manual,
}

impl Program {
    /// Selects Cetera's help and errors for this process. Only the first call has an effect.
    pub fn install(self) {
        let _ = PROGRAM.set(self);
    }
}

pub fn is_cetera() -> bool {
    PROGRAM.get().is_some()
}

/// Rewrites each `cetera COMMAND` in `text` with the name that was typed. The text must not contain a user's data.
pub fn as_typed(text: &str) -> String {
    let Some(program) = PROGRAM.get() else { return text.to_owned() };
    let mut pieces = text.split(NAME);
    let mut out = pieces.next().unwrap_or_default().to_owned();
    for rest in pieces {
        let is_command = (out.is_empty() || out.ends_with([' ', '\n', '`', '(']))
            && (rest.is_empty() || rest.starts_with([' ', '\n', '`']));
        out += if is_command { &program.name } else { NAME };
        if let (true, Some(tool), Some(words)) = (is_command, program.tool, rest.strip_prefix(' '))
            && words.split([' ', '\n', '`']).next().is_some_and(|word| program.shortcuts.contains(&word))
        {
            out += &format!(" {tool}");
        }
        out += rest;
    }
    out
}

/// Returns the words that run the last command of `path`, such as `cetera ctl lease grant`.
pub fn full_name(path: &[&'static Command]) -> String {
    let root = match PROGRAM.get() {
        Some(program) => [Some(program.name.as_str()), program.tool],
        None => [Some(path[0].name()), None],
    };
    root.into_iter().flatten().chain(path[1..].iter().map(|it| it.name())).collect::<Vec<_>>().join(" ")
}

/// Returns the manual, and its page for the last command of `path`.
pub(crate) fn page(path: &[&'static Command]) -> Option<(Manual, Page)> {
    let program = PROGRAM.get()?;
    let is_shortcut = path.get(1).is_some_and(|first| program.shortcuts.contains(&first.name()));
    let words = program.tool.filter(|_| !is_shortcut).into_iter().chain(path[1..].iter().map(|it| it.name()));
    let command = words.collect::<Vec<_>>().join(" ");
    // A client flag without a command, as in `cetera --endpoints=HOST`, selects the root of `ctl`.
    Some((program.manual, program.manual.page(if command.is_empty() { "ctl" } else { &command })?))
}

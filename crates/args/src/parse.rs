//! Parses arguments into a command, flags and positional arguments.

use super::{Command, Flag, Kind, Values};
use crate::exit::Exit;
use crate::suggest::did_you_mean_flag;
use cetera_formats as go;

/// Every command has this flag; its help text is generated.
const HELP: Flag = Flag::bool("help", "").letter('h');

#[derive(Clone)]
pub struct Invocation {
    /// The commands from the root to the selected one.
    pub path: Vec<&'static Command>,
    pub flags: Values,
    pub args: Vec<Vec<u8>>,
    /// The number of arguments before `--`, if present.
    pub dash: Option<usize>,
}

impl Invocation {
    /// Parses the flags of the last command in `path`.
    ///
    /// Follows pflag: flags may appear anywhere before `--`, short flags combine, and only boolean values require `=`.
    pub fn parse(path: &[&'static Command], args: Vec<Vec<u8>>) -> Result<Invocation, String> {
        let (mut values, mut words, mut dash) = (known_flags(path), Vec::new(), None);
        let mut args = args.into_iter();
        while let Some(arg) = args.next() {
            if arg == b"--" {
                dash = Some(words.len());
                words.extend(args);
                break;
            }
            if arg.len() < 2 || arg[0] != b'-' {
                words.push(arg);
                continue;
            }
            match arg.strip_prefix(b"--") {
                Some(long) => set_long(&mut values, long, &mut args)?,
                None => {
                    let mut next = || args.next().map(|a| String::from_utf8_lossy(&a).into_owned());
                    set_letters(&mut values, &String::from_utf8_lossy(&arg[1..]), &mut next)?;
                }
            }
        }
        Ok(Invocation { path: path.to_vec(), flags: values, args: words, dash })
    }

    /// Fails with `error` unless there are exactly `count` positional arguments.
    pub fn require_args(&self, count: usize, error: &str) -> Result<(), Exit> {
        if self.args.len() == count { Ok(()) } else { Err(Exit::bad_args(error)) }
    }

    /// Warns about any positional arguments after the first `count`.
    pub fn warn_after_args(&self, count: usize) {
        let name = self.path[self.path.len() - 1].name();
        let reason = match count {
            0 => format!("{name} takes no arguments"),
            _ => format!("{name} takes at most {count} arguments; put quotes around an argument that contains spaces"),
        };
        let mut surplus = self.args.get(count..).unwrap_or_default().to_vec();
        // They may be the rest of a password, as in `--user name password`.
        if self.flags.changed("user") || self.flags.changed("password") {
            surplus.fill(go::MASK.into());
        }
        crate::warn_ignored(&surplus, &reason);
    }

    /// Warns about those of the flags `names` that are set.
    pub fn warn_about_flags(&self, names: &[&str], reason: &str) {
        for name in names.iter().filter(|name| self.flags.changed(name)) {
            crate::warn(format_args!("ignoring --{name}: {reason}"));
        }
    }

    /// Returns a positional argument as text.
    pub fn arg(&self, index: usize) -> String {
        String::from_utf8_lossy(&self.args[index]).into_owned()
    }
}

/// Parses `args` for a standalone command, as in interactive mode.
pub fn parse_line(command: &'static Command, args: Vec<Vec<u8>>) -> Result<Invocation, String> {
    Invocation::parse(&[command], args)
}

/// Returns a command's own and inherited flags.
pub(super) fn known_flags(path: &[&'static Command]) -> Values {
    let shared = path.iter().flat_map(|c| c.persistent);
    let own = path.last().into_iter().flat_map(|c| c.flags);
    Values::new(shared.chain(own).chain([&HELP]))
}

/// Resolves subcommands. Returns their path and the remaining arguments.
pub fn find(root: &'static Command, args: Vec<Vec<u8>>) -> (Vec<&'static Command>, Vec<Vec<u8>>) {
    let mut path = vec![root];
    let mut rest = args;
    while let Some(at) = word_position(&path, &rest)
        && let Some(child) = path[path.len() - 1].child(&rest[at])
    {
        rest.remove(at);
        path.push(child);
    }
    (path, rest)
}

/// Returns the index of the first argument that is neither a flag nor a flag's value.
pub fn command_position(root: &'static Command, args: &[Vec<u8>]) -> Option<usize> {
    word_position(&[root], args)
}

/// Returns the first positional argument.
pub(super) fn first_word<'a>(path: &[&'static Command], args: &'a [Vec<u8>]) -> Option<&'a [u8]> {
    word_position(path, args).map(|at| &args[at][..])
}

pub(super) fn word_position(path: &[&'static Command], args: &[Vec<u8>]) -> Option<usize> {
    let known = known_flags(path);
    let takes_next = |flag: Option<&Flag>| flag.is_none_or(|f| f.kind != Kind::Bool);
    let mut at = 0;
    while at < args.len() {
        let arg = String::from_utf8_lossy(&args[at]);
        if arg == "--" {
            return None;
        } else if let Some(long) = arg.strip_prefix("--") {
            at += usize::from(!long.contains('=') && takes_next(known.find(long)));
        } else if let Some(short) = arg.strip_prefix('-') {
            let letter = short.chars().next().filter(|_| short.len() == 1);
            at += usize::from(letter.is_some_and(|l| takes_next(known.find_letter(l))));
        } else if !arg.is_empty() {
            return Some(at);
        }
        at += 1;
    }
    None
}

fn set_long(values: &mut Values, arg: &[u8], rest: &mut impl Iterator<Item = Vec<u8>>) -> Result<(), String> {
    if matches!(arg.first(), Some(b'-' | b'=')) {
        return Err(format!("bad flag syntax: --{}", go::redact_flag(&String::from_utf8_lossy(arg))));
    }
    let mut parts = arg.splitn(2, |byte| *byte == b'=');
    let name = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let advice = || did_you_mean_flag(&name, values.all().map(|flag| flag.name));
    let flag = *values.find(&name).ok_or_else(|| format!("unknown flag: --{}{}", go::redact_flag(&name), advice()))?;
    let value = match parts.next() {
        Some(value) => value.to_vec(),
        None if flag.kind == Kind::Bool => b"true".to_vec(),
        None => rest.next().ok_or_else(|| format!("flag needs an argument: --{name}"))?,
    };
    set(values, &flag, &String::from_utf8_lossy(&value))?;
    values.keep_raw(flag.name, &value);
    Ok(())
}

fn set_letters(values: &mut Values, text: &str, next: &mut dyn FnMut() -> Option<String>) -> Result<(), String> {
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let all = rest;
        rest = &rest[letter.len_utf8()..];
        let unknown = || {
            // The user may have typed a long flag with one dash.
            let name = text.split('=').next().unwrap_or_default();
            let advice = match values.find(name) {
                None if crate::program::is_cetera() => "; put -- before arguments that start with a dash".to_owned(),
                long => did_you_mean_flag(name, long.map(|flag| flag.name)),
            };
            format!("unknown shorthand flag: '{letter}' in -{}{advice}", redact_letters(values, all))
        };
        let flag = *values.find_letter(letter).ok_or_else(unknown)?;
        if let Some(value) = rest.strip_prefix('=') {
            return set(values, &flag, value);
        }
        if flag.kind == Kind::Bool {
            set(values, &flag, "true")?;
        } else if !rest.is_empty() {
            return set(values, &flag, rest);
        } else {
            let value = next().ok_or_else(|| format!("flag needs an argument: '{letter}' in -{all}"))?;
            return set(values, &flag, &value);
        }
    }
    Ok(())
}

/// Returns unknown short flags without a possible password, such as that in `-pPASSWORD` or `-uNAME:PASSWORD`.
fn redact_letters(values: &Values, letters: &str) -> String {
    match letters.split_at_checked(1) {
        // This is a long flag with one dash.
        _ if values.find(letters.split('=').next().unwrap_or_default()).is_some() => go::redact_value(letters),
        Some((letter @ ("p" | "u"), rest)) if !rest.is_empty() => format!("{letter}{}", go::MASK),
        _ => go::redact_flag(letters),
    }
}

fn set(values: &mut Values, flag: &Flag, value: &str) -> Result<(), String> {
    values.set(flag.name, value).map_err(|why| {
        let name = match flag.letter {
            Some(letter) => format!("-{letter}, --{}", flag.name),
            None => format!("--{}", flag.name),
        };
        let expected = flag.expected().filter(|_| crate::program::is_cetera());
        let why = expected.map_or(why, |values| format!("expected {values}"));
        format!("invalid argument {} for \"{name}\" flag: {why}", go::quote(value.as_bytes()))
    })
}

//! From arguments to a command with flags and words.

use super::{Command, Flag, Kind, Values};
use cetera_go as go;

/// The flag every command has. Each shows it under its own name.
const HELP: Flag = Flag::bool("help", "").letter('h');

/// A command as it was called.
pub struct Invocation {
    /// From the root to the command itself.
    pub path: Vec<&'static Command>,
    /// Its flags, and those of its ancestors.
    pub flags: Values,
    /// The words that are not flags.
    pub args: Vec<Vec<u8>>,
    /// How many of them stood before `--`, if it was there.
    pub dash: Option<usize>,
}

impl Invocation {
    /// Reads the flags of the last command of `path`.
    pub fn parse(
        path: Vec<&'static Command>,
        args: Vec<Vec<u8>>,
    ) -> Result<Invocation, (Vec<&'static Command>, String)> {
        match parse_flags(known_flags(&path), args) {
            Ok((flags, args, dash)) => Ok(Invocation { path, flags, args, dash }),
            Err(error) => Err((path, error)),
        }
    }

    /// The words, as text.
    pub fn arg(&self, index: usize) -> String {
        String::from_utf8_lossy(&self.args[index]).into_owned()
    }
}

/// Reads the flags in `args` for one command on its own, as for a line typed into it.
pub fn parse_line(command: &'static Command, args: Vec<Vec<u8>>) -> Result<Invocation, String> {
    let path = vec![command];
    let (flags, args, dash) = parse_flags(known_flags(&path), args)?;
    Ok(Invocation { path, flags, args, dash })
}

/// A command's own flags and those its ancestors share.
pub(super) fn known_flags(path: &[&'static Command]) -> Values {
    let shared = path.iter().flat_map(|c| c.persistent);
    let own = path.last().into_iter().flat_map(|c| c.flags);
    Values::new(shared.chain(own).chain([&HELP]))
}

/// Walks down the tree along the words of `args`. Returns the path and what is left of them.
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

/// The first word of `args` that is no flag and no flag's value.
pub(super) fn first_word<'a>(path: &[&'static Command], args: &'a [Vec<u8>]) -> Option<&'a [u8]> {
    word_position(path, args).map(|at| &args[at][..])
}

fn word_position(path: &[&'static Command], args: &[Vec<u8>]) -> Option<usize> {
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

type Parsed = (Values, Vec<Vec<u8>>, Option<usize>);

/// pflag's rules: flags anywhere before `--`, letters joined, `=` optional except after flags without a value.
fn parse_flags(mut values: Values, args: Vec<Vec<u8>>) -> Result<Parsed, String> {
    let mut words = Vec::new();
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        if arg == b"--" {
            let dash = words.len();
            words.extend(args);
            return Ok((values, words, Some(dash)));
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
    Ok((values, words, None))
}

fn set_long(values: &mut Values, arg: &[u8], rest: &mut impl Iterator<Item = Vec<u8>>) -> Result<(), String> {
    if matches!(arg.first(), Some(b'-' | b'=')) {
        return Err(format!("bad flag syntax: --{}", String::from_utf8_lossy(arg)));
    }
    let mut parts = arg.splitn(2, |byte| *byte == b'=');
    let name = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let flag = *values.find(&name).ok_or_else(|| format!("unknown flag: --{name}"))?;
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
        let unknown = || format!("unknown shorthand flag: '{letter}' in -{all}");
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

fn set(values: &mut Values, flag: &Flag, value: &str) -> Result<(), String> {
    values.set(flag.name, value).map_err(|why| {
        let name = match flag.letter {
            Some(letter) => format!("-{letter}, --{}", flag.name),
            None => format!("--{}", flag.name),
        };
        format!("invalid argument {} for \"{name}\" flag: {why}", go::quote(value.as_bytes()))
    })
}

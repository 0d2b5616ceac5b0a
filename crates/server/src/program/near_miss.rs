//! Handles mistaken command lines under the name `cetera`.
//!
//! etcd starts a server for several of them. Cetera would also convert any etcd data in the default directory.

use std::ffi::OsString;

use cetera_config::flags::{Note, Stop, Values};

/// Stops a command line that etcd's rules accept, but that is not meant to start this server.
pub(super) fn check(arguments: &[OsString]) -> Result<(), Stop> {
    if matches!(arguments, [only] if only == "-v" || only == "--v" || only == "-V") {
        return Err(Stop::Version);
    }
    let mut notes = Vec::new();
    let parsed = Values::defaults().parse(arguments, &mut notes);
    if notes.contains(&Note::Ignored("config")) {
        return Err(Stop::Usage("--config does not read a configuration file; use --config-file".to_owned()));
    }
    // A flag that lacks its value takes the next word, as in `--data-dir --help`.
    let request = |word: &OsString| match word.to_str()?.strip_prefix('-')?.trim_start_matches('-') {
        "h" | "help" => Some(Stop::Help),
        "help-all" => Some(Stop::HelpAll),
        "version" if arguments.last() == Some(word) => Some(Stop::Version),
        _ => None,
    };
    arguments.iter().find_map(request).filter(|_| parsed.is_ok()).map_or(Ok(()), Err)
}

/// Adds the valid values to etcd's error about a malformed one.
pub(super) fn explain(mut stop: Stop, notes: &[Note]) -> Stop {
    // A configuration file replaces the variables that were read before it.
    let last = notes.iter().rfind(|note| matches!(note, Note::Expected(..) | Note::FromFile(_)));
    if let (Stop::Usage(error) | Stop::Failure(error), Some(Note::Expected(flag, values))) = (&mut stop, last) {
        *error += &format!("; --{flag} takes {values}");
    }
    stop
}

//! Implements `cetera config show`, which prints each effective setting with its source, and validates them.

use std::ffi::OsString;
use std::fmt::Write as _;

use super::{eprint, print, read_config, report_stop};
use crate::kubernetes::Pod;
use crate::member::preflight;
use cetera_config::flags::{self, Effect, Origin, Values};
use cetera_config::log_note;
use cetera_log as log;

const USAGE: &str = "Usage:

  cetera config show [flags]
    Print the configuration that a server would use with these flags, and the
    source of each value. Environment variables and --config-file apply as usual.
";

/// Runs `cetera config` and returns the exit code.
pub fn main(arguments: &[OsString]) -> i32 {
    match arguments.first().and_then(|word| word.to_str()) {
        // Warnings about the settings are plain text. Opening stderr cannot fail.
        Some("show") => drop(log::configure(log::Level::Info, log::Format::Terminal, &["stderr".to_owned()], None)),
        Some("-h" | "--help" | "help") => {
            print(USAGE);
            return 0;
        }
        _ => {
            eprint(USAGE);
            return 2;
        }
    }
    let mut notes = Vec::new();
    match read_config(&arguments[1..], &mut notes) {
        Ok(config) => {
            notes.iter().for_each(log_note);
            print(&table(&config.flags));
            let checked = Pod::from_env(&config).and_then(|pod| preflight::dry_run(config, pod.is_some()));
            let Err(error) = checked else { return 0 };
            eprint(&format!("Error: {}\n", explain(&cetera_formats::message(&error))));
            1
        }
        Err(stop) => report_stop(&stop, &notes),
    }
}

/// Describes a failed check. A permission error proves nothing about a server that runs as another user.
fn explain(error: &str) -> String {
    if error.to_ascii_lowercase().contains("permission denied") {
        return format!("the current user cannot access a file: {error}\nHint: run this command as the server's user");
    }
    format!("the server would not start: {error}")
}

/// Lists the values by source, with the defaults last.
fn table(values: &Values) -> String {
    let shown: Vec<_> = values.iter().filter(|(flag, _)| flag.effect != Effect::Ignored).collect();
    let width = shown.iter().map(|(flag, _)| flag.name.len()).max().unwrap_or(0);
    let mut out = String::new();
    for (title, origin) in [
        ("command line", Origin::CommandLine),
        ("environment", Origin::Environment),
        ("configuration file", Origin::File),
        ("default", Origin::Default),
    ] {
        let mut of_origin = shown.iter().filter(|(flag, _)| values.origin(flag.name) == origin).peekable();
        if of_origin.peek().is_some() {
            let _ = writeln!(out, "{}# {title}", if out.is_empty() { "" } else { "\n" });
        }
        for (flag, text) in of_origin {
            let _ = writeln!(out, "{:width$}  {}", flag.name, flags::shown(flag.name, text));
        }
    }
    out.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_permission_error_does_not_predict_a_failed_start() {
        let text = |errno| explain(&std::io::Error::from(errno).to_string());
        assert!(text(rustix::io::Errno::ACCESS).starts_with("the current user cannot access"));
        assert!(text(rustix::io::Errno::NOENT).starts_with("the server would not start"));
    }

    #[test]
    fn each_value_is_listed_under_its_source() {
        let mut values = Values::defaults();
        let arguments = ["--name=a", "--discovery-password=secret"].map(OsString::from);
        values.parse(&arguments, &mut Vec::new()).expect("valid");
        let variable = ("ETCD_DATA_DIR".to_string(), "/d".to_string());
        values.parse_environment([variable].into_iter(), &mut Vec::new()).expect("valid");
        let text = table(&values);
        let sections: Vec<&str> = text.split("\n\n").collect();
        let [given, environment, defaults] = sections[..] else { panic!("{text}") };
        assert!(given.starts_with("# command line\nname ") && given.contains("********") && !text.contains("secret"));
        assert!(environment.starts_with("# environment\ndata-dir ") && environment.ends_with(" /d"));
        assert!(defaults.starts_with("# default\n") && defaults.contains("\nheartbeat-interval "));
    }
}

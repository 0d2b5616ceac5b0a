//! Fuzzes command lines, environment variables, durations and URLs. Each must be rejected with a message, or parse to a
//! value that round-trips through its canonical form.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use cetera_config::flags::Stop;
use cetera_config::{Config, Url};
use cetera_formats::{format_duration, parse_unsigned_duration};

use crate::input::Input;

pub(crate) fn run(data: &[u8]) {
    let mut input = Input::new(data);
    match input.below(4) {
        0 => {
            let Ok(text) = std::str::from_utf8(input.rest()) else { return };
            if let Some(duration) = parse_unsigned_duration(text) {
                let printed = format_duration(duration);
                assert_eq!(parse_unsigned_duration(&printed), Some(duration), "{text:?} prints as {printed}");
            }
        }
        1 => {
            let Ok(text) = std::str::from_utf8(input.rest()) else { return };
            if let Ok(url) = Url::parse(text) {
                let _ = url.check_bindable();
                let printed = url.to_string();
                assert_eq!(Url::parse(&printed).as_ref(), Ok(&url), "{text:?} prints as {printed}");
            }
        }
        _ => command_line(&mut input),
    }
}

fn command_line(input: &mut Input<'_>) {
    let mut arguments = Vec::new();
    let mut environment = Vec::new();
    for line in input.rest().split(|byte| *byte == b'\n') {
        match line.strip_prefix(b"$") {
            Some(variable) => {
                let text = String::from_utf8_lossy(variable).into_owned();
                let (name, value) = text.split_once('=').unwrap_or((&text, ""));
                environment.push((name.to_owned(), value.to_owned()));
            }
            None => arguments.push(OsString::from_vec(line.to_vec())),
        }
    }
    match Config::read(&arguments, environment.into_iter(), &mut Vec::new()) {
        Ok(config) => {
            let canonical: Vec<OsString> = config
                .flags
                .iter()
                .filter(|(flag, text)| config.flags.is_set(flag.name) && *text != flag.default)
                .map(|(flag, text)| format!("--{}={text}", flag.name).into())
                .collect();
            let again = Config::read(&canonical, std::iter::empty(), &mut Vec::new());
            let again = again.unwrap_or_else(|_| panic!("accepted {arguments:?}, but rejected {canonical:?}"));
            for ((flag, one), (_, other)) in config.flags.iter().zip(again.flags.iter()) {
                assert_eq!(one, other, "--{}", flag.name);
            }
        }
        Err(Stop::Failure(text) | Stop::Usage(text)) => assert!(!text.is_empty()),
        Err(_) => {}
    }
}

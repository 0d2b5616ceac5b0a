//! The server program: configuration, log, signals, and one member until its end.

pub mod show;
mod terminal;

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cetera_etcd::raw::redact_keys;
use sd_notify::NotifyState;
use signal_hook::consts::{SIGINT, SIGTERM};

use crate::bootstrap::Machine;
use crate::config::{self, Config, GIT_SHA, VERSION};
use crate::flags::{self, Note, Stop};
use crate::log;
use crate::member::{Happening, Member};
use crate::open_files;

/// Runs the server with the arguments behind the program's name until it is told to stop. The process's exit code: 0,
/// 1 for an error, 2 for a malformed command line. After a signal it does not return but dies of that signal (F-16),
/// unless it is process 1.
pub fn main(arguments: Vec<OsString>) -> i32 {
    let mut notes = Vec::new();
    match Config::read(&arguments, environment(), &mut notes) {
        Ok(config) => run(config, &notes),
        Err(stop) => told_to_stop(&stop, &notes),
    }
}

fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

fn told_to_stop(stop: &Stop, notes: &[Note]) -> i32 {
    match stop {
        Stop::Help => {
            // A link named `etcd` says what etcd says.
            let about = if is_called_etcd() { "" } else { terminal::ABOUT };
            print(&format!("{about}{}", flags::help()));
            0
        }
        Stop::Version => {
            // A link named `etcd` says what etcd says.
            let own = if is_called_etcd() {
                String::new()
            } else {
                format!("Cetera Version: {}\n", env!("CARGO_PKG_VERSION"))
            };
            print(&(config::version_text() + &own));
            0
        }
        Stop::Usage(line) => {
            eprint(&format!("{line}\n{}", flags::USAGE));
            2
        }
        Stop::Failure(error) if std::io::stderr().is_terminal() => {
            eprint(&format!("cetera: {error}\n`cetera --help` shows commands and flags\n"));
            1
        }
        Stop::Failure(error) => {
            notes.iter().for_each(config::log_note);
            log::warning!("failed to verify flags", "error" = error);
            1
        }
    }
}

fn is_called_etcd() -> bool {
    std::env::args_os().next().is_some_and(|called| std::path::Path::new(&called).file_name() == Some("etcd".as_ref()))
}

/// To standard output; a reader that went away is no error worth a word.
fn print(text: &str) {
    use std::io::Write as _;
    let _ = std::io::stdout().write_all(redact_keys(text).as_bytes());
}

fn eprint(text: &str) {
    use std::io::Write as _;
    let _ = std::io::stderr().write_all(redact_keys(text).as_bytes());
}

fn run(mut config: Config, notes: &[Note]) -> i32 {
    terminal::suit(&mut config);
    if let Err(error) =
        log::configure(config.log_level, config.log_format, &config.log_outputs, config.log_rotation.as_ref())
    {
        log::fatal!("failed to open log outputs", "error" = log::Shown(error));
        return 1;
    }
    config.log_notes(notes);
    match serve(config) {
        Ok(()) => 0,
        Err(error) => {
            log::fatal!("server failed", "error" = error);
            1
        }
    }
}

fn serve(config: Config) -> Result<(), String> {
    let (happens, happenings) = mpsc::channel();
    let serves = Arc::<AtomicBool>::default();
    watch_signals(happens.clone(), Arc::clone(&serves))?;
    log_start(&config);
    open_files::raise()?;
    let patience = Duration::from_millis(config.request_timeout_ms());
    // Never dropped: what works in the background ends with the process, which need not wait for a checkpoint.
    let welcome = (config.log_format == log::Format::Terminal).then(|| terminal::welcome(&config));
    let ready = || {
        tell_systemd();
        welcome.iter().for_each(|text| eprint(text));
    };
    let mut member = ManuallyDrop::new(Member::start(config, &Machine::own(), happens)?);
    serves.store(true, Ordering::Release);
    let signal = member.serve(&happenings, ready)?;
    if signal.is_some() {
        member.hand_over();
    }
    let result = member.stop(patience);
    if let Some(signal) = signal {
        die_of(signal).map_err(|error| error.to_string())?;
    }
    result
}

/// Does nothing unless `NOTIFY_SOCKET` is set, as by systemd for units of the type `notify`.
fn tell_systemd() {
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        log::error!("failed to notify systemd for readiness", "error" = log::Shown(error));
    }
}

/// Returns only in a container's first process, which has no default action for signals.
fn die_of(signal: i32) -> std::io::Result<()> {
    if std::process::id() == 1 { Ok(()) } else { signal_hook::low_level::emulate_default_handler(signal) }
}

/// The line that tells how the server was started: every flag with its value.
fn log_start(config: &Config) {
    let shown = config::shown(&config.flags);
    let mut fields: Vec<(&str, &dyn log::Field)> = vec![("etcd-version", &VERSION), ("git-sha", &GIT_SHA)];
    let numbers: Vec<(&str, i64)> = shown.iter().filter_map(|(name, text)| Some((*name, text.parse().ok()?))).collect();
    for (name, number) in &numbers {
        fields.push((name, number));
    }
    for (name, text) in &shown {
        if text.parse::<i64>().is_err() {
            fields.push((name, text));
        }
    }
    log::write(log::Level::Info, file!(), line!(), "starting an etcd server", &fields);
}

/// Before the member serves anybody nobody listens: it may be long in a name server or in its own log, and there is
/// nothing to hand over.
fn watch_signals(happens: mpsc::Sender<Happening>, serves: Arc<AtomicBool>) -> Result<(), String> {
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT]).map_err(|error| error.to_string())?;
    let watch = move || {
        for signal in signals.forever() {
            let name = if signal == SIGTERM { "terminated" } else { "interrupt" };
            log::info!("received signal; shutting down", "signal" = name);
            if !serves.load(Ordering::Acquire) {
                std::process::exit(i32::from(die_of(signal).is_err()));
            }
            if happens.send(Happening::Stop(signal)).is_err() {
                return;
            }
        }
    };
    std::thread::Builder::new().name("signals".into()).spawn(watch).map(drop).map_err(|error| error.to_string())
}

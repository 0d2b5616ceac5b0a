//! Runs the server process: reads the configuration, sets up logging and signals, and runs one member until it stops.

mod near_miss;
mod ownership;
pub mod show;
mod start_line;
mod terminal;
pub(crate) mod threads;

use std::ffi::OsString;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cetera_config::flags::{self, Note, Origin, Stop};
use cetera_config::{self as config, Config};
use cetera_formats::redact_keys;
use cetera_log as log;
use cetera_net::open_files;
use cetera_net::supervisor::Supervisor;
use cetera_node::conditions::Condition;
use signal_hook::consts::{SIGINT, SIGTERM};

use crate::bootstrap::Machine;
use crate::kubernetes::Pod;
use crate::member::{Attempts, Host, Member, MemberEvent, Restart};

/// More threads than a failed startup frees when it stops them.
const STARTUP_THREADS: usize = 24;
const HELP_HINT: &str = "Hint: --help-all lists the server's flags\n";

/// Runs the server with the arguments that follow the program name.
///
/// Returns the exit code: 0 on success, 1 after an error and 2 for a usage error. After SIGINT or SIGTERM, the process
/// terminates with that signal instead, unless it is PID 1 (F-16).
pub fn main(arguments: Vec<OsString>) -> i32 {
    let mut notes = Vec::new();
    match read_config(&arguments, &mut notes) {
        Ok(config) => {
            let code = run(config, &notes);
            log::flush();
            code
        }
        Err(stop) => report_stop(&stop, &notes),
    }
}

/// Returns the web console's URL for a server that runs with `arguments` in this process's environment.
pub fn console_url(arguments: &[OsString]) -> Option<String> {
    Config::read(arguments, environment(), &mut Vec::new()).ok()?.console_url()
}

/// Reads the configuration for the server or for `config show`.
fn read_config(arguments: &[OsString], notes: &mut Vec<Note>) -> Result<Config, Stop> {
    check_directory_variables()?;
    if is_called_etcd() {
        return Config::read(arguments, environment(), notes).and_then(check_v2_deprecation);
    }
    near_miss::check(arguments)?;
    Config::read(arguments, environment(), notes).map_err(|stop| near_miss::explain(stop, notes))
}

/// Rejects the stages that etcd rejects. The flag has no effect, so `cetera` accepts any value.
fn check_v2_deprecation(config: Config) -> Result<Config, Stop> {
    const STAGES: [&str; 4] = ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"];
    let stage = config.flags.text("v2-deprecation");
    if config.flags.origin("v2-deprecation") == Origin::CommandLine && !STAGES.contains(&stage) {
        return Err(Stop::Usage(format!("invalid value {stage:?} for flag -v2-deprecation: invalid value {stage:?}")));
    }
    Ok(config)
}

fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into())))
}

/// Rejects a directory variable that is not UTF-8, because the member would store its data under another path.
fn check_directory_variables() -> Result<(), Stop> {
    let is_invalid = |name: &&str| matches!(std::env::var(name), Err(std::env::VarError::NotUnicode(_)));
    match ["ETCD_DATA_DIR", "ETCD_WAL_DIR"].into_iter().find(is_invalid) {
        Some(name) => Err(Stop::Failure(format!("{name} is not valid UTF-8; rename the directory or link to it"))),
        None => Ok(()),
    }
}

fn report_stop(stop: &Stop, notes: &[Note]) -> i32 {
    match stop {
        // Scripts search the output of `etcd --help` for flags.
        Stop::Help | Stop::HelpAll if is_called_etcd() => {
            print(&flags::help());
            0
        }
        Stop::Help => {
            print(terminal::HELP);
            0
        }
        Stop::HelpAll => {
            print(&format!("{}\nAll flags, with their defaults:\n{}", terminal::HELP, flags::help()));
            0
        }
        Stop::Version => {
            let own = if is_called_etcd() {
                String::new()
            } else {
                format!("Cetera Version: {}\n", env!("CARGO_PKG_VERSION"))
            };
            print(&(config::version_text() + &own));
            0
        }
        Stop::Usage(line) if is_called_etcd() => {
            eprint(&format!("{line}\n{}\n  etcd -h | --help\n    Show all flags.\n", flags::USAGE));
            2
        }
        Stop::Usage(line) => {
            eprint(&format!("Error: {line}\n{HELP_HINT}"));
            2
        }
        Stop::Failure(error) if !is_called_etcd() => {
            eprint(&format!("Error: {error}\n{}", if error.contains("\nHint: ") { "" } else { HELP_HINT }));
            1
        }
        Stop::Failure(error) => {
            notes.iter().for_each(config::log_note);
            log::warning!("failed to verify flags", "error" = error);
            1
        }
    }
}

/// Returns whether the program's name is `etcd` or a variant of it, such as `etcd-3.7`.
fn is_called_etcd() -> bool {
    let path = std::path::PathBuf::from(std::env::args_os().next().unwrap_or_default());
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"etcd"))
}

fn print(text: &str) {
    use std::io::Write as _;
    let _ = std::io::stdout().write_all(redact_keys(text).as_bytes());
}

fn eprint(text: &str) {
    use std::io::Write as _;
    let _ = std::io::stderr().write_all(redact_keys(text).as_bytes());
}

fn run(mut config: Config, notes: &[Note]) -> i32 {
    if let Err(error) = terminal::configure_logging(&mut config).and_then(|()| log::write_in_background()) {
        log::fatal!("failed to open log outputs", "error" = log::Shown(error));
        return 1;
    }
    config.log_notes(notes);
    let directories = [config.data_dir.clone(), config.flags.text("wal-dir").into()];
    let is_log_hidden = config.log_outputs.iter().all(|output| log::is_file(output));
    match serve(config).map_err(|error| ownership::explain(error, &directories)) {
        Ok(()) => 0,
        Err(error) => {
            // A hint gets its own field, so that `error` stays identical to etcd's.
            match error.split_once("\nHint: ") {
                Some((error, hint)) => log::fatal!("server failed", "error" = error, "hint" = hint),
                None if !can_start_threads(STARTUP_THREADS) => {
                    let hint = "a thread may have failed to start; check ulimit -u and the pids limit";
                    log::fatal!("server failed", "error" = error, "hint" = hint);
                }
                None => log::fatal!("server failed", "error" = error),
            }
            if is_log_hidden && !is_called_etcd() {
                log::flush();
                eprint(&format!("Error: {error}\n"));
            }
            1
        }
    }
}

/// Returns whether the process's limits allow `count` more threads at once.
fn can_start_threads(count: usize) -> bool {
    let start = || std::thread::Builder::new().spawn(move || can_start_threads(count - 1));
    count == 0 || start().is_ok_and(|thread| thread.join().unwrap_or(false))
}

fn serve(mut config: Config) -> Result<(), String> {
    let (sender, events) = mpsc::channel();
    let started = Arc::<AtomicBool>::default();
    let pod = Pod::from_env(&config)?;
    watch_signals(sender.clone(), Arc::clone(&started), pod.clone())?;
    pod.iter().try_for_each(|pod| pod.start(&mut config))?;
    start_line::log(&config);
    open_files::raise()?;
    let timeout = Duration::from_millis(config.request_timeout_ms());
    let banner = (config.log_format == log::Format::Terminal).then(|| terminal::banner(&config));
    let console = config.console_url();
    let supervisor = Supervisor::from_env();
    let ready = || {
        supervisor.ready();
        match (&banner, &console) {
            (Some(banner), _) => {
                log::flush();
                eprint(banner);
            }
            (None, Some(url)) => log::info!("web console is available", "url" = url),
            (None, None) => {}
        }
    };
    let (mut restart, mut attempts) = (None, Attempts::default());
    let (mut member, signal) = loop {
        let mut machine = Machine::pinning(&config.data_dir)?;
        machine.cores = threads::choose(&config, machine.cores);
        log::info!("sized the thread pools", "threads" = machine.cores);
        let host = Host::Program(Some(&supervisor));
        if let Err(error) = attempts.begin(&config, machine.vfs.as_ref()) {
            drop(machine);
            idle(&error, &supervisor);
        }
        let member = Member::start_in(host, config.clone(), &machine, sender.clone(), restart);
        if member.is_err() && config.is_auto() && machine.vfs.loss().is_some() {
            log::warning!("the data directory was replaced during startup; starting again");
            restart = Some(Restart::Reopen);
            continue;
        }
        let mut member = match member {
            // Not dropped at exit, so that the process does not wait for background work such as a checkpoint.
            Ok(member) => ManuallyDrop::new(member),
            Err(error) => {
                let pause = attempts.fail(error, &config, restart)?;
                supervisor.set_problem(Condition::LogFull.row().supervisor);
                std::thread::sleep(pause);
                continue;
            }
        };
        attempts = Attempts::default();
        pod.iter().for_each(|pod| pod.attach(member.proposer()));
        started.store(true, Ordering::Release);
        member.report_to(&supervisor)?;
        let signal = member.serve(&events, ready)?;
        restart = member.restart();
        if restart.is_none() {
            break (member, signal);
        }
        started.store(false, Ordering::Release);
        supervisor.restarting();
        // Calls in flight cannot complete without a quorum.
        member.stop(Duration::ZERO)?;
        drop(ManuallyDrop::into_inner(member));
        for event in events.try_iter() {
            if let MemberEvent::Stop(signal) = event {
                return exit_with_signal(signal).map_err(|error| error.to_string());
            }
        }
    };
    supervisor.stopping();
    if signal.is_some() {
        member.hand_over();
    }
    let result = member.stop(timeout);
    if let Some(signal) = signal {
        exit_with_signal(signal).map_err(|error| error.to_string())?;
    }
    result
}

/// Waits for a signal. If the process exited instead, its supervisor would restart it on an empty directory.
fn idle(error: &str, supervisor: &Supervisor) -> ! {
    log::error!("this member will not start", "error" = error);
    supervisor.set_problem(Some("The data directory is gone; see the log before a restart"));
    loop {
        std::thread::park();
    }
}

/// Terminates the process with `signal`. Returns only in PID 1, which has no default signal actions.
fn exit_with_signal(signal: i32) -> std::io::Result<()> {
    log::flush();
    if std::process::id() == 1 { Ok(()) } else { signal_hook::low_level::emulate_default_handler(signal) }
}

/// Forwards SIGINT and SIGTERM to the member. Until `started` is set, a signal terminates the process immediately:
/// startup may spend a long time in DNS or log replay, and there is no leadership to transfer yet.
fn watch_signals(
    sender: mpsc::Sender<MemberEvent>,
    started: Arc<AtomicBool>,
    pod: Option<Arc<Pod>>,
) -> Result<(), String> {
    cetera_net::signals::ignore_unused().map_err(|error| error.to_string())?;
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT]).map_err(|error| error.to_string())?;
    let watch = move || {
        for signal in signals.forever() {
            let name = if signal == SIGTERM { "terminated" } else { "interrupt" };
            log::info!("received signal; shutting down", "signal" = name);
            if let Some(pod) = pod.as_ref().filter(|_| signal == SIGTERM) {
                pod.await_safe_stop();
            }
            if !started.load(Ordering::Acquire) {
                std::process::exit(i32::from(exit_with_signal(signal).is_err()));
            }
            if sender.send(MemberEvent::Stop(signal)).is_err() {
                return;
            }
        }
    };
    std::thread::Builder::new().name("signals".into()).spawn(watch).map(drop).map_err(|error| error.to_string())
}

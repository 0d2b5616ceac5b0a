//! Implements `watch`, for a single watch or interactively.

mod words;

use super::KEY_VALUE;
use super::lock::{cannot_run, exit_text};
use crate::argify::argify;
use crate::cli::{Command, Flag, Invocation, Values, parse_line, print, warn_ignored};
use crate::connect::{Session, rpc, show};
use crate::exit::{ERROR, Exit, INTERRUPTED, INVALID_INPUT};
use crate::input;
use crate::printer::{Format, Output};
use cetera_etcd::Client;
use cetera_etcd::raw::RawWatcher;
use cetera_formats::quote;
use cetera_proto::etcdserverpb::{MemberListRequest, WatchCreateRequest, WatchResponse};
use cetera_proto::mvccpb::Event;
use cetera_proto::mvccpb::event::EventType;
use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use words::Words;

pub(super) const COMMAND: Command = Command {
    usage: "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
    short: "Watches events stream on keys or prefixes",
    group: KEY_VALUE,
    flags: &[
        Flag::bool("interactive", "Interactive mode").letter('i'),
        Flag::bool("prefix", "Watch on a prefix if prefix is set"),
        Flag::int("rev", "0", "Revision to start watching"),
        Flag::bool("prev-kv", "get the previous key-value pair before the event happens"),
        Flag::bool("progress-notify", "get periodic watch progress notification from server"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    ..Command::EMPTY
};

static SELF: Command = COMMAND;

const LINE_QUEUE: usize = 16;
/// Pending progress requests per watch. Further ones are dropped, because one response serves them all.
const PROGRESS_QUEUE: usize = 4;

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let environment = words::environment()?;
    if invocation.flags.bool("interactive") {
        let reason = "with --interactive, each input line describes its own watch";
        warn_ignored(&invocation.args, reason);
        invocation.warn_about_flags(&["prefix", "rev", "prev-kv", "progress-notify"], reason);
        let session = Session::open(invocation)?;
        return session.block_on(async {
            tokio::select! {
                ended = interactive(session.without_timeout().require_leader(), session.format, &environment) => ended,
                never = warn_if_unreachable(&session) => match never {},
            }
        });
    }
    let words = words::from_command_line(&invocation.args, invocation.dash, &environment).map_err(Exit::bad_args)?;
    let session = Session::open(invocation)?;
    let watch = request(&words.watch, &invocation.flags).map_err(Exit::bad_args)?;
    session.block_on(async {
        let watcher = RawWatcher::new(&session.without_timeout().require_leader(), watch);
        let (_, no_progress) = mpsc::channel(1);
        tokio::select! {
            ended = follow(watcher, no_progress, session.format, words.command) => ended,
            never = warn_if_unreachable(&session) => match never {},
        }
    })?;
    Err(Exit::new(INTERRUPTED, "watch is canceled by the server"))
}

/// Warns if no endpoint responds within `--dial-timeout`. A watch retries silently, so an unreachable cluster would
/// otherwise look like an idle one.
async fn warn_if_unreachable(session: &Session) -> Infallible {
    let client = session.client.with_timeout(Some(session.config.dial_timeout).filter(|limit| !limit.is_zero()));
    if let Err(error) = rpc::call(&client, &MemberListRequest { linearizable: false }).await {
        let cause = if error.0.unreachable { error.0.message } else { error.to_string() };
        eprintln!("no response from {} yet: {cause}; still trying", session.endpoints.join(", "));
    }
    std::future::pending().await
}

fn request(words: &[Vec<u8>], flags: &Values) -> Result<WatchCreateRequest, String> {
    let key = words.first().ok_or(words::BAD_NUMBER)?;
    let mut watch = WatchCreateRequest {
        key: key.clone().into(),
        start_revision: flags.int("rev"),
        prev_kv: flags.bool("prev-kv"),
        progress_notify: flags.bool("progress-notify"),
        ..Default::default()
    };
    if words.len() > 2 {
        // etcdctl drops the range end too.
        warn_ignored(&words[1..], "watch takes one key or range; put -- before a command");
    }
    if let [_, end] = words {
        if flags.bool("prefix") {
            return Err("`range_end` and `--prefix` are mutually exclusive".to_string());
        }
        watch.range_end = end.clone().into();
    }
    if flags.bool("prefix") {
        (watch.key, watch.range_end) = rpc::prefix_range(key);
    }
    Ok(watch)
}

/// Prints the responses of a watch until the server ends it. Each message on `progress` requests a progress
/// notification.
async fn follow(
    mut watcher: RawWatcher,
    mut progress: mpsc::Receiver<()>,
    format: Format,
    command: Vec<Vec<u8>>,
) -> Result<(), Exit> {
    loop {
        let next = tokio::select! {
            biased;
            Some(()) = progress.recv() => {
                watcher.request_progress();
                continue;
            }
            next = rpc::next_response(&mut watcher) => next,
        };
        match next {
            Ok(Some(response)) => {
                if let Some(reason) = rpc::watch_error(&response) {
                    eprintln!("watch was canceled ({reason})");
                }
                print_response(&response, format)?;
                if !command.is_empty() {
                    for event in &response.events {
                        execute(&command, &response, event).await?;
                    }
                }
            }
            Ok(None) => return Ok(()),
            Err(e) => {
                eprintln!("watch was canceled ({e})");
                return Ok(());
            }
        }
    }
}

fn print_response(response: &WatchResponse, format: Format) -> Result<(), Exit> {
    let ended = response.canceled || response.compact_revision != 0;
    if response.events.is_empty() && !ended && !response.created {
        let revision = response.header.map_or(0, |h| h.revision);
        print(format!("progress notify: {revision}\n").as_bytes())?;
    }
    show(format, &Output::Watch(response))
}

/// Runs the command for one event, with the event in its environment.
async fn execute(command: &[Vec<u8>], response: &WatchResponse, event: &Event) -> Result<(), Exit> {
    let kv = event.kv.clone().unwrap_or_default();
    let kind = if event.r#type == EventType::Put as i32 { "PUT" } else { "DELETE" };
    let program = OsStr::from_bytes(&command[0]);
    let status = tokio::process::Command::new(program)
        .args(command[1..].iter().map(|a| OsStr::from_bytes(a)))
        .env("ETCD_WATCH_REVISION", response.header.map_or(0, |h| h.revision).to_string())
        .env("ETCD_WATCH_EVENT_TYPE", quote(kind.as_bytes()))
        .env("ETCD_WATCH_KEY", quote(&kv.key))
        .env("ETCD_WATCH_VALUE", quote(&kv.value))
        .status()
        .await;
    let error = match status {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => exit_text(status),
        Err(e) => cannot_run(program, &e),
    };
    let words: Vec<String> = command.iter().map(|w| quote(w)).collect();
    eprintln!("command [{}] error ({error})", words.join(" "));
    Err(Exit::silent(ERROR))
}

/// Runs `watch -i`: each input line starts a watch or requests progress from all watches.
async fn interactive(client: Client, format: Format, environment: &[Vec<u8>]) -> Result<(), Exit> {
    let mut lines = stdin_lines();
    let mut watches: JoinSet<Result<(), Exit>> = JoinSet::new();
    let mut progress_senders: Vec<mpsc::Sender<()>> = Vec::new();
    loop {
        let line = tokio::select! {
            line = lines.recv() => line.unwrap_or_else(|| Err(io::Error::other("EOF"))).map_err(|error| {
                Exit::new(INVALID_INPUT, format!("error reading watch request line: {error}"))
            })?,
            Some(ended) = watches.join_next() => {
                // A canceled watch has already printed its reason. A failed command ends all watches.
                ended.map_err(Exit::error)??;
                continue;
            }
        };
        let shown = String::from_utf8_lossy(&line).into_owned();
        let mut args = argify(&line).map_err(|e| Exit::new(INVALID_INPUT, e))?;
        if args.is_empty() {
            eprintln!("Invalid command: {shown} (watch and progress supported)");
            continue;
        }
        match &args.remove(0)[..] {
            b"watch" if args.is_empty() && environment.is_empty() => {
                eprintln!("Invalid command {shown} (command type or key is not provided)");
            }
            b"watch" => {
                let call = parse_line(&SELF, args).map_err(Exit::bad_args)?;
                let Words { watch, command } =
                    words::from_interactive_line(&call.args, call.dash, environment).map_err(Exit::bad_args)?;
                match request(&watch, &call.flags) {
                    Err(e) => eprintln!("Invalid command {shown} ({e})"),
                    Ok(watch) => {
                        let (sender, progress) = mpsc::channel(PROGRESS_QUEUE);
                        progress_senders.push(sender);
                        watches.spawn(follow(RawWatcher::new(&client, watch), progress, format, command));
                    }
                }
            }
            b"progress" => {
                warn_ignored(&args, "progress takes no arguments");
                for sender in &progress_senders {
                    // Fails only if requests are already pending or the watch has ended.
                    let _ = sender.try_send(());
                }
            }
            _ => eprintln!("Invalid command {shown} (only support watch)"),
        }
    }
}

/// Reads lines from stdin on a separate thread, because the reads block.
fn stdin_lines() -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (sender, receiver) = mpsc::channel(LINE_QUEUE);
    std::thread::spawn(move || {
        loop {
            match input::read_line(io::stdin().lock(), input::DEFAULT_LIMIT) {
                Ok(line) if line.is_empty() => return Ok(()),
                // The last line may have no newline.
                Ok(line) => sender.blocking_send(Ok(line.strip_suffix(b"\n").unwrap_or(&line).to_vec()))?,
                Err(error) => return sender.blocking_send(Err(error)),
            }
        }
    });
    receiver
}

//! Implements `watch`, for a single watch or interactively.

mod backlog;
mod handler;
mod words;

use super::KEY_VALUE;
use crate::argify::argify;
use crate::connect::{Session, hint, rpc, unreachable};
use crate::input;
use crate::job::signals::{Signals, exit_by};
use crate::program::is_cetera;
use cetera_args::exit::{Exit, INTERRUPTED, INVALID_INPUT};
use cetera_args::report::note;
use cetera_args::{Command, Flag, Invocation, Values, parse_line, warn_ignored};
use cetera_etcd::raw::RawWatcher;
use cetera_proto::etcdserverpb::{MemberListRequest, WatchCreateRequest};
use handler::Handler;
use std::convert::Infallible;
use std::io;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use words::Words;

pub(super) const COMMAND: Command = Command {
    usage: "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
    short: "Watches events stream on keys or prefixes",
    long: "Watches events stream on keys or prefixes

The command runs once for each change, in order. While the command or the output is slow, up to 1,000,000 changes or
--max-pending-bytes wait in memory. Beyond that, watch handles the waiting changes, prints the revision to resume from,
and exits with code 5.",
    group: KEY_VALUE,
    flags: &[
        Flag::bool("interactive", "Interactive mode").letter('i'),
        Flag::bool("prefix", "Watch on a prefix if prefix is set"),
        Flag::int("rev", "0", "Revision to start watching"),
        Flag::bool("prev-kv", "get the previous key-value pair before the event happens"),
        Flag::bool("progress-notify", "get periodic watch progress notification from server"),
        crate::job::STDIN,
        Flag::uint("max-pending-bytes", "268435456", "size limit of the changes that wait to be handled (Cetera only)")
            .bytes(),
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
    let (environment, flags) = (words::environment()?, &invocation.flags);
    if flags.bool("interactive") {
        let reason = "with --interactive, each input line describes its own watch";
        warn_ignored(&invocation.args, reason);
        invocation.warn_about_flags(&["prefix", "rev", "prev-kv", "progress-notify"], reason);
        reject_stdin(flags).map_err(Exit::bad_args)?;
        let session = Session::open(invocation)?;
        return until_ended(&session, async |signals| interactive(&session, signals, flags, &environment).await);
    }
    let words = words::from_command_line(&invocation.args, invocation.dash, &environment).map_err(Exit::bad_args)?;
    if words.command.is_empty() {
        invocation.warn_about_flags(&["stdin"], "there is no command");
    }
    let session = Session::open(invocation)?;
    let watch = request(&words.watch, flags).map_err(Exit::bad_args)?;
    let handler = Handler {
        format: session.format,
        command: words.command,
        inherits_stdin: flags.bool("stdin"),
        fails_if_canceled: is_cetera(),
    };
    let (_, no_progress) = mpsc::channel(1);
    until_ended(&session, async |_| follow(&session, watch, no_progress, flags, handler)?.await)?;
    Err(Exit::new(INTERRUPTED, "watch is canceled by the server"))
}

/// Runs `watches`, which must end after a signal as soon as their commands have. That signal then ends the process.
fn until_ended(session: &Session, watches: impl AsyncFnOnce(&mut Signals) -> Result<(), Exit>) -> Result<(), Exit> {
    session.block_on(async {
        let mut signals = Signals::catch(&[])?;
        let ended = tokio::select! {
            ended = watches(&mut signals) => ended,
            never = warn_if_unreachable(session) => match never {},
        };
        signals.received().map_or(ended, |signal| Err(exit_by(signal)))
    })
}

fn reject_stdin(flags: &Values) -> Result<(), String> {
    match flags.bool("stdin") {
        true => Err("--stdin cannot be used with --interactive, which reads its requests from standard input".into()),
        false => Ok(()),
    }
}

/// Warns if no endpoint responds within `--dial-timeout`. A watch retries silently, so an unreachable cluster would
/// otherwise look like an idle one.
async fn warn_if_unreachable(session: &Session) -> Infallible {
    let client = session.client.with_timeout(Some(session.config.dial_timeout).filter(|limit| !limit.is_zero()));
    if is_cetera() {
        unreachable::warn_while_trying(&client, session.config.dial_timeout, hint::target()).await;
    } else if let Err(error) = rpc::call(&client, &MemberListRequest { linearizable: false }).await {
        let cause = if error.0.unreachable { error.0.message } else { error.to_string() };
        note(format_args!("no response from {} yet: {cause}; still trying", session.endpoints.join(", ")));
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

/// Starts a watch, and returns a future that handles its responses until the server or a signal ends it. Each message
/// on `progress` requests a progress notification.
fn follow(
    session: &Session,
    watch: WatchCreateRequest,
    progress: mpsc::Receiver<()>,
    flags: &Values,
    handler: Handler,
) -> io::Result<impl Future<Output = Result<(), Exit>> + use<>> {
    let watcher = RawWatcher::new(&session.without_timeout().require_leader(), watch);
    let backlog = backlog::Backlog::start(watcher, progress, flags.uint("max-pending-bytes"));
    Ok(handler.run(backlog, Signals::catch(&[])?))
}

/// Runs `watch -i`: each input line starts a watch or requests progress from all watches.
async fn interactive(
    session: &Session,
    signals: &mut Signals,
    flags: &Values,
    environment: &[Vec<u8>],
) -> Result<(), Exit> {
    let mut lines = stdin_lines();
    let mut watches: JoinSet<Result<(), Exit>> = JoinSet::new();
    let mut progress_senders: Vec<mpsc::Sender<()>> = Vec::new();
    loop {
        let line = tokio::select! {
            biased;
            _ = signals.first() => {
                // Each watch passes the signal to its command and waits for it.
                while watches.join_next().await.is_some() {}
                return Ok(());
            }
            Some(ended) = watches.join_next() => {
                // A canceled watch has already printed its reason. A failed command ends all watches.
                ended.map_err(Exit::error)??;
                continue;
            }
            line = lines.recv() => line.unwrap_or_else(|| Err(io::Error::other("EOF"))).map_err(|error| {
                Exit::new(INVALID_INPUT, format!("error reading watch request line: {error}"))
            })?,
        };
        let shown = cetera_formats::report_line(&String::from_utf8_lossy(&line));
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
                match reject_stdin(&call.flags).and_then(|()| request(&watch, &call.flags)) {
                    Err(e) => eprintln!("Invalid command {shown} ({e})"),
                    Ok(watch) => {
                        let (sender, progress) = mpsc::channel(PROGRESS_QUEUE);
                        progress_senders.push(sender);
                        let handler = Handler {
                            format: session.format,
                            command,
                            inherits_stdin: false,
                            fails_if_canceled: false,
                        };
                        let flags = if call.flags.changed("max-pending-bytes") { &call.flags } else { flags };
                        watches.spawn(follow(session, watch, progress, flags, handler)?);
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

//! Prints the responses of a watch, and runs its command for each change.

use super::backlog::{Backlog, End};
use crate::connect::{in_background, rpc, show};
use crate::job::signals::Signals;
use crate::job::{Job, exit_text};
use crate::printer::{Format, Output};
use cetera_args::exit::{ERROR, Exit, INTERRUPTED};
use cetera_args::print;
use cetera_args::report::note;
use cetera_formats::quote;
use cetera_proto::etcdserverpb::WatchResponse;
use cetera_proto::mvccpb::Event;
use cetera_proto::mvccpb::event::EventType;
use prost::Message as _;
use std::io::{Write as _, stderr};
use std::sync::Arc;

/// Without a command, responses are printed in batches of up to this size, which saves thread switches.
const BATCH_BYTES: usize = 64 << 10;

pub(super) struct Handler {
    pub(super) format: Format,
    /// Empty if the changes are only printed.
    pub(super) command: Vec<Vec<u8>>,
    pub(super) inherits_stdin: bool,
    /// Whether the reason for a cancellation is the error of the command, instead of a separate line.
    pub(super) fails_if_canceled: bool,
}

impl Handler {
    /// Handles responses until the watch ends. After a signal, returns as soon as no command is running.
    pub(super) async fn run(self, mut backlog: Backlog, mut signals: Signals) -> Result<(), Exit> {
        loop {
            let batch = tokio::select! {
                biased;
                _ = signals.first() => return Ok(()),
                printed = self.print_next(&mut backlog) => printed?,
            };
            let Some(batch) = batch else { return Ok(()) };
            for response in batch.iter().filter(|_| !self.command.is_empty()) {
                for event in &response.events {
                    if signals.received().is_some() {
                        return Ok(());
                    }
                    self.execute(response, event, &mut signals).await?;
                }
            }
        }
    }

    /// Prints and returns the next responses, or returns `None` if the server has ended the watch.
    async fn print_next(&self, backlog: &mut Backlog) -> Result<Option<Arc<[WatchResponse]>>, Exit> {
        let first = match backlog.next().await {
            Ok(response) => response,
            Err(End::Canceled) => return Ok(None),
            Err(End::Failed(error)) if self.fails_if_canceled => return Err(Exit::new(INTERRUPTED, canceled(error))),
            Err(End::Failed(error)) => {
                writeln!(stderr(), "{}", canceled(error))?;
                return Ok(None);
            }
            Err(End::Overflow(text)) => return Err(Exit::new(INTERRUPTED, text)),
        };
        let (mut bytes, mut batch) = (first.encoded_len(), vec![first]);
        while self.command.is_empty()
            && bytes < BATCH_BYTES
            && let Some(response) = backlog.try_next()
        {
            bytes += response.encoded_len();
            batch.push(response);
        }
        let batch: Arc<[WatchResponse]> = batch.into();
        let (format, fails, printed) = (self.format, self.fails_if_canceled, Arc::clone(&batch));
        in_background(move || printed.iter().try_for_each(|response| print_response(response, format, fails))).await?;
        Ok(Some(batch))
    }

    /// Runs the command for one event, with the event in its environment.
    async fn execute(&self, response: &WatchResponse, event: &Event, signals: &mut Signals) -> Result<(), Exit> {
        let kv = event.kv.clone().unwrap_or_default();
        let kind = if event.r#type == EventType::Put as i32 { "PUT" } else { "DELETE" };
        let variables = [
            ("ETCD_WATCH_REVISION", response.header.map_or(0, |h| h.revision).to_string().into()),
            ("ETCD_WATCH_EVENT_TYPE", quote(kind.as_bytes()).into()),
            ("ETCD_WATCH_KEY", quote(&kv.key).into()),
            ("ETCD_WATCH_VALUE", quote(&kv.value).into()),
        ];
        let error = match Job::start(&self.command, variables, self.inherits_stdin) {
            Ok(mut job) => match job.wait(signals).await? {
                status if status.success() || signals.received().is_some() => return Ok(()),
                status => exit_text(status),
            },
            Err(error) => error,
        };
        let words: Vec<String> = self.command.iter().map(|w| quote(w)).collect();
        note(format_args!("command [{}] error ({error})", words.join(" ")));
        Err(Exit::silent(ERROR))
    }
}

fn print_response(response: &WatchResponse, format: Format, fails_if_canceled: bool) -> Result<(), Exit> {
    // Keeps the lines of a response together when several watches print.
    let _stdout = std::io::stdout().lock();
    if let Some(reason) = rpc::watch_error(response) {
        if fails_if_canceled {
            show(format, &Output::Watch(response))?;
            return Err(Exit::new(INTERRUPTED, canceled(reason)));
        }
        writeln!(stderr(), "{}", canceled(reason))?;
    } else if response.events.is_empty() && !response.created {
        let revision = response.header.map_or(0, |h| h.revision);
        print(format!("progress notify: {revision}\n").as_bytes())?;
    }
    show(format, &Output::Watch(response))
}

fn canceled(reason: impl std::fmt::Display) -> String {
    format!("watch was canceled ({reason})")
}

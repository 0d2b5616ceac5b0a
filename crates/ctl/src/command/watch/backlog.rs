//! Receives the responses of a watch while earlier ones are still being handled.
//!
//! A watch that stopped reading would have to catch up from the server's history, which a compaction can remove.

use crate::connect::rpc;
use cetera_args::warn_always;
use cetera_etcd::raw::RawWatcher;
use cetera_proto::etcdserverpb::WatchResponse;
use prost::Message as _;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// The limit on waiting changes. It bounds the overhead of small responses, which the limit in bytes does not count.
const MAX_CHANGES: u64 = 1_000_000;

/// The responses that wait to be handled.
pub(super) struct Backlog {
    /// The responses are encoded, so that they occupy only the bytes that are counted. `size` bounds the channel.
    responses: mpsc::UnboundedReceiver<(Vec<u8>, Size)>,
    size: watch::Sender<Size>,
    receiver: JoinSet<End>,
}

/// The reason that no more responses follow.
pub(super) enum End {
    /// The last response has the reason.
    Canceled,
    Failed(rpc::Error),
    /// The backlog was full. The message names the first revision that was not accepted.
    Overflow(String),
}

#[derive(Clone, Copy, Default)]
struct Size {
    changes: u64,
    bytes: u64,
}

impl Backlog {
    /// Starts receiving. Each message on `progress` requests a progress notification.
    pub(super) fn start(watcher: RawWatcher, progress: mpsc::Receiver<()>, max_bytes: u64) -> Backlog {
        let ((sender, responses), size) = (mpsc::unbounded_channel(), watch::Sender::new(Size::default()));
        let mut receiver = JoinSet::new();
        receiver.spawn(receive(watcher, progress, sender, size.clone(), max_bytes));
        Backlog { responses, size, receiver }
    }

    /// Waits for the next response. Once all have been taken and the watch has ended, returns the reason.
    pub(super) async fn next(&mut self) -> Result<WatchResponse, End> {
        match self.responses.recv().await {
            Some(entry) => Ok(self.take(entry)),
            None => Err(self.receiver.join_next().await.and_then(Result::ok).unwrap_or(End::Canceled)),
        }
    }

    pub(super) fn try_next(&mut self) -> Option<WatchResponse> {
        self.responses.try_recv().ok().map(|entry| self.take(entry))
    }

    fn take(&self, (encoded, taken): (Vec<u8>, Size)) -> WatchResponse {
        self.size.send_modify(|size| {
            size.changes -= taken.changes;
            size.bytes -= taken.bytes;
        });
        WatchResponse::decode(bytes::Bytes::from(encoded)).expect("this process encoded the response")
    }
}

async fn receive(
    mut watcher: RawWatcher,
    mut progress: mpsc::Receiver<()>,
    responses: mpsc::UnboundedSender<(Vec<u8>, Size)>,
    size: watch::Sender<Size>,
    max_bytes: u64,
) -> End {
    let is_within = |size: &Size, parts: u64| size.changes < MAX_CHANGES / parts && size.bytes <= max_bytes / parts;
    loop {
        let next = tokio::select! {
            biased;
            Some(()) = progress.recv() => {
                watcher.request_progress();
                continue;
            }
            next = rpc::next_response(&mut watcher) => next,
        };
        let response = match next {
            Ok(Some(response)) => response,
            Ok(None) => return End::Canceled,
            Err(error) => return End::Failed(error),
        };
        match response.events.first().and_then(|event| event.kv.as_ref()).map(|kv| kv.mod_revision) {
            // History arrives as fast as it is read, so it fills only half of the backlog and then waits.
            Some(revision) if watcher.header().is_some_and(|created| revision <= created.revision) => {
                drop(size.subscribe().wait_for(|size| is_within(size, 2)).await);
            }
            _ if is_within(&size.borrow(), 1) || rpc::watch_error(&response).is_some() => {}
            Some(revision) => return overflow(revision, *size.borrow()),
            // A progress notification is not a change.
            None => continue,
        }
        let encoded = response.encode_to_vec();
        let added = Size { changes: response.events.len().max(1) as u64, bytes: encoded.len() as u64 };
        size.send_modify(|size| {
            size.changes += added.changes;
            size.bytes += added.bytes;
        });
        // Dropping the backlog also aborts this task.
        let _ = responses.send((encoded, added));
    }
}

/// Reports a full backlog at once, because handling it may take long.
fn overflow(revision: i64, Size { changes, bytes }: Size) -> End {
    let cause = format!("watch fell too far behind, with {changes} changes ({bytes} bytes) waiting");
    let warning = format!("{cause}; it will handle them and exit before revision {revision}");
    // Stderr may be the same blocked pipe as stdout.
    tokio::task::spawn_blocking(move || warn_always(warning));
    End::Overflow(format!("{cause} (see --max-pending-bytes); resume with --rev={revision}"))
}

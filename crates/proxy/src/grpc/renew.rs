//! Multiplexes the lease keep-alives of a caller's clients onto one upstream stream. The proxy never renews a lease on
//! its own, so a lease still expires when its holder dies.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cetera_etcd::raw::proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use cetera_etcd::raw::proto::services::MethodId;
use cetera_etcd::raw::{RawStream, Status};
use cetera_etcd::{Client, Code};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::caller::Caller;
use super::message::{Answers, Requests};

/// The maximum number of keep-alives in flight per client.
const ASKS_MAX: usize = 1_024;
/// A stream that is unresponsive for this long is reopened on another member.
const PATIENCE: Duration = Duration::from_secs(3);
/// Backoff before reopening a stream.
const PAUSE: Duration = Duration::from_millis(50);

type Renewed = Result<LeaseKeepAliveResponse, Status>;

struct Ask {
    lease: i64,
    answer: mpsc::Sender<Renewed>,
}

/// A handle to a caller's upstream stream.
pub(super) struct Renewals {
    client: Client,
    asks: Mutex<Option<mpsc::Sender<Ask>>>,
}

impl Renewals {
    pub(super) fn new(client: Client) -> Renewals {
        Renewals { client, asks: Mutex::default() }
    }

    fn asks(&self) -> mpsc::Sender<Ask> {
        let mut asks = self.asks.lock().unwrap_or_else(PoisonError::into_inner);
        match &*asks {
            Some(asks) if !asks.is_closed() => asks.clone(),
            _ => {
                let (sender, receiver) = mpsc::channel(ASKS_MAX);
                tokio::spawn(relay(self.client.clone(), receiver));
                asks.insert(sender).clone()
            }
        }
    }
}

pub(super) async fn serve(caller: Arc<Caller>, mut requests: Requests, answers: Answers) {
    let asks = caller.renewals.asks();
    let (answer, mut renewed) = mpsc::channel(ASKS_MAX);
    let mut open = 0_usize;
    let mut is_finished = false;
    let end = loop {
        tokio::select! {
            request = requests.next::<LeaseKeepAliveRequest>(), if !is_finished && open < ASKS_MAX => match request {
                Ok(Some(request)) => {
                    open += 1;
                    let ask = Ask { lease: request.id, answer: answer.clone() };
                    if asks.send(ask).await.is_err() {
                        break Err(Status::new(Code::Unavailable, "etcdserver: server stopped"));
                    }
                }
                Ok(None) => is_finished = true,
                Err(status) => break Err(status),
            },
            Some(renewal) = renewed.recv() => {
                open -= 1;
                match renewal {
                    Ok(renewal) => if answers.send(&renewal).await.is_err() { return },
                    Err(status) => break Err(status),
                }
            }
            () = answers.gone() => return,
        }
        if is_finished && open == 0 {
            break Ok(());
        }
    };
    answers.end(end).await;
}

type Stream = RawStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;

/// Keep-alives in flight, by lease. One response completes all of a lease's waiters.
type Waiting = HashMap<i64, Vec<mpsc::Sender<Renewed>>>;

/// Owns the upstream stream until all senders are dropped.
async fn relay(client: Client, mut asks: mpsc::Receiver<Ask>) {
    let mut waiting = Waiting::new();
    while let Some(ask) = asks.recv().await {
        waiting.entry(ask.lease).or_default().push(ask.answer);
        while !waiting.is_empty() {
            let Err(status) = renew(&client, &mut asks, &mut waiting).await else { return };
            if status.unreachable || !status.is_transient() {
                for answer in waiting.drain().flat_map(|(_, answers)| answers) {
                    // Each channel has capacity for all of its requests.
                    let _ = answer.try_send(Err(status.clone()));
                }
            } else {
                sleep(PAUSE).await;
            }
        }
    }
}

/// Returns `Ok` once all senders are dropped.
async fn renew(client: &Client, asks: &mut mpsc::Receiver<Ask>, waiting: &mut Waiting) -> Result<(), Status> {
    let mut stream: Stream = client.stream_raw(MethodId::LeaseKeepAlive).await?;
    for &id in waiting.keys() {
        stream.send(&LeaseKeepAliveRequest { id }).await?;
    }
    loop {
        tokio::select! {
            ask = asks.recv() => {
                let Some(Ask { lease: id, answer }) = ask else { return Ok(()) };
                let same = waiting.entry(id).or_default();
                same.push(answer);
                if same.len() == 1 {
                    stream.send(&LeaseKeepAliveRequest { id }).await?;
                }
            }
            renewed = stream.message() => {
                let renewed = renewed?.ok_or_else(|| Status::new(Code::Unavailable, "the stream ended"))?;
                for answer in waiting.remove(&renewed.id).into_iter().flatten() {
                    let _ = answer.try_send(Ok(renewed));
                }
            }
            () = sleep(PATIENCE), if !waiting.is_empty() => {
                return Err(Status::new(Code::Unavailable, "etcdserver: request timed out"));
            }
        }
    }
}

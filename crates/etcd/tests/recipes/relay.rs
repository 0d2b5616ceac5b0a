//! A way to the server that loses answers, and delivers requests late.

use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};

/// What becomes of what is sent.
#[derive(Copy, Clone, Debug, PartialEq)]
enum Fate {
    Delivered,
    /// Requests are; their answers are lost.
    Unanswered,
    /// Requests are kept.
    Held,
}

pub(crate) struct Relay {
    pub(crate) endpoint: String,
    shared: Arc<Shared>,
}

struct Shared {
    fate: watch::Sender<Fate>,
    /// Counts the times that all connections were cut.
    cuts: watch::Sender<u32>,
    held: watch::Sender<Vec<u8>>,
    delivered: watch::Sender<Vec<u8>>,
    /// The way to the server that it was on.
    late: Mutex<Option<OwnedWriteHalf>>,
}

impl Relay {
    pub(crate) async fn new(server: &'static str) -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let endpoint = listener.local_addr().expect("it is bound").to_string();
        let shared = Arc::new(Shared {
            fate: watch::Sender::new(Fate::Delivered),
            cuts: watch::Sender::new(0),
            held: watch::Sender::default(),
            delivered: watch::Sender::default(),
            late: Mutex::default(),
        });
        let relay = Relay { endpoint, shared: Arc::clone(&shared) };
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let (from_client, to_client) = client.into_split();
                let (from_server, to_server) = TcpStream::connect(server).await.expect("the server").into_split();
                tokio::spawn(Arc::clone(&shared).requests(from_client, to_server));
                tokio::spawn(Arc::clone(&shared).answers(from_server, to_client));
            }
        });
        relay
    }

    /// From now on answers are lost.
    pub(crate) fn lose_answers(&self) {
        self.shared.fate.send_replace(Fate::Unanswered);
    }

    /// From now on requests are kept.
    pub(crate) fn hold_requests(&self) {
        self.shared.fate.send_replace(Fate::Held);
    }

    /// Waits until a request with this text is held.
    pub(crate) async fn holds(&self, text: &str) {
        let is_there = |held: &Vec<u8>| held.windows(text.len()).any(|bytes| bytes == text.as_bytes());
        self.shared.held.subscribe().wait_for(is_there).await.expect("the sender is here");
    }

    /// Waits until the delivered requests contain this text `count` times.
    pub(crate) async fn has_delivered(&self, text: &str, count: usize) {
        let is_there = |sent: &Vec<u8>| sent.windows(text.len()).filter(|it| *it == text.as_bytes()).count() >= count;
        self.shared.delivered.subscribe().wait_for(is_there).await.expect("the sender is here");
    }

    /// Breaks all connections off. New ones work.
    pub(crate) fn cut(&self) {
        self.shared.cuts.send_modify(|cuts| *cuts += 1);
        self.shared.fate.send_replace(Fate::Delivered);
    }

    /// Delivers what was held, on the connection that it was sent on.
    pub(crate) async fn deliver_late(&self) {
        let held = self.shared.held.send_replace(Vec::new());
        let mut late = self.shared.late.lock().await;
        late.as_mut().expect("something was held").write_all(&held).await.expect("the server");
    }
}

impl Shared {
    async fn requests(self: Arc<Shared>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (mut cuts, mut buffer) = (self.cuts.subscribe(), [0; 4096]);
        while let Some((read, fate)) = self.read(&mut from, &mut cuts, &mut buffer).await {
            if fate == Fate::Held {
                self.held.send_modify(|held| held.extend_from_slice(&buffer[..read]));
            } else if to.write_all(&buffer[..read]).await.is_ok() {
                self.delivered.send_modify(|delivered| delivered.extend_from_slice(&buffer[..read]));
            } else {
                break;
            }
        }
        if !self.held.borrow().is_empty() {
            *self.late.lock().await = Some(to);
        }
    }

    async fn answers(self: Arc<Shared>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (mut cuts, mut buffer) = (self.cuts.subscribe(), [0; 4096]);
        while let Some((read, fate)) = self.read(&mut from, &mut cuts, &mut buffer).await {
            if fate == Fate::Delivered && to.write_all(&buffer[..read]).await.is_err() {
                break;
            }
        }
    }

    /// None: the connection has ended, or was cut.
    async fn read(
        &self,
        from: &mut OwnedReadHalf,
        cuts: &mut watch::Receiver<u32>,
        buffer: &mut [u8],
    ) -> Option<(usize, Fate)> {
        let read = tokio::select! {
            read = from.read(buffer) => read.ok().filter(|&read| read > 0)?,
            _ = cuts.changed() => return None,
        };
        let fate = *self.fate.borrow();
        // The fate is that of the connections that come after the cut.
        (!cuts.has_changed().unwrap_or(true)).then_some((read, fate))
    }
}

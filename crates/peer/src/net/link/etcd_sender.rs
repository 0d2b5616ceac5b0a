//! Drains a link's queue to an etcd member.
//!
//! The queue holds native frames whatever the peer runs, which keeps etcd's protocol out of the native path. This module
//! decodes them again. It writes the messages to the stream that the peer requested, or posts them to the peer's
//! pipeline while there is none.
//!
//! Invariant: a message is written at most once. After a failure, the rest of its batch is discarded.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cetera_config::Url;
use cetera_interop::rafthttp::{self, Connection, Outlet};
use cetera_net::timeout::within;
use cetera_node::event::Event;
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::raftpb::Message;
use tokio::time::Instant;

use super::etcd_dial::{dial, in_time};
use super::etcd_leases::LeaseForwarder;
use super::{Connected, End, Link};
use crate::dial::{DialError, Hello};
use crate::frame::Splitter;
use crate::metrics::{PEERS, PeerCounters};
use crate::net::Net;
use crate::race::race;

/// The most bytes that are translated before they are written, unless one message is larger.
const BATCH_BYTES_MAX: usize = 256 << 10;
/// A third of the shortest read timeout that etcd accepts.
const LINK_HEARTBEAT_EVERY: Duration = Duration::from_millis(5_000 / 3);

pub(super) struct Sender<'a> {
    link: &'a Link,
    url: &'a Url,
    hello: &'a Hello,
    net: &'a Net,
    leases: LeaseForwarder,
    counters: Arc<PeerCounters>,
    /// Dequeued but not yet translated.
    pieces: VecDeque<Bytes>,
    splitter: Splitter,
    /// The size of the batch in flight. It counts as queued until it is written.
    batch_bytes: usize,
    outlet: Option<Outlet>,
    pipeline: Option<Connection>,
    written_at: Instant,
    _connected: Connected<'a>,
}

enum Wake {
    Queued,
    Attached,
    Closed,
    Idle,
}

impl<'a> Sender<'a> {
    pub(super) fn new(link: &'a Link, url: &'a Url, hello: &'a Hello, net: &'a Rc<Net>) -> Self {
        Sender {
            link,
            url,
            hello,
            net,
            leases: LeaseForwarder::new(url, hello, net),
            counters: PEERS.of(hello.to),
            pieces: VecDeque::new(),
            splitter: Splitter::default(),
            batch_bytes: 0,
            outlet: None,
            pipeline: None,
            written_at: Instant::now(),
            _connected: Connected::begin(link, None, Default::default()),
        }
    }

    pub(super) async fn run(&mut self) -> Infallible {
        loop {
            if let Some(outlet) = self.link.outlet.take().filter(|outlet| !outlet.is_closed()) {
                self.detach(&End::Superseded);
                (self.outlet, self.pipeline) = (Some(outlet), None);
                self.net.dialled(self.hello.to, self.hello.kind);
            }
            match self.wait().await {
                Wake::Queued => self.send_batch().await,
                Wake::Attached => {}
                Wake::Closed => self.detach(&End::Closed),
                Wake::Idle => self.write(self.hello.kind.etcd_stream().link_heartbeat()).await,
            }
        }
    }

    /// Closes the peer's stream, so that the peer requests a new one.
    pub(super) fn stop(mut self) {
        match self.outlet {
            Some(_) => self.detach(&End::Nonsense("the stream from the peer ended".into())),
            // A pipeline message may have been lost.
            None => self.net.tell(Event::PeerUnreachable(self.hello.to)),
        }
    }

    async fn wait(&mut self) -> Wake {
        let Self { link, pieces, outlet, net, hello, written_at, .. } = self;
        let queued = poll_fn(|cx| {
            if pieces.is_empty() {
                link.queue.take(pieces, cx.waker());
            }
            if !pieces.is_empty() {
                return Poll::Ready(Wake::Queued);
            }
            if link.overflowed.take() {
                net.tell(Event::PeerUnreachable(hello.to));
            }
            Poll::Pending
        });
        let attached = async {
            link.attached.notified().await;
            Wake::Attached
        };
        let closed_or_idle = async {
            let Some(outlet) = outlet else { return pending().await };
            let due = *written_at + LINK_HEARTBEAT_EVERY;
            tokio::time::timeout_at(due, outlet.closed()).await.map_or(Wake::Idle, |()| Wake::Closed)
        };
        // Link heartbeats come first, because the queue may hold only messages that etcd has no use for.
        race(closed_or_idle, race(queued, attached)).await
    }

    async fn send_batch(&mut self) {
        let mut messages = Vec::new();
        while self.batch_bytes < BATCH_BYTES_MAX
            && let Some(piece) = self.pieces.pop_front()
        {
            self.batch_bytes += piece.len();
            self.splitter.space().extend_from_slice(&piece);
            while let Some(message) = self.splitter.next().expect("the queue holds only this member's own frames") {
                match message.body {
                    Some(Body::LeaseAsk(batch)) => self.leases.forward(batch),
                    _ => messages.extend(rafthttp::outbound(message)),
                }
            }
        }
        if !messages.is_empty() && self.net.speaks_etcd() {
            if self.outlet.is_some() {
                let mut frames = BytesMut::new();
                messages.iter().for_each(|message| self.hello.kind.etcd_stream().encode(message, &mut frames));
                self.write(frames.freeze()).await;
            } else if let Err(error) = self.post(&messages).await {
                self.net.dial_failed(self.hello.to, self.hello.kind, &error, true);
            }
        }
        self.link.queue.forget(std::mem::take(&mut self.batch_bytes));
    }

    async fn write(&mut self, frames: Bytes) {
        let Some(outlet) = &self.outlet else { return };
        let bytes = frames.len() as u64;
        match within(self.hello.write_timeout, outlet.write(frames)).await {
            Ok(Ok(())) => drop(self.counters.sent_bytes.fetch_add(bytes, Ordering::Relaxed)),
            Ok(Err(error)) => self.detach(&End::Broken(error)),
            Err(_) => self.detach(&End::Stalled),
        }
        self.written_at = Instant::now();
    }

    async fn post(&mut self, messages: &[Message]) -> Result<(), DialError> {
        for message in messages {
            let mut pipeline = match self.pipeline.take().filter(|pipeline| !pipeline.is_closed()) {
                Some(pipeline) => pipeline,
                None => dial(self.url, self.hello, self.net).await?,
            };
            let bytes = in_time(self.hello.write_timeout, pipeline.post(message)).await?;
            self.counters.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
            self.pipeline = Some(pipeline);
        }
        Ok(())
    }

    fn detach(&mut self, end: &End) {
        if self.outlet.take().is_some() {
            self.net.dialled_ended(self.hello.to, self.hello.kind, end);
        }
    }
}

/// Discards frames that were dequeued but not written.
impl Drop for Sender<'_> {
    fn drop(&mut self) {
        self.link.queue.forget(self.batch_bytes + self.pieces.iter().map(Bytes::len).sum::<usize>());
    }
}

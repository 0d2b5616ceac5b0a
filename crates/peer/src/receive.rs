//! Reads frames from an inbound connection and delivers them to the node, one event per read.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cetera_net::timeout::within;
use cetera_node::event::Event;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::frame::Splitter;
use super::net::Net;
use super::net::link::End;
use crate::metrics::PEERS;

/// How often the node hears of a frame that is still arriving.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);
/// A delivery ends at this size. One read may decode to much more, which must wait for the node like unread data.
const DELIVERY_BYTES: u64 = 2 << 20;

/// Reads until the connection ends, pausing while the node applies backpressure.
pub(super) async fn receive(mut io: impl AsyncRead + Unpin, from: u64, net: &Rc<Net>) -> End {
    let mut splitter = Splitter::default();
    let counters = PEERS.of(from);
    let mut partial_since = None;
    let mut bytes = 0;
    loop {
        if bytes >= DELIVERY_BYTES {
            tokio::task::yield_now().await;
        } else {
            match within(net.options.read_timeout, io.read_buf(splitter.space())).await {
                Err(_) => return End::Stalled,
                Ok(Err(error)) => return End::Broken(error),
                Ok(Ok(0)) => return End::Closed,
                Ok(Ok(count)) => drop(counters.received_bytes.fetch_add(count as u64, Ordering::Relaxed)),
            }
        }
        // Messages are large, and most reads have one.
        let mut messages = Vec::with_capacity(1);
        let before = splitter.taken_bytes();
        let end = loop {
            if splitter.taken_bytes() - before >= DELIVERY_BYTES {
                break None;
            }
            match splitter.next() {
                Ok(None) => break None,
                Ok(Some(message)) if message.from == from && message.to == net.options.member_id => {
                    messages.push(message)
                }
                Ok(Some(_)) => break Some(End::Nonsense("message has the wrong sender or recipient".into())),
                Err(error) => break Some(End::Nonsense(error.to_string())),
            }
        };
        bytes = splitter.taken_bytes() - before;
        if bytes > 0 {
            partial_since = None;
        } else if partial_since.get_or_insert_with(Instant::now).elapsed() >= PROGRESS_EVERY {
            partial_since = Some(Instant::now());
            net.tell(Event::PeerSending(from));
        }
        if !messages.is_empty() {
            net.deliver(messages, bytes as usize).await;
        }
        if let Some(end) = end {
            return end;
        }
    }
}

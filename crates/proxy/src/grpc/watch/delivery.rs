//! Encodes a watch response as its client reads it, so that clients share one copy of the events.

use std::ops::Range;

use bytes::{BufMut as _, BytesMut};
use cetera_etcd::raw::{Namespace, Status};
use cetera_proto::etcdserverpb::WatchResponse;
use cetera_proto::grpc::{PREFIX_BYTES, prefix};
use cetera_proto::mvccpb::Event;
use prost::Message as _;
use prost::encoding::message;

use super::fragments::{Fragments, is_memory_low};
use crate::grpc::answers::{PIECE_BYTES, ResponseWriter};
use crate::grpc::namespace::leave_kv;

/// The field number of `WatchResponse.events`, which is the last field.
const EVENTS: u32 = 11;

/// A response for one client.
pub(super) struct Delivery {
    /// All fields except the events.
    pub(super) head: WatchResponse,
    pub(super) fragments: Fragments,
    /// The index of the fragment with the events, and their indices in it.
    pub(super) events: (usize, Range<usize>),
}

impl Delivery {
    pub(super) fn events(&self) -> &[Event] {
        &self.fragments[self.events.0].events[self.events.1.clone()]
    }

    /// Appends the response to `data`, so that small ones share a write. The caller must [`flush`] the rest.
    pub(super) async fn send(
        &self,
        namespace: &Namespace,
        answers: &ResponseWriter,
        data: &mut BytesMut,
    ) -> Result<(), Status> {
        let event_len = |event| with_stripped(namespace, event, |event| message::encoded_len(EVENTS, event));
        let len = self.head.encoded_len() + self.events().iter().map(event_len).sum::<usize>();
        data.reserve((PREFIX_BYTES + len).min(PIECE_BYTES));
        data.put_slice(&prefix(len));
        self.head.encode_raw(data);
        for event in self.events() {
            if data.len() >= PIECE_BYTES {
                flush(answers, data).await?;
            }
            with_stripped(namespace, event, |event| {
                data.reserve(message::encoded_len(EVENTS, event));
                message::encode(EVENTS, event, data);
            });
        }
        if data.len() >= PIECE_BYTES { flush(answers, data).await } else { Ok(()) }
    }
}

pub(super) async fn flush(answers: &ResponseWriter, data: &mut BytesMut) -> Result<(), Status> {
    answers.write(std::mem::take(data).freeze(), is_memory_low).await
}

fn with_stripped<T>(namespace: &Namespace, event: &Event, action: impl FnOnce(&Event) -> T) -> T {
    if namespace.is_root() {
        return action(event);
    }
    let mut event = event.clone();
    event.kv.iter_mut().chain(&mut event.prev_kv).for_each(|kv| leave_kv(namespace, kv));
    action(&event)
}

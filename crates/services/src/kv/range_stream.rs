//! Implements RangeStream (KV-11, KV-12), which sends a range at one pinned revision in chunks of about the maximum
//! request size.

use bytes::{BufMut, Bytes, BytesMut};
use cetera_mvcc::{KeyValueRef, View};
use cetera_proto::etcdserverpb::RangeRequest;
use cetera_proto::services::ServiceId;
use cetera_proto::wire::{bytes_key, int_key, put_int_field, put_varint, take_varint};
use cetera_state::validate;

use super::Kv;
use super::range::{check, range_into};
use crate::access::NodeAccess;
use crate::calls::Call;
use crate::calls::wait::kv::{PendingRead, Wait};
use crate::context::{Context, decode_of_stream};
use crate::header::HEADER_BYTES_MAX;
use crate::service::Progress;
use crate::status::{Code, Error, ok, other};
use crate::transport::{CallId, Outbound, STREAM_BUDGET_BYTES, Status};

/// Keys in the first chunk (`initialStreamChunkLimit`).
const FIRST_CHUNK_KEYS: i64 = 10;

pub(super) struct RangeStream {
    /// Held until the end, so that all chunks come from the same state.
    view: View,
    /// The remaining range, which starts after the last key sent.
    rest: RangeRequest,
    /// Total number of keys requested.
    limit: i64,
    sent: i64,
    chunk_keys: i64,
    pub(super) paused: bool,
}

/// Encodes a `RangeStreamResponse` whose field 1 is the range response made of `head` and `body`.
fn wrapped(head: &[u8], body: Bytes) -> Vec<Bytes> {
    let mut start = BytesMut::with_capacity(11 + head.len());
    start.put_u8(bytes_key(1));
    put_varint(&mut start, (head.len() + body.len()) as u64);
    start.put_slice(head);
    vec![start.freeze(), body]
}

impl Kv {
    pub(super) fn range_stream<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> Progress {
        let request: RangeRequest = decode_of_stream(body)?;
        validate::range(&request)?;
        // Sort order NONE is accepted with any target (`txn.IsDefaultOrdering`).
        if request.sort_order != 0 && !(request.sort_order == 1 && request.sort_target == 0) {
            return Err(other(Code::Unimplemented, "RangeStream does not support custom sort orders"));
        }
        let filters = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ];
        if filters != [0; 4] {
            return Err(other(Code::Unimplemented, "RangeStream does not support revision filters"));
        }
        let serializable = request.serializable;
        let read = PendingRead { caller: call.caller, request };
        if serializable {
            return self.serve_range_stream(cx, call.id, read);
        }
        cx.confirm(call.id, Wait::RangeStream(Box::new(read)));
        Ok(())
    }

    pub(super) fn serve_range_stream<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        read: PendingRead<RangeRequest>,
    ) -> Progress {
        check(cx, &read)?;
        let request = read.request;
        let view = cx.published.view.clone();
        if request.count_only {
            let mut body = BytesMut::new();
            range_into(&view, &request, &mut body)?;
            let header = cx.headers.shared(view.revision());
            cx.respond(call, wrapped(&header, body.freeze()));
            return Ok(());
        }
        let limit = if request.limit == 0 { i64::MAX } else { request.limit };
        let stream = RangeStream { view, rest: request, limit, sent: 0, chunk_keys: FIRST_CHUNK_KEYS, paused: false };
        cx.stream(call, ServiceId::Kv);
        self.streams.insert(call, Box::new(stream));
        self.resume_stream(cx, call);
        Ok(())
    }

    /// Continues the streams that are not paused by backpressure.
    pub(super) fn serve_streams<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        for call in std::mem::take(&mut self.ready_streams) {
            if self.streams.get(&call).is_some_and(|stream| !stream.paused) {
                self.resume_stream(cx, call);
            }
        }
    }

    /// Ends the streams that read at a compacted revision, as etcd does at the next chunk. Otherwise a stalled stream
    /// would pin all the space that the compaction frees.
    pub(super) fn end_compacted_streams<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        let compacted = cx.published.view.compacted();
        if std::mem::replace(&mut self.streams_compacted, compacted) == compacted {
            return;
        }
        self.streams.retain(|call, stream| {
            let ends = stream.rest.revision < compacted;
            if ends {
                cx.end(*call, Error::Compacted);
            }
            !ends
        });
    }

    /// Sends chunks until the range ends or the batch reaches the stream budget. The stream continues in the next turn,
    /// or when the frontend reports that its output has drained.
    pub(super) fn resume_stream<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        let Some(stream) = self.streams.get_mut(&call) else { return };
        stream.paused = false;
        let mut batched = 0;
        while batched <= STREAM_BUDGET_BYTES {
            let end = match stream.next_chunk(cx, call) {
                Ok(Some(bytes)) => {
                    batched += bytes;
                    continue;
                }
                Ok(None) => ok(),
                Err(status) => status,
            };
            self.streams.remove(&call);
            return cx.end(call, end);
        }
        if !self.ready_streams.contains(&call) {
            self.ready_streams.push(call);
        }
    }
}

impl RangeStream {
    /// Sends one chunk. Returns its size, or `None` if it was the last.
    fn next_chunk<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) -> Result<Option<usize>, Status> {
        self.rest.limit = self.chunk_keys.min(self.limit - self.sent);
        let mut body = BytesMut::new();
        let totals = range_into(&self.view, &self.rest, &mut body)?;
        if self.rest.revision == 0 {
            self.rest.revision = self.view.revision();
        }
        let kvs_bytes = kvs_len(&body);
        let last_key = last_key(&body[..kvs_bytes]);
        self.sent += totals.kvs as i64;
        let size = body.len();
        if !totals.more || self.sent == self.limit {
            // `count` covers the whole range: the keys sent earlier plus those in the remaining range.
            body.truncate(kvs_bytes);
            if totals.more {
                body.put_slice(&[int_key(3), 1]);
            }
            let count = self.sent - totals.kvs as i64 + totals.count;
            put_int_field(&mut body, int_key(4), count as u64);
            let mut header = BytesMut::with_capacity(HEADER_BYTES_MAX);
            cx.headers.put(self.view.revision(), &mut header);
            cx.out.push(Outbound::Message { call, slices: wrapped(&header, body.freeze()) });
            return Ok(None);
        }
        body.truncate(kvs_bytes);
        cx.out.push(Outbound::Message { call, slices: wrapped(&[], body.freeze()) });
        let mut next = last_key.expect("a chunk that is not the last has at least one key").to_vec();
        next.push(0);
        self.rest.key = next.into();
        self.chunk_keys = adjust(self.chunk_keys, size, cx.settings.max_request_bytes);
        Ok(Some(size))
    }
}

/// Returns the key limit for the next chunk, aiming for between half and twice the target size (`adjustChunkLimit`).
fn adjust(keys: i64, size: usize, target: usize) -> i64 {
    if size < target / 2 {
        keys.saturating_mul(2)
    } else if size > target * 2 {
        (keys / 2).max(1)
    } else {
        keys
    }
}

/// Returns the byte range of each `KeyValue` in the `kvs` fields at the start of an encoded response.
fn kvs(response: &[u8]) -> impl Iterator<Item = std::ops::Range<usize>> + '_ {
    let mut at = 0;
    std::iter::from_fn(move || {
        if response.get(at) != Some(&bytes_key(2)) {
            return None;
        }
        let mut rest = &response[at + 1..];
        let len = take_varint(&mut rest)?;
        let start = response.len() - rest.len();
        at = start + len as usize;
        Some(start..at)
    })
}

fn kvs_len(response: &[u8]) -> usize {
    kvs(response).last().map_or(0, |kv| kv.end)
}

fn last_key(kvs_fields: &[u8]) -> Option<Bytes> {
    let last = kvs(kvs_fields).last()?;
    KeyValueRef::decode(&kvs_fields[last]).map(|kv| Bytes::copy_from_slice(kv.key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_settle_around_the_target() {
        assert_eq!(adjust(10, 100, 1_000), 20);
        assert_eq!(adjust(10, 500, 1_000), 10);
        assert_eq!(adjust(10, 2_000, 1_000), 10);
        assert_eq!(adjust(10, 2_001, 1_000), 5);
        assert_eq!(adjust(1, 9_999, 1_000), 1);
    }

    #[test]
    fn kvs_are_found_by_their_lengths() {
        let response = [0x12, 3, 0x0a, 1, b'a', 0x12, 3, 0x0a, 1, b'b', 0x18, 1, 0x20, 5];
        assert_eq!(kvs_len(&response), 10);
        assert_eq!(last_key(&response[..10]).as_deref(), Some(&b"b"[..]));
        assert_eq!(kvs_len(&[0x20, 5]), 0);
    }
}

//! Encodes and decodes peer frames: a length, a CRC-32C and one `PeerMessage`.
//!
//! The encoder copies small data into one buffer and references large entries without copying. Decoded messages share
//! the read buffer. An empty frame is a keepalive. An invalid frame closes the connection, because later frame
//! boundaries cannot be trusted.
//!
//! The top bit of the length marks a compressed frame. Its body is a [`Block`], and consecutive blocks decode to a
//! sequence of ordinary frames.

use std::collections::VecDeque;
use std::fmt;

use cetera_proto::ceterapb::{DiskStatus, HistoryStamp, PeerMessage, peer_message::Body};
use cetera_proto::raftpb::Entry;
use cetera_proto::wire::{int_field_len, put_int_field};
use cetera_storage::compression::{Block, Decompressor};
use cetera_storage::crc::{crc32c, crc32c_append};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message as _;
use prost::encoding::{encode_varint, encoded_len_varint};

/// The header size: length and checksum, each a little-endian `u32`.
pub const HEAD_BYTES: usize = 8;
/// The maximum message size, as in etcd. Memory grows as bytes arrive, not with the declared length.
pub const FRAME_BYTES_MAX: usize = 512 << 20;
pub(crate) const ALIVE: [u8; HEAD_BYTES] = [0; HEAD_BYTES];
/// The most bytes that one compressed frame decodes to.
pub(crate) const BLOCK_BYTES_MAX: usize = 256 << 10;
const COMPRESSED: usize = 1 << 31;
/// Entries smaller than this are copied.
const COPY_BYTES_MAX: usize = 4 << 10;
const READ_BYTES: usize = 64 << 10;
/// The most space reserved at once for a large frame.
const READ_BYTES_MAX: usize = 1 << 20;

// Protobuf field keys: number and wire type.
const FROM: u8 = 1 << 3;
const TO: u8 = 2 << 3;
const RAFT: u8 = 3 << 3 | 2;
const HISTORY: u8 = 8 << 3 | 2;
const DISK: u8 = 9 << 3 | 2;
const ENTRIES: u8 = 7 << 3 | 2;
const TYPE: u8 = 1 << 3;
const TERM: u8 = 2 << 3;
const INDEX: u8 = 3 << 3;
const DATA: u8 = 4 << 3 | 2;

/// Frames ready to be written.
#[derive(Debug, Default)]
pub struct Parcel {
    /// The buffers, in write order.
    pub pieces: Vec<Bytes>,
    /// Their total length.
    pub bytes: usize,
    /// The part of that length that is log entries.
    pub entry_bytes: usize,
    /// Whether it has a padded ping, which tests whether large packets get through, and so must not be compressed.
    pub is_padded: bool,
}

#[derive(Debug, Default)]
pub struct Encoder {
    arena: BytesMut,
    parcel: Parcel,
}

impl Encoder {
    pub fn bytes(&self) -> usize {
        self.parcel.bytes + self.arena.len()
    }

    pub fn take(&mut self) -> Parcel {
        seal(&mut self.arena, &mut self.parcel);
        std::mem::take(&mut self.parcel)
    }

    /// Encodes a message. Returns `false` and adds nothing if it exceeds the frame limit.
    pub fn push(&mut self, message: PeerMessage) -> bool {
        match message.body {
            Some(Body::Raft(raft)) => self.push_raft(message.from, message.to, message.history, message.disk, raft),
            _ => {
                self.parcel.is_padded |= matches!(&message.body, Some(Body::BulkPing(it)) if !it.padding.is_empty());
                let len = message.encoded_len();
                self.frame(len, |arena, _| message.encode_raw(arena))
            }
        }
    }

    fn push_raft(
        &mut self,
        from: u64,
        to: u64,
        history: Option<HistoryStamp>,
        disk: Option<DiskStatus>,
        mut raft: cetera_proto::raftpb::Message,
    ) -> bool {
        let entries = std::mem::take(&mut raft.entries);
        let of_entries: usize = entries.iter().map(|entry| field_len(entry_len(entry))).sum();
        self.parcel.entry_bytes += of_entries;
        let raft_len = raft.encoded_len() + of_entries;
        let history = history.map(|stamp| (stamp, stamp.encoded_len()));
        let history_len = history.map_or(0, |(_, len)| field_len(len));
        let disk = disk.map(|disk| (disk, disk.encoded_len()));
        let disk_len = disk.map_or(0, |(_, len)| field_len(len));
        let len = 2 + encoded_len_varint(from) + encoded_len_varint(to) + history_len + disk_len + field_len(raft_len);
        self.frame(len, move |arena, cuts| {
            arena.put_u8(FROM);
            encode_varint(from, arena);
            arena.put_u8(TO);
            encode_varint(to, arena);
            if let Some((stamp, len)) = history {
                arena.put_u8(HISTORY);
                encode_varint(len as u64, arena);
                stamp.encode_raw(arena);
            }
            if let Some((disk, len)) = disk {
                arena.put_u8(DISK);
                encode_varint(len as u64, arena);
                disk.encode_raw(arena);
            }
            arena.put_u8(RAFT);
            encode_varint(raft_len as u64, arena);
            raft.encode_raw(arena);
            for entry in entries {
                arena.put_u8(ENTRIES);
                encode_varint(entry_len(&entry) as u64, arena);
                let Entry { r#type, term, index, data } = entry;
                put_int_field(arena, TYPE, r#type as u64);
                put_int_field(arena, TERM, term);
                put_int_field(arena, INDEX, index);
                // A length is encoded like an integer, and empty data is omitted like a zero.
                put_int_field(arena, DATA, data.len() as u64);
                if data.len() < COPY_BYTES_MAX {
                    arena.extend_from_slice(&data);
                } else {
                    cuts.push((arena.len(), data));
                }
            }
        })
    }

    /// Appends a frame of `len` bytes. `write` encodes it, recording uncopied data as (buffer offset, data) pairs.
    fn frame(&mut self, len: usize, write: impl FnOnce(&mut BytesMut, &mut Vec<(usize, Bytes)>)) -> bool {
        if len > FRAME_BYTES_MAX {
            return false;
        }
        let arena = &mut self.arena;
        let start = arena.len();
        let mut cuts = Vec::new();
        arena.extend_from_slice(&(len as u32).to_le_bytes());
        arena.extend_from_slice(&[0; 4]);
        write(arena, &mut cuts);
        let (mut crc, mut at, mut written) = (0, start + HEAD_BYTES, 0);
        for (cut, data) in &cuts {
            crc = crc32c_append(crc32c_append(crc, &arena[at..*cut]), data);
            written += cut - at + data.len();
            at = *cut;
        }
        crc = crc32c_append(crc, &arena[at..]);
        written += arena.len() - at;
        assert_eq!(written, len, "the frame length must match its header");
        arena[start + 4..start + HEAD_BYTES].copy_from_slice(&crc.to_le_bytes());
        let mut gone = 0;
        for (cut, data) in cuts {
            let small = arena.split_to(cut - gone).freeze();
            gone = cut;
            self.parcel.bytes += small.len() + data.len();
            self.parcel.pieces.push(small);
            self.parcel.pieces.push(data);
        }
        true
    }
}

/// Drops the first `bytes` bytes.
pub(super) fn skip(pieces: &mut VecDeque<Bytes>, mut bytes: usize) {
    while let Some(piece) = pieces.front_mut() {
        if bytes < piece.len() {
            piece.advance(bytes);
            return;
        }
        bytes -= piece.len();
        pieces.pop_front();
    }
}

fn seal(arena: &mut BytesMut, parcel: &mut Parcel) {
    if !arena.is_empty() {
        parcel.bytes += arena.len();
        parcel.pieces.push(arena.split().freeze());
    }
}

fn entry_len(Entry { r#type, term, index, data }: &Entry) -> usize {
    let numbers = int_field_len(*r#type as u64) + int_field_len(*term) + int_field_len(*index);
    numbers + int_field_len(data.len() as u64) + data.len()
}

/// Returns the encoded size of a `len`-byte field, including its key and length.
fn field_len(len: usize) -> usize {
    1 + encoded_len_varint(len as u64) + len
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum FrameError {
    /// The declared length exceeds the limit.
    TooLong(usize),
    Checksum,
    /// The body is not a `PeerMessage`.
    Malformed,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong(len) => write!(f, "frame of {len} bytes is too large"),
            Self::Checksum => f.write_str("frame checksum mismatch"),
            Self::Malformed => f.write_str("frame does not contain a valid message"),
        }
    }
}

/// Encodes one message into a contiguous frame.
pub fn whole(message: &impl prost::Message) -> Vec<u8> {
    let len = message.encoded_len();
    let mut out = Vec::with_capacity(HEAD_BYTES + len);
    out.extend_from_slice(&(len as u32).to_le_bytes());
    out.extend_from_slice(&[0; 4]);
    message.encode_raw(&mut out);
    let crc = crc32c(&out[HEAD_BYTES..]);
    out[4..HEAD_BYTES].copy_from_slice(&crc.to_le_bytes());
    out
}

/// Fills in the header of a compressed frame.
pub(crate) fn seal_compressed(frame: &mut [u8]) {
    let (head, body) = frame.split_at_mut(HEAD_BYTES);
    head.copy_from_slice([(body.len() | COMPRESSED) as u32, crc32c(body)].map(u32::to_le_bytes).as_flattened());
}

#[derive(Debug)]
pub struct Splitter {
    buffer: BytesMut,
    frame_bytes_max: usize,
    /// Created for the first compressed frame. The splitter holds the decoded bytes.
    decoded: Option<Box<(Decompressor, Splitter)>>,
    /// The total size of the ordinary frames taken from `buffer`.
    taken: u64,
}

impl Default for Splitter {
    fn default() -> Self {
        Self::new(FRAME_BYTES_MAX)
    }
}

impl Splitter {
    pub fn new(frame_bytes_max: usize) -> Self {
        Self { buffer: BytesMut::new(), frame_bytes_max, decoded: None, taken: 0 }
    }

    /// Returns the buffer to read into, with space reserved.
    pub fn space(&mut self) -> &mut BytesMut {
        let missing = match self.head() {
            Some((len, _)) => {
                (HEAD_BYTES + (len & !COMPRESSED).min(self.frame_bytes_max)).saturating_sub(self.buffer.len())
            }
            None => 0,
        };
        let wanted = missing.clamp(READ_BYTES, READ_BYTES_MAX);
        if self.buffer.capacity() - self.buffer.len() < wanted.min(READ_BYTES / 4) || missing > READ_BYTES {
            self.buffer.reserve(wanted);
        }
        &mut self.buffer
    }

    /// Returns the total uncompressed size of the frames that have been completed.
    pub(crate) fn taken_bytes(&self) -> u64 {
        self.taken + self.decoded.as_ref().map_or(0, |decoded| decoded.1.taken)
    }

    /// Returns the next complete message, skipping keepalives.
    #[allow(clippy::should_implement_trait, reason = "more bytes may arrive after `None`")]
    pub fn next(&mut self) -> Result<Option<PeerMessage>, FrameError> {
        while let Some(body) = self.take_decoded()? {
            if !body.is_empty() {
                return PeerMessage::decode(body).map(Some).map_err(|_| FrameError::Malformed);
            }
        }
        Ok(None)
    }

    /// Like [`Splitter::take`], but decodes compressed frames, no more of them than the result needs.
    fn take_decoded(&mut self) -> Result<Option<Bytes>, FrameError> {
        loop {
            let mut is_in_frame = false;
            if let Some((_, decoded)) = self.decoded.as_deref_mut() {
                match decoded.take()? {
                    Some(body) => return Ok(Some(body)),
                    None => is_in_frame = !decoded.buffer.is_empty(),
                }
            }
            let Some((len, crc)) = self.head() else { return Ok(None) };
            if len & COMPRESSED == 0 {
                return if is_in_frame { Err(FrameError::Malformed) } else { self.take() };
            }
            let Some(body) = self.split(len & !COMPRESSED, 2 * BLOCK_BYTES_MAX, crc)? else { return Ok(None) };
            let block =
                Block::parse(&body).filter(|it| it.decoded_len <= BLOCK_BYTES_MAX).ok_or(FrameError::Malformed)?;
            let new = || Box::new((Decompressor::default(), Splitter::new(self.frame_bytes_max)));
            let (decompressor, decoded) = &mut **self.decoded.get_or_insert_with(new);
            let buffer = decoded.space();
            buffer.reserve(block.decoded_len);
            decompressor.decompress(block, |piece| buffer.extend_from_slice(piece)).ok_or(FrameError::Checksum)?;
        }
    }

    /// Returns the body of the next complete frame. It is empty for a message whose fields are all zero, such as a
    /// snapshot's start position.
    pub fn take(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some((len, crc)) = self.head() else { return Ok(None) };
        let body = self.split(len, self.frame_bytes_max, crc)?;
        self.taken += body.as_ref().map_or(0, |_| (HEAD_BYTES + len) as u64);
        Ok(body)
    }

    /// Removes the first frame if it is complete, and returns its verified body.
    fn split(&mut self, len: usize, len_max: usize, crc: u32) -> Result<Option<Bytes>, FrameError> {
        if len > len_max {
            return Err(FrameError::TooLong(len));
        }
        if self.buffer.len() < HEAD_BYTES + len {
            return Ok(None);
        }
        let mut body = self.buffer.split_to(HEAD_BYTES + len).freeze();
        body.advance(HEAD_BYTES);
        if crc32c(&body) != crc {
            return Err(FrameError::Checksum);
        }
        Ok(Some(body))
    }

    fn head(&self) -> Option<(usize, u32)> {
        let head = self.buffer.first_chunk::<HEAD_BYTES>()?;
        let number = |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        Some((number(0) as usize, number(4)))
    }
}

#[cfg(test)]
mod tests {
    use cetera_proto::raftpb;

    use super::*;

    #[test]
    fn an_empty_message_is_distinguished_from_a_keepalive() {
        let mut splitter = Splitter::default();
        splitter.space().extend_from_slice(&whole(&cetera_proto::ceterapb::SnapshotPosition::default()));
        assert_eq!(splitter.take(), Ok(Some(Bytes::new())));
        splitter.space().extend_from_slice(&ALIVE);
        assert_eq!(splitter.next(), Ok(None));
        assert_eq!(splitter.buffer.len(), 0);
    }

    fn append(sizes: &[usize]) -> PeerMessage {
        let entry = |(at, size): (usize, &usize)| Entry {
            term: 3,
            index: at as u64 + 1,
            data: vec![at as u8; *size].into(),
            r#type: at as i32 % 4 - 1,
        };
        let mut message = raftpb::Message {
            from: 1,
            to: u64::MAX,
            term: 3,
            commit: 9,
            context: "context".into(),
            entries: sizes.iter().enumerate().map(entry).collect(),
            ..Default::default()
        };
        message.set_type(raftpb::MessageType::MsgApp);
        message.into()
    }

    fn written(messages: &[PeerMessage]) -> Vec<u8> {
        let mut encoder = Encoder::default();
        for message in messages {
            assert!(encoder.push(message.clone()));
        }
        let bytes = encoder.bytes();
        let parcel = encoder.take();
        assert_eq!(parcel.bytes, bytes);
        let out = parcel.pieces.concat();
        assert_eq!(out.len(), bytes);
        out
    }

    fn read(pieces: impl IntoIterator<Item = Vec<u8>>) -> Result<Vec<PeerMessage>, FrameError> {
        let mut splitter = Splitter::default();
        let mut found = Vec::new();
        for piece in pieces {
            splitter.space().extend_from_slice(&piece);
            while let Some(message) = splitter.next()? {
                found.push(message);
            }
        }
        Ok(found)
    }

    #[test]
    fn frames_round_trip_in_any_chunking() {
        let messages = [append(&[]), append(&[0, 1, 5_000, 10, 9_000]), append(&[100; 40]), append(&[70_000])];
        let mut stream = written(&messages);
        stream.splice(0..0, ALIVE);
        stream.extend_from_slice(&ALIVE);
        for step in [1, 7, 8, 9, 4_096, stream.len()] {
            let pieces = stream.chunks(step).map(<[u8]>::to_vec);
            assert_eq!(read(pieces).expect("good frames"), messages, "pieces of {step}");
        }
    }

    #[test]
    fn long_entries_are_not_copied() {
        let message = append(&[8_192]);
        let Some(Body::Raft(raft)) = &message.body else { panic!("made so") };
        let data = raft.entries[0].data.clone();
        let mut encoder = Encoder::default();
        assert!(encoder.push(message));
        assert!(encoder.take().pieces.iter().any(|piece| piece.as_ptr() == data.as_ptr()));
    }

    #[test]
    fn malformed_frames_are_rejected() {
        let good = written(&[append(&[10])]);
        let mut flipped = good.clone();
        *flipped.last_mut().expect("not empty") ^= 1;
        assert_eq!(read([flipped]).expect_err("flipped"), FrameError::Checksum);
        let mut long = good;
        long[..4].copy_from_slice(&(FRAME_BYTES_MAX as u32 + 1).to_le_bytes());
        assert_eq!(read([long]).expect_err("long"), FrameError::TooLong(FRAME_BYTES_MAX + 1));
        let junk = [0xff_u8; 3];
        let mut frame = vec![3, 0, 0, 0];
        frame.extend_from_slice(&crc32c(&junk).to_le_bytes());
        frame.extend_from_slice(&junk);
        assert_eq!(read([frame]).expect_err("junk"), FrameError::Malformed);
    }

    #[test]
    fn memory_is_allocated_as_bytes_arrive() {
        let mut splitter = Splitter::default();
        splitter.space().extend_from_slice(&(FRAME_BYTES_MAX as u32).to_le_bytes());
        splitter.space().extend_from_slice(&[0; 4]);
        assert!(splitter.space().capacity() <= 2 * READ_BYTES_MAX);
        assert_eq!(splitter.next(), Ok(None));
    }
}

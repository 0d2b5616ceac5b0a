//! Encodes and decodes log chunks.
//!
//! ```text
//! cetera-log 1\n
//! HEADER\n         one line of JSON
//! PAYLOAD          encoded raftpb.Entry messages, each after its 32-bit little-endian length; see `codec`
//! CHECKSUM         CRC-32C of everything above, little-endian
//! ```

use std::io::{self, BufReader, Read, Write};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::codec::{self, read_error};
use crate::layout::ChunkName;
use crate::records::{Epoch, Hash, Hex, Mark};
use crate::store::{StoreError, StoreErrorKind};
use crate::{Cipher, Error, Store};

const MAGIC: &[u8] = b"cetera-log 1\n";
/// A chunk ends after the entry that takes it past this many bytes.
pub const CHUNK_BYTES: usize = 16 << 20;
/// No valid chunk or entry is this large, even with the largest usable `--max-request-bytes`.
const BYTES_MAX: u64 = 1 << 31;

#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Header {
    pub timeline_id: Hex,
    pub first: u64,
    pub last: u64,
    /// Marks within the chunk, in ascending order of index.
    pub marks: Vec<Mark>,
    /// The indexes of the marks that may be much later than the entries before them, because the member was not
    /// running or has thinned its marks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coarse: Vec<u64>,
    /// The index of the member's next mark, if the chunk ends between two marks and that one is not coarse. Older
    /// releases omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_mark: Option<u64>,
    /// When the member wrote the chunk, by the clock that dated the marks. Version 0.1.0c omits this.
    pub written_ms: Option<u64>,
    /// How far that clock had jumped forward between the member's start and the last mark, if it had. The jump may be
    /// an error, which the member corrects later. 0.2.0 and earlier omit this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jumped_ms: Option<u64>,
    /// The state after entry `last`, if the member had observed it.
    pub hash: Option<Hash>,
    pub epoch: Option<Epoch>,
    /// The public keys that the payload is encrypted to. Empty if it is not encrypted.
    pub recipients: Vec<String>,
}

impl Header {
    /// Returns whether a mark at one of the chunk's entries may be much later than the entries before it. The chunk's
    /// first mark at or after that entry decides. Without one, nothing shows that the member observed them.
    pub(crate) fn is_coarse_at(&self, index: u64) -> bool {
        let covering = self.marks.get(self.marks.partition_point(|mark| mark.index < index));
        covering.is_none_or(|mark| self.coarse.contains(&mark.index))
    }
}

/// Returns a chunk. `fill` writes its entries with [`write_entry`] and returns its header, so that a chunk can end
/// wherever it is full without holding its entries in memory.
pub fn encode(
    cipher: Option<&dyn Cipher>,
    fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<Header>,
) -> io::Result<(Header, Bytes)> {
    let (mut data, mut header) = (Vec::new(), None);
    codec::encode(cipher, &mut data, &mut |out| {
        // The compressor is slow for many small writes.
        let mut out = io::BufWriter::with_capacity(64 << 10, out);
        header = Some(fill(&mut out)?);
        out.into_inner().map(drop).map_err(io::IntoInnerError::into_error)
    })?;
    let header = header.expect("the payload was written");
    data.splice(..0, [MAGIC, &serde_json::to_vec(&header)?, b"\n"].concat());
    data.extend(crc32c::crc32c(&data).to_le_bytes());
    Ok((header, data.into()))
}

/// Writes one encoded `raftpb.Entry`.
pub(crate) fn write_entry(out: &mut dyn Write, entry: &[u8]) -> io::Result<()> {
    out.write_all(&u32::try_from(entry.len()).map_err(io::Error::other)?.to_le_bytes())?;
    out.write_all(entry)
}

/// A downloaded chunk with a valid checksum.
pub struct Chunk {
    pub path: String,
    pub header: Header,
    payload: Bytes,
}

impl Chunk {
    /// Downloads a chunk of the timeline with this number and ID. This needs no key.
    pub fn read(store: &dyn Store, (timeline, id): (u32, Hex), name: ChunkName) -> Result<Self, Error> {
        let chunk = Self::download(store, timeline, name)?;
        if chunk.header.timeline_id != id {
            return Err(Error::Foreign { path: chunk.path });
        }
        Ok(chunk)
    }

    fn download(store: &dyn Store, timeline: u32, name: ChunkName) -> Result<Self, Error> {
        let (path, mut data) = (name.path(timeline), Vec::new());
        store.read(&path)?.take(BYTES_MAX).read_to_end(&mut data).map_err(|error| read_error(&path, &error))?;
        let chunk = Self::parse(path, data.into())?;
        if (chunk.header.first, chunk.header.last) != (name.first, name.last) {
            return Err(Error::corrupt(&chunk.path, "its name does not match the entries in it"));
        }
        Ok(chunk)
    }

    /// Like [`Chunk::read`], but returns `None` if the chunk is missing or damaged.
    pub fn find(store: &dyn Store, (timeline, id): (u32, Hex), name: ChunkName) -> Result<Option<Self>, Error> {
        Ok(Self::find_any(store, timeline, name)?.filter(|chunk| chunk.header.timeline_id == id))
    }

    /// Like [`Chunk::find`], but also returns a chunk of another timeline that had the same number.
    pub(crate) fn find_any(store: &dyn Store, timeline: u32, name: ChunkName) -> Result<Option<Self>, Error> {
        match Self::download(store, timeline, name) {
            Err(Error::Corrupt { .. } | Error::Store(StoreError { kind: StoreErrorKind::NotFound, .. })) => Ok(None),
            read => read.map(Some),
        }
    }

    pub fn parse(path: String, data: Bytes) -> Result<Self, Error> {
        let intact = data.split_last_chunk().filter(|(body, sum)| crc32c::crc32c(body) == u32::from_le_bytes(**sum));
        let (body, _) = intact.ok_or_else(|| Error::corrupt(&path, "checksum mismatch"))?;
        let body = body.strip_prefix(MAGIC).ok_or_else(|| Error::corrupt(&path, "unknown chunk format"))?;
        let end = body.iter().position(|byte| *byte == b'\n').ok_or_else(|| Error::corrupt(&path, "no header"))?;
        let header = serde_json::from_slice(&body[..end]).map_err(|error| Error::corrupt(&path, error))?;
        Ok(Self { header, payload: data.slice_ref(&body[end + 1..]), path })
    }

    /// Returns the encoded entries from `first` to `last`.
    pub fn entries(&self, cipher: Option<&dyn Cipher>) -> Result<impl Iterator<Item = Result<Bytes, Error>>, Error> {
        let input = codec::decode(cipher, &self.path, &self.header.recipients, Box::new(&self.payload[..]))?;
        let mut input = BufReader::with_capacity(64 << 10, input);
        let indexes = self.header.first..=self.header.last;
        Ok(indexes.map(move |_| read_entry(&mut input).map_err(|error| read_error(&self.path, &error))))
    }
}

fn read_entry(input: &mut impl Read) -> io::Result<Bytes> {
    let mut len = [0; 4];
    input.read_exact(&mut len)?;
    let len = u32::from_le_bytes(len) as usize;
    let mut entry = Vec::with_capacity(len.min(CHUNK_BYTES));
    if input.take((len as u64).min(BYTES_MAX)).read_to_end(&mut entry)? < len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(entry.into())
}

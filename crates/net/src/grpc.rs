//! Implements gRPC message framing, header parsing and percent-encoding, without I/O.

use std::io::Read as _;

use bytes::{Buf, Bytes, BytesMut};
use cetera_proto::grpc::{Code, FrameError};
pub use cetera_proto::grpc::{PREFIX_BYTES, prefix};
use cetera_proto::wire::grpc_unit_ns;
use flate2::read::MultiGzDecoder;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

/// Splits a byte stream into messages. A message that arrives in one chunk is not copied.
#[derive(Debug)]
pub struct Assembler {
    /// The incomplete message, including its prefix.
    partial: BytesMut,
    max_message_bytes: usize,
    encoding: Option<Box<str>>,
}

impl Assembler {
    /// Creates an assembler that rejects messages over `max_message_bytes` before buffering them (G-2).
    pub fn new(max_message_bytes: usize, encoding: Option<Box<str>>) -> Self {
        Assembler { partial: BytesMut::new(), max_message_bytes, encoding }
    }

    /// Returns whether the stream can end here.
    pub fn is_between_messages(&self) -> bool {
        self.partial.is_empty()
    }

    /// Returns the memory that the incomplete message needs, which is its announced size once that is known.
    pub fn partial_bytes(&self) -> usize {
        self.message_len(&self.partial).ok().flatten().map_or(self.partial.len(), |len| PREFIX_BYTES + len)
    }

    /// Consumes the next chunk and passes each complete message to `message`.
    ///
    /// # Errors
    /// Returns grpc-go's status if a message is too large or cannot be decompressed.
    pub fn push(&mut self, mut chunk: Bytes, mut message: impl FnMut(Bytes)) -> Result<(), FrameError> {
        while !chunk.is_empty() {
            if self.partial.is_empty() {
                if let Some(len) = self.message_len(&chunk)?
                    && chunk.len() >= PREFIX_BYTES + len
                {
                    let is_compressed = chunk[0] != 0;
                    chunk.advance(PREFIX_BYTES);
                    message(self.plain(is_compressed, chunk.split_to(len))?);
                    continue;
                }
                self.partial.extend_from_slice(&chunk);
                return Ok(());
            }
            let wanted = match self.message_len(&self.partial)? {
                Some(len) => PREFIX_BYTES + len,
                None => PREFIX_BYTES,
            };
            self.partial.reserve(wanted - self.partial.len());
            let taken = (wanted - self.partial.len()).min(chunk.len());
            self.partial.extend_from_slice(&chunk[..taken]);
            chunk.advance(taken);
            if let Some(len) = self.message_len(&self.partial)?
                && self.partial.len() == PREFIX_BYTES + len
            {
                let mut whole = std::mem::take(&mut self.partial).freeze();
                let is_compressed = whole[0] != 0;
                whole.advance(PREFIX_BYTES);
                message(self.plain(is_compressed, whole)?);
            }
        }
        Ok(())
    }

    /// Returns the length in the prefix, or `None` if the prefix is incomplete.
    fn message_len(&self, bytes: &[u8]) -> Result<Option<usize>, FrameError> {
        let Some((prefix, _)) = bytes.split_first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let len = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
        let encoding = self.encoding.as_deref();
        if prefix[0] != 0 && encoding != Some("gzip") {
            return Err(match encoding {
                Some(encoding) if encoding != "identity" => FrameError {
                    code: Code::Unimplemented,
                    message: format!("grpc: Decompressor is not installed for grpc-encoding {encoding:?}"),
                },
                _ => FrameError {
                    code: Code::Internal,
                    message: "grpc: compressed flag set with identity or empty encoding".to_string(),
                },
            });
        }
        if len > self.max_message_bytes {
            return Err(too_large(len, self.max_message_bytes));
        }
        Ok(Some(len))
    }

    /// Decompresses a message if necessary. The size limit also applies to the result.
    fn plain(&self, is_compressed: bool, message: Bytes) -> Result<Bytes, FrameError> {
        if !is_compressed {
            return Ok(message);
        }
        let (most, mut plain) = (self.max_message_bytes, Vec::new());
        let read = MultiGzDecoder::new(&*message).take(most as u64 + 1).read_to_end(&mut plain);
        match read {
            Ok(len) if len <= most => Ok(plain.into()),
            Ok(_) => Err(FrameError {
                code: Code::ResourceExhausted,
                message: format!("grpc: received message after decompression larger than max {most}"),
            }),
            Err(error) => Err(FrameError {
                code: Code::Internal,
                message: format!("grpc: failed to read decompressed data: {error}"),
            }),
        }
    }
}

/// Returns grpc-go's status for a message of `len` bytes that exceeds `max`.
pub fn too_large(len: usize, max: usize) -> FrameError {
    let message = format!("grpc: received message larger than max ({len} vs. {max})");
    FrameError { code: Code::ResourceExhausted, message }
}

/// Shorter timeouts count as expired, because no response could reach the client in time.
const TIMEOUT_NS_MIN: u64 = 50_000;

/// Parses `grpc-timeout` into milliseconds, rounding up. Returns 0 if it is too short to meet, `None` if malformed.
pub fn timeout_ms(value: &[u8]) -> Option<u64> {
    let (unit, digits) = value.split_last()?;
    if digits.is_empty() || digits.len() > 8 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let amount = digits.iter().fold(0u64, |amount, digit| amount * 10 + u64::from(digit - b'0'));
    let ns = grpc_unit_ns(*unit)?;
    // Eight digits of hours overflow; saturating amounts to no deadline.
    let ns = amount.saturating_mul(ns);
    Some(if ns < TIMEOUT_NS_MIN { 0 } else { ns.div_ceil(1_000_000) })
}

/// Returns whether `content_type` is a gRPC content type.
pub fn is_grpc(content_type: &[u8]) -> bool {
    content_type
        .strip_prefix(b"application/grpc")
        .is_some_and(|rest| rest.is_empty() || rest[0] == b'+' || rest[0] == b';')
}

/// Encodes a `grpc-message` value, escaping `%` and everything except printable ASCII.
pub fn percent_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::GzEncoder;

    use super::*;

    fn framed(messages: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        for message in messages {
            out.extend_from_slice(&prefix(message.len()));
            out.extend_from_slice(message);
        }
        out
    }

    #[test]
    fn any_chunking_yields_the_same_messages() {
        let stream = framed(&[b"one", b"", b"three is longer"]);
        for size in 1..=stream.len() {
            let mut assembler = Assembler::new(64, None);
            let mut messages = Vec::new();
            for piece in stream.chunks(size) {
                assembler.push(Bytes::copy_from_slice(piece), |message| messages.push(message)).expect("valid");
            }
            assert_eq!(messages, [&b"one"[..], b"", b"three is longer"], "pieces of {size}");
            assert!(assembler.is_between_messages());
        }
    }

    #[test]
    fn whole_messages_are_not_copied() {
        let stream = Bytes::from(framed(&[b"abc"]));
        let mut seen = None;
        Assembler::new(64, None).push(stream.clone(), |message| seen = Some(message)).expect("valid");
        assert_eq!(seen.expect("one message").as_ptr(), stream[PREFIX_BYTES..].as_ptr());
    }

    #[test]
    fn the_size_limit_applies_after_decompression() {
        let long = vec![7; 10_000];
        let mut gzip = Vec::new();
        GzEncoder::new(&long[..], Compression::default()).read_to_end(&mut gzip).expect("in memory");
        let mut stream = [framed(&[&gzip]), framed(&[b"plain"])].concat();
        stream[0] = 1;
        for size in [1, 20, stream.len()] {
            let mut assembler = Assembler::new(long.len(), Some("gzip".into()));
            let mut messages = Vec::new();
            for piece in stream.chunks(size) {
                assembler.push(Bytes::copy_from_slice(piece), |message| messages.push(message)).expect("valid");
            }
            assert_eq!(messages, [&long[..], b"plain"], "pieces of {size}");
        }
        let mut assembler = Assembler::new(long.len() - 1, Some("gzip".into()));
        let status = assembler.push(stream.into(), |_| {}).expect_err("must refuse");
        assert_eq!(
            (status.code as u32, &*status.message),
            (8, "grpc: received message after decompression larger than max 9999")
        );
    }

    #[test]
    fn errors_match_grpc_go() {
        let mut compressed = framed(&[b"x"]);
        compressed[0] = 1;
        let refusal = |encoding: Option<&str>, stream: &[u8]| {
            let mut assembler = Assembler::new(4, encoding.map(Box::from));
            assembler.push(Bytes::copy_from_slice(stream), |_| {}).expect_err("must refuse")
        };
        let status = refusal(Some("zstd"), &compressed);
        assert_eq!(
            (status.code as u32, &*status.message),
            (12, "grpc: Decompressor is not installed for grpc-encoding \"zstd\"")
        );
        let status = refusal(Some("gzip"), &compressed);
        assert_eq!(
            (status.code as u32, &*status.message),
            (13, "grpc: failed to read decompressed data: unexpected end of file")
        );
        let status = refusal(None, &compressed);
        assert_eq!(
            (status.code as u32, &*status.message),
            (13, "grpc: compressed flag set with identity or empty encoding")
        );
        // The prefix alone triggers the rejection.
        let status = refusal(None, &prefix(5));
        assert_eq!((status.code as u32, &*status.message), (8, "grpc: received message larger than max (5 vs. 4)"));
    }

    #[test]
    fn header_values() {
        assert_eq!(timeout_ms(b"5S"), Some(5_000));
        assert_eq!(timeout_ms(b"100u"), Some(1));
        assert_eq!((timeout_ms(b"49u"), timeout_ms(b"1n"), timeout_ms(b"0S")), (Some(0), Some(0), Some(0)));
        assert_eq!(timeout_ms(b"99999999H"), Some(u64::MAX.div_ceil(1_000_000)));
        for malformed in [&b""[..], b"S", b"5", b"5s", b"123456789S", b"-1S"] {
            assert_eq!(timeout_ms(malformed), None);
        }
        assert_eq!(percent_encode("50% of ü\n"), "50%25 of %C3%BC%0A");
        assert_eq!(percent_encode("\x1f ~\x7f"), "%1F ~%7F");
        assert!(is_grpc(b"application/grpc") && is_grpc(b"application/grpc+proto") && is_grpc(b"application/grpc;x=y"));
        assert!(!is_grpc(b"application/grpcx") && !is_grpc(b"application/json"));
    }
}

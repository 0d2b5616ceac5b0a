//! Walks the fields of an encoded message without copying or allocating. Every log entry is walked several times.

use prost::encoding::{DecodeContext, WireType, decode_varint, skip_field};

pub(crate) enum Field<'a> {
    Int(u64),
    Message(&'a [u8]),
    Other,
}

/// Yields fields with their numbers, and stops before the first one that `prost` would reject.
pub(crate) struct Fields<'a> {
    /// The unread bytes. Any that remain after the last field are malformed.
    pub(crate) rest: &'a [u8],
}

pub(crate) fn fields(message: &[u8]) -> Fields<'_> {
    Fields { rest: message }
}

/// Iterates over the length-delimited fields.
pub(crate) fn messages(message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    fields(message).filter_map(|(number, field)| match field {
        Field::Message(bytes) => Some((number, bytes)),
        Field::Int(_) | Field::Other => None,
    })
}

impl<'a> Iterator for Fields<'a> {
    type Item = (u32, Field<'a>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let (key, rest) = varint(self.rest)?;
        let number = u32::try_from(key).ok().filter(|key| *key >= 8)? >> 3;
        let field;
        (field, self.rest) = if key & 7 == WireType::LengthDelimited as u64 {
            let (len, rest) = varint(rest)?;
            let (message, rest) = rest.split_at_checked(usize::try_from(len).ok()?)?;
            (Field::Message(message), rest)
        } else if key & 7 == WireType::Varint as u64 {
            let (value, rest) = varint(rest)?;
            (Field::Int(value), rest)
        } else {
            (Field::Other, skip(number, key & 7, rest)?)
        };
        Some((number, field))
    }
}

/// Returns the varint at the start of `input`, and the bytes after it.
#[inline(always)]
fn varint(input: &[u8]) -> Option<(u64, &[u8])> {
    match input {
        [] => None,
        [only @ ..0x80, rest @ ..] => Some((u64::from(*only), rest)),
        [low, high @ ..0x80, rest @ ..] => Some((u64::from(*high) << 7 | u64::from(low & 0x7f), rest)),
        _ => long_varint(input),
    }
}

#[inline(never)]
fn long_varint(mut input: &[u8]) -> Option<(u64, &[u8])> {
    Some((decode_varint(&mut input).ok()?, input))
}

#[cold]
fn skip(number: u32, wire_type: u64, mut input: &[u8]) -> Option<&[u8]> {
    skip_field(wire_type.try_into().ok()?, number, &mut input, DecodeContext::default()).ok()?;
    Some(input)
}

//! Reads messages that etcd encoded for its clients.
//!
//! etcd keeps the fields of a request that it does not know, and logs them after the known ones. Go accepts more of them
//! than the generated decoder does: a known number with another wire type, an oversized number or value, and unmatched or
//! deeply nested groups. Any client can send these, so they must not stop a member.

use bytes::{Buf as _, Bytes};
use prost::Message;

/// The longest varint that Go reads.
const VARINT_BYTES_MAX: usize = 10;

/// Decodes a message without strings or nested messages, ignoring its unknown fields.
pub(super) fn flat<M: Message + Default>(mut input: Bytes) -> Result<M, String> {
    let mut message = M::default();
    // The known fields come first, so they have been merged when an unknown one fails.
    if message.merge(input.clone()).is_err() {
        while next_delimited(&mut input)?.is_some() {}
    }
    Ok(message)
}

/// Consumes `input` up to its next length-delimited field outside a group, and returns that field's number and content.
pub(super) fn next_delimited(input: &mut Bytes) -> Result<Option<(u64, Bytes)>, String> {
    let mut open_groups = 0usize;
    while !input.is_empty() || open_groups > 0 {
        let key = varint(input)?;
        match key & 7 {
            0 => drop(varint(input)?),
            1 => drop(take(input, 8)?),
            2 => {
                let len = varint(input)?;
                let content = take(input, len)?;
                if open_groups == 0 {
                    return Ok(Some((key >> 3, content)));
                }
            }
            3 => open_groups += 1,
            4 if open_groups > 0 => open_groups -= 1,
            5 => drop(take(input, 4)?),
            other => return Err(format!("unexpected wire type {other}")),
        }
    }
    Ok(None)
}

/// Discards the bits that overflow, as Go does.
fn varint(input: &mut Bytes) -> Result<u64, String> {
    let last = input.iter().take(VARINT_BYTES_MAX).position(|byte| *byte < 0x80).ok_or("invalid varint")?;
    let value = input[..=last].iter().rev().fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f));
    input.advance(last + 1);
    Ok(value)
}

fn take(input: &mut Bytes, len: u64) -> Result<Bytes, String> {
    let len = usize::try_from(len).ok().filter(|len| *len <= input.len());
    Ok(input.split_to(len.ok_or("a field is truncated")?))
}

//! Finds the one flipped bit that explains a failed checksum.
//!
//! The result is not proof: wider damage to `n` bits of data looks like one flipped bit with a probability of `n` in
//! 2^32. Callers verify large data against another copy.

use crate::crc::POLYNOMIAL;

/// Longer data is not searched, which keeps that probability below 1 in 256. The default request limit fits.
pub(crate) const BYTES_MAX: usize = 2 << 20;

/// Returns the result of `parse` for the first variant of a small file that it accepts. Each differs in one bit.
pub fn parse_corrected<T>(bytes: &[u8], parse: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    const FILE_BYTES_MAX: usize = 256;
    let mut bytes = bytes.to_vec();
    correct(&mut bytes, FILE_BYTES_MAX, None, |bytes| parse(bytes).is_some())?;
    parse(&bytes)
}

/// Flips the bit that makes `bytes` intact, and returns its number. Tries the `suspect`, and every bit of the first
/// `head` bytes, which must include the stored checksum and the length.
pub(crate) fn correct(
    bytes: &mut [u8],
    head: usize,
    suspect: Option<usize>,
    is_intact: impl Fn(&[u8]) -> bool,
) -> Option<usize> {
    for bit in (0..8 * head.min(bytes.len())).chain(suspect) {
        bytes[bit / 8] ^= 1 << (bit % 8);
        if is_intact(bytes) {
            return Some(bit);
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    None
}

/// Returns the bit that changes the CRC-32C of data that ends at byte `end` by `difference`.
pub(crate) fn suspect(end: usize, difference: u32) -> Option<usize> {
    // The checksum is linear, so the effect of a bit depends only on its distance from the end.
    let mut effect = 1;
    (0..8 * end).rev().find(|_| {
        effect = if effect & 1 == 1 { (effect >> 1) ^ POLYNOMIAL } else { effect >> 1 };
        effect == difference
    })
}

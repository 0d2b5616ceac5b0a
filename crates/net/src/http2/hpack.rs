//! Splits HPACK header blocks into fields (RFC 7541), leaving their strings encoded.
//!
//! HPACK libraries decode every string, which would double the cost of a request's headers. Only a few short strings
//! are needed here, and `h2` decodes and validates the rest.

use std::borrow::Cow;

/// `h2` rejects an integer that takes more bytes.
const INTEGER_BYTES_MAX: usize = 5;
/// Set in a string's first byte if it is Huffman-encoded.
const HUFFMAN: u8 = 0x80;

/// Huffman codes of URL characters (RFC 7541, appendix B): code length, first code, and characters in code order.
const CODES: [(u32, usize, &[u8]); 10] = [
    (5, 0x0, b"012aceiost"),
    (6, 0x14, b" %-./3456789=A_bdfghlmnpru"),
    (7, 0x5c, b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, 0xf8, b"&*,;XZ"),
    (10, 0x3f8, b"!\"()?"),
    (11, 0x7fa, b"'+|"),
    (12, 0xffa, b"#>"),
    (13, 0x1ff8, b"\0$@[]~"),
    (14, 0x3ffc, b"^}"),
    (15, 0x7ffc, b"<`{"),
];

/// A string as it appears in a header block.
#[derive(Copy, Clone, Debug)]
pub(super) struct Text<'a> {
    is_huffman: bool,
    bytes: &'a [u8],
}

#[derive(Copy, Clone, Debug)]
pub(super) enum Name<'a> {
    /// The name of this entry of the static or dynamic table.
    Indexed(usize),
    Literal(Text<'a>),
}

#[derive(Copy, Clone, Debug)]
pub(super) enum Field<'a> {
    /// The name and value of this entry.
    Indexed(usize),
    Literal {
        name: Name<'a>,
        value: Text<'a>,
        /// Whether the field is added to the dynamic table.
        is_inserted: bool,
    },
    /// A new size for the dynamic table.
    Resize,
}

/// The unread part of a header block.
pub(super) struct Fields<'a> {
    pub(super) rest: &'a [u8],
    /// Whether an integer was padded to more bytes than `h2` accepts.
    pub(super) has_long_integer: bool,
}

impl<'a> Fields<'a> {
    pub(super) fn new(block: &'a [u8]) -> Self {
        Fields { rest: block, has_long_integer: false }
    }

    /// Reads the next field. Returns `None` if it is incomplete.
    pub(super) fn field(&mut self) -> Option<Field<'a>> {
        let (bits, is_inserted) = match *self.rest.first()? {
            0x80.. => return self.integer(7).map(Field::Indexed),
            0x40.. => (6, true),
            0x20.. => return self.integer(5).map(|_| Field::Resize),
            _ => (4, false),
        };
        let name = match self.integer(bits)? {
            0 => Name::Literal(self.text()?),
            index => Name::Indexed(index),
        };
        Some(Field::Literal { name, value: self.text()?, is_inserted })
    }

    /// Reads an integer with a prefix of `bits` bits.
    fn integer(&mut self, bits: u32) -> Option<usize> {
        let max = (1 << bits) - 1;
        let mut number = u64::from(*self.rest.split_off_first()?) & max;
        let mut continues = number == max;
        let mut len = 1;
        // Like Go, accept up to 63 bits.
        while continues && len < 10 {
            let byte = *self.rest.split_off_first()?;
            number += u64::from(byte & 0x7f) << (7 * (len - 1));
            continues = byte >= 0x80;
            len += 1;
        }
        self.has_long_integer |= len > INTEGER_BYTES_MAX;
        number.try_into().ok().filter(|_| !continues)
    }

    fn text(&mut self) -> Option<Text<'a>> {
        let is_huffman = self.rest.first()? & HUFFMAN != 0;
        let len = self.integer(7)?;
        Some(Text { is_huffman, bytes: self.rest.split_off(..len)? })
    }
}

impl<'a> Text<'a> {
    pub(super) const fn plain(bytes: &'a [u8]) -> Self {
        Text { is_huffman: false, bytes }
    }

    /// Returns `None` if the text takes more than `bytes_max` bytes, or has Huffman codes that are not in [`CODES`].
    pub(super) fn decode(self, bytes_max: usize) -> Option<Cow<'a, [u8]>> {
        if self.bytes.len() > bytes_max {
            return None;
        }
        if !self.is_huffman {
            return Some(self.bytes.into());
        }
        let mut text = Vec::with_capacity(self.bytes.len() * 8 / 5);
        let (mut code, mut bits) = (0, 0);
        for bit in self.bytes.iter().flat_map(|byte| (0..8).rev().map(move |shift| byte >> shift & 1)) {
            code = code << 1 | usize::from(bit);
            bits += 1;
            let (len, first, chars) = CODES.iter().find(|(len, ..)| *len >= bits)?;
            if *len == bits
                && let Some(char) = chars.get(code - first)
            {
                text.push(*char);
                (code, bits) = (0, 0);
            }
        }
        Some(text.into())
    }

    fn put(self, out: &mut Vec<u8>) {
        put_integer(if self.is_huffman { HUFFMAN } else { 0 }, 7, self.bytes.len(), out);
        out.extend_from_slice(self.bytes);
    }
}

/// Appends a literal field that is not added to the dynamic table.
pub(super) fn put_literal(name: Name<'_>, value: Text<'_>, out: &mut Vec<u8>) {
    match name {
        Name::Indexed(index) => put_integer(0, 4, index, out),
        Name::Literal(name) => {
            out.push(0);
            name.put(out);
        }
    }
    value.put(out);
}

/// Appends an integer with a prefix of `bits` bits, after the `flags` in its first byte.
pub(super) fn put_integer(flags: u8, bits: u32, number: usize, out: &mut Vec<u8>) {
    let max = (1 << bits) - 1;
    out.push(flags | number.min(max) as u8);
    let Some(mut rest) = number.checked_sub(max) else { return };
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huffman_codes_are_canonical() {
        let (mut next, mut last) = (0, 0);
        for (bits, first, chars) in CODES {
            next <<= bits - last;
            assert_eq!(next, first);
            (next, last) = (next + chars.len(), bits);
        }
        // RFC 7541, C.4.1.
        let text = Text { is_huffman: true, bytes: b"\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff" };
        assert_eq!(text.decode(12).as_deref(), Some(&b"www.example.com"[..]));
        assert_eq!(text.decode(11), None);
    }

    #[test]
    fn integers_round_trip() {
        for number in [0, 14, 15, 16, 142, 143, 1_337, 1 << 24] {
            let mut encoded = Vec::new();
            put_integer(0x10, 4, number, &mut encoded);
            let mut fields = Fields::new(&encoded);
            assert_eq!((fields.integer(4), fields.rest.len(), fields.has_long_integer), (Some(number), 0, false));
        }
        assert_eq!(Fields::new(&[0xff; 20]).integer(7), None);
    }
}

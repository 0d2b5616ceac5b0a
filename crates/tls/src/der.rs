//! Reads the subset of DER that certificates use. Every length is checked, so no input can cause an out-of-bounds read.

use jiff::SignedDuration;
use jiff::civil::DateTime;

/// The Unix epoch. `jiff::Timestamp` cannot represent 9999-12-31, the expiry date of certificates that never expire.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Tags that certificates use.
pub(crate) mod tag {
    pub(crate) const BOOLEAN: u8 = 0x01;
    pub(crate) const INTEGER: u8 = 0x02;
    pub(crate) const BIT_STRING: u8 = 0x03;
    pub(crate) const OCTET_STRING: u8 = 0x04;
    pub(crate) const OID: u8 = 0x06;
    pub(crate) const UTF8_STRING: u8 = 0x0c;
    pub(crate) const NUMERIC_STRING: u8 = 0x12;
    pub(crate) const PRINTABLE_STRING: u8 = 0x13;
    pub(crate) const T61_STRING: u8 = 0x14;
    pub(crate) const IA5_STRING: u8 = 0x16;
    pub(crate) const UTC_TIME: u8 = 0x17;
    pub(crate) const GENERALIZED_TIME: u8 = 0x18;
    pub(crate) const BMP_STRING: u8 = 0x1e;
    pub(crate) const SEQUENCE: u8 = 0x30;
    pub(crate) const SET: u8 = 0x31;

    /// Returns a primitive context-specific tag.
    pub(crate) const fn context(number: u8) -> u8 {
        0x80 | number
    }

    /// Returns a constructed context-specific tag.
    pub(crate) const fn explicit(number: u8) -> u8 {
        0xa0 | number
    }
}

#[derive(Copy, Clone, Debug)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    /// Includes the tag and length.
    pub(crate) whole: &'a [u8],
}

/// Reads consecutive elements. Methods return `None` on an unexpected tag or truncated input.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn any(&mut self) -> Option<Element<'a>> {
        let (&tag, rest) = self.0.split_first()?;
        let (&first, mut rest) = rest.split_first()?;
        // Certificates do not use multi-byte tags.
        if tag & 0x1f == 0x1f {
            return None;
        }
        let mut length = usize::from(first);
        if first >= 0x80 {
            let digits = usize::from(first & 0x7f);
            // DER requires a definite length in its shortest form.
            if !(1..=4).contains(&digits) || rest.len() < digits || rest[0] == 0 {
                return None;
            }
            length = rest[..digits].iter().fold(0, |length, digit| length << 8 | usize::from(*digit));
            if length < 0x80 {
                return None;
            }
            rest = &rest[digits..];
        }
        let content = rest.get(..length)?;
        let whole = &self.0[..self.0.len() - rest.len() + length];
        self.0 = &rest[length..];
        Some(Element { tag, content, whole })
    }

    pub(crate) fn content(&mut self, tag: u8) -> Option<&'a [u8]> {
        Some(self.element(tag)?.content)
    }

    pub(crate) fn sequence(&mut self) -> Option<Reader<'a>> {
        self.content(tag::SEQUENCE).map(Reader)
    }

    /// Reads the next element only if it has this tag.
    pub(crate) fn element(&mut self, tag: u8) -> Option<Element<'a>> {
        if self.0.first() == Some(&tag) { self.any() } else { None }
    }

    /// Reads a bit string that has no unused bits.
    pub(crate) fn bits(&mut self) -> Option<&'a [u8]> {
        self.content(tag::BIT_STRING)?.strip_prefix(&[0])
    }

    /// Reads a time as Unix seconds.
    pub(crate) fn time(&mut self) -> Option<i64> {
        let element = self.any()?;
        let text = std::str::from_utf8(element.content).ok()?.strip_suffix('Z')?;
        if !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let (year, rest) = match element.tag {
            tag::UTC_TIME => {
                let year: i16 = text.get(..2)?.parse().ok()?;
                (if year < 50 { 2000 + year } else { 1900 + year }, text.get(2..)?)
            }
            tag::GENERALIZED_TIME => (text.get(..4)?.parse().ok()?, text.get(4..)?),
            _ => return None,
        };
        let two = |at: usize| rest.get(at..at + 2)?.parse::<i8>().ok();
        let (month, day, hour, minute) = (two(0)?, two(2)?, two(4)?, two(6)?);
        // Old certificates omit the seconds.
        let second = if rest.len() == 8 { 0 } else { two(8)? };
        // Every month accepts days 1 to 31; a day past its end carries over into the next month.
        let first = DateTime::new(year, month, 1, hour, minute, second, 0).ok()?;
        (rest.len() <= 10 && (1..=31).contains(&day))
            .then(|| first.duration_since(EPOCH).as_secs() + i64::from(day - 1) * 86_400)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

pub(crate) fn shown_time(seconds: i64) -> String {
    EPOCH.saturating_add(SignedDuration::from_secs(seconds)).strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// Formats an OID in dotted notation.
pub(crate) fn shown_oid(bytes: &[u8]) -> String {
    let mut numbers = Vec::new();
    let mut number = 0_u64;
    for byte in bytes {
        number = number << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if numbers.is_empty() {
                let first = (number / 40).min(2);
                numbers.push(first);
                number -= first * 40;
            }
            numbers.push(number);
            number = 0;
        }
    }
    numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_not_trusted() {
        let long = [&[0x30, 0x81, 0x80][..], &[7; 0x80]].concat();
        assert_eq!(Reader(&long).any().expect("whole").content.len(), 0x80);
        for bad in [
            &[][..],
            &[0x30],
            &[0x30, 1],
            &[0x30, 0x80, 0, 0],
            &[0x30, 0x81, 1, 0],
            &[0x30, 0x82, 0, 0x80],
            &[0x30, 0x84, 0xff, 0xff, 0xff, 0xff],
            &[0x30, 0x85, 1, 1, 1, 1, 1],
            &[0x1f, 0x81, 0],
            &long[..long.len() - 1],
        ] {
            assert!(Reader(bad).any().is_none(), "{bad:?}");
        }
    }

    #[test]
    fn times() {
        let read = |tag: u8, text: &str| Reader(&[&[tag, text.len() as u8], text.as_bytes()].concat()).time();
        for (tag, text, shown) in [
            (tag::UTC_TIME, "700101000000Z", "1970-01-01 00:00:00 UTC"),
            (tag::UTC_TIME, "491231235959Z", "2049-12-31 23:59:59 UTC"),
            (tag::UTC_TIME, "5002281200Z", "1950-02-28 12:00:00 UTC"),
            (tag::GENERALIZED_TIME, "20240229010203Z", "2024-02-29 01:02:03 UTC"),
            (tag::GENERALIZED_TIME, "20230231000000Z", "2023-03-03 00:00:00 UTC"),
            (tag::GENERALIZED_TIME, "21000301000000Z", "2100-03-01 00:00:00 UTC"),
            (tag::GENERALIZED_TIME, "99991231235959Z", "9999-12-31 23:59:59 UTC"),
            (tag::GENERALIZED_TIME, "00010101000000Z", "0001-01-01 00:00:00 UTC"),
        ] {
            assert_eq!(read(tag, text).map(shown_time).as_deref(), Some(shown), "{text}");
        }
        assert_eq!(read(tag::GENERALIZED_TIME, "20261224012911Z"), Some(1_798_075_751));
        for bad in ["700100000000Z", "700132000000Z", "700101240000Z", "700101006000Z", "700101000060Z"] {
            assert_eq!(read(tag::UTC_TIME, bad), None, "{bad}");
        }
        for bad in ["700101000000", "701301000000Z", "70010100000", "7001010000000Z", "70010100000+Z", "Z", ""] {
            assert_eq!(read(tag::UTC_TIME, bad), None, "{bad}");
        }
    }

    #[test]
    fn identifiers() {
        for (bytes, shown) in
            [(&[0x55, 0x1d, 0x11][..], "2.5.29.17"), (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d], "1.2.840.113549")]
        {
            assert_eq!(shown_oid(bytes), shown);
        }
    }
}

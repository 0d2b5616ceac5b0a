//! Converts values to bytes and computes key ranges.

use ::bytes::{Bytes, BytesMut};
use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;

/// A type that can be used as a key or a value.
///
/// Implemented for borrowed and owned strings, slices and vectors. An owned buffer is moved without copying. A socket
/// address is converted to its text.
pub trait IntoBytes {
    /// Converts the value to bytes.
    fn into_bytes(self) -> Bytes;
}

macro_rules! moved {
    ($($owned:ty),*) => {$(
        impl IntoBytes for $owned {
            fn into_bytes(self) -> Bytes {
                self.into()
            }
        }
    )*};
}
moved!(Bytes, BytesMut, String, Vec<u8>, Box<[u8]>);

macro_rules! copied {
    ($($borrowed:ty),*) => {$(
        impl IntoBytes for $borrowed {
            fn into_bytes(self) -> Bytes {
                Bytes::copy_from_slice(AsRef::<[u8]>::as_ref(&self))
            }
        }
    )*};
}
copied!(&str, &String, &&str, &[u8], &Vec<u8>, Arc<[u8]>);

macro_rules! text {
    ($($text:ty),*) => {$(
        impl IntoBytes for $text {
            fn into_bytes(self) -> Bytes {
                Bytes::copy_from_slice(self.as_bytes())
            }
        }
    )*};
}
text!(Box<str>, Arc<str>, &Arc<str>);

impl IntoBytes for SocketAddr {
    fn into_bytes(self) -> Bytes {
        self.to_string().into()
    }
}

impl IntoBytes for &Bytes {
    fn into_bytes(self) -> Bytes {
        self.clone()
    }
}

impl<const N: usize> IntoBytes for [u8; N] {
    fn into_bytes(self) -> Bytes {
        Bytes::copy_from_slice(&self)
    }
}

impl<const N: usize> IntoBytes for &[u8; N] {
    fn into_bytes(self) -> Bytes {
        Bytes::copy_from_slice(self)
    }
}

impl IntoBytes for Cow<'_, str> {
    fn into_bytes(self) -> Bytes {
        self.into_owned().into()
    }
}

impl IntoBytes for Cow<'_, [u8]> {
    fn into_bytes(self) -> Bytes {
        self.into_owned().into()
    }
}

/// An open bound. As a range end it means "no upper bound"; as a range start it sorts before every key.
pub(crate) const OPEN: Bytes = Bytes::from_static(b"\0");

/// Returns the exclusive end of the range of keys that start with `prefix`.
///
/// This increments the last byte below 255 and drops the bytes after it. If there is no such byte, the result is `\0`,
/// which etcd treats as "no upper bound".
///
/// ```
/// assert_eq!(cetera_etcd::prefix_end(b"/cron/jobs/"), "/cron/jobs0");
/// ```
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|&b| b < 0xff) {
        Some(last) => {
            let mut end = prefix[..=last].to_vec();
            end[last] += 1;
            end.into()
        }
        None => OPEN,
    }
}

/// Sets `key` and `end` to the range of keys that start with `key`.
pub(crate) fn all_with_prefix(key: &mut Bytes, end: &mut Bytes) {
    if key.is_empty() {
        *key = OPEN;
        *end = OPEN;
    } else {
        *end = prefix_end(key);
    }
}

/// Sets `key` and `end` to the range of keys greater than or equal to `key`.
pub(crate) fn all_from(key: &mut Bytes, end: &mut Bytes) {
    if key.is_empty() {
        *key = OPEN;
    }
    *end = OPEN;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_range_ends_match_go() {
        assert_eq!(prefix_end(b"dir/"), "dir0");
        assert_eq!(prefix_end(b"a\xff\xff"), "b");
        assert_eq!(prefix_end(b"\xff"), "\0");
        assert_eq!(prefix_end(b""), "\0");
    }

    #[test]
    fn all_string_and_slice_types_convert_to_bytes() {
        let owned = String::from("ab");
        let all = [
            "ab".into_bytes(),
            (&owned).into_bytes(),
            owned.as_bytes().into_bytes(),
            b"ab".into_bytes(),
            vec![97, 98].into_bytes(),
            Cow::Borrowed("ab").into_bytes(),
            Arc::<str>::from("ab").into_bytes(),
            IntoBytes::into_bytes(owned),
        ];
        assert!(all.iter().all(|bytes| IntoBytes::into_bytes(bytes) == "ab"));
    }
}

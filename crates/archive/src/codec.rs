//! Compresses data with Zstandard, and then encrypts it if there is a key.

use std::io::{self, Read, Write};

use crate::Error;
use crate::store::StoreError;

/// The fastest regular level. Higher levels cost the leader much more CPU and save little.
const LEVEL: i32 = 1;

/// Encrypts and decrypts streams.
pub trait Cipher: Send + Sync {
    /// Returns the public keys that [`Cipher::encrypt`] encrypts to, sorted.
    fn recipients(&self) -> Vec<String>;

    /// Encrypts what `fill` writes.
    fn encrypt(&self, out: &mut dyn Write, fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>) -> io::Result<()>;

    /// Returns whether it has a private key for what it encrypts.
    fn can_decrypt(&self) -> bool {
        true
    }

    /// Fails with [`io::ErrorKind::PermissionDenied`] if no key matches.
    fn decrypt<'a>(&self, input: Box<dyn Read + 'a>) -> io::Result<Box<dyn Read + 'a>>;
}

/// Writes the stored form of what `fill` writes.
pub fn encode(
    cipher: Option<&dyn Cipher>,
    out: &mut dyn Write,
    fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut compress = |out: &mut dyn Write| {
        let mut encoder = zstd::Encoder::new(out, LEVEL)?;
        encoder.include_checksum(true)?;
        fill(&mut encoder)?;
        encoder.finish().map(drop)
    };
    match cipher {
        Some(cipher) => cipher.encrypt(out, &mut compress),
        None => compress(out),
    }
}

/// Returns a reader of the original data of the object at `path`, which is encrypted to `recipients`.
pub fn decode<'a>(
    cipher: Option<&dyn Cipher>,
    path: &str,
    recipients: &[String],
    stored: Box<dyn Read + 'a>,
) -> Result<Box<dyn Read + 'a>, Error> {
    let key_error = |cause: &dyn std::fmt::Display| Error::Key {
        path: path.to_owned(),
        cause: format!("{cause}; it needs the private key for {}", recipients.join(" or ").escape_debug()),
    };
    let compressed = match cipher {
        _ if recipients.is_empty() => stored,
        None => return Err(key_error(&"no key was given")),
        Some(cipher) => cipher.decrypt(stored).map_err(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => key_error(&error),
            _ => read_error(path, &error),
        })?,
    };
    Ok(Box::new(zstd::Decoder::new(compressed).map_err(Error::other)?))
}

/// Classifies an error from reading the object at `path`: either the store failed, or the data is corrupt.
pub fn read_error(path: &str, error: &io::Error) -> Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<StoreError>()) {
        Some(error) => Error::Store(error.clone()),
        None => Error::corrupt(path, error),
    }
}

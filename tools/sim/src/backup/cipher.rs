//! Stands in for age, whose random file keys would make runs differ.

use std::io::{self, Read, Write};

use cetera_archive::Cipher;

/// The keys of a member, or of the operator who restores. Data is encrypted to the first.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) struct Keys(&'static [u8]);

pub(crate) const USUAL_KEY: Keys = Keys(&[0x5a]);
pub(crate) const OTHER_KEY: Keys = Keys(&[0xa5]);
pub(crate) const BOTH_KEYS: Keys = Keys(&[0x5a, 0xa5]);

impl Cipher for Keys {
    fn recipients(&self) -> Vec<String> {
        self.0.iter().map(|key| format!("key-{key:x}")).collect()
    }

    fn encrypt(&self, out: &mut dyn Write, fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        // The leading zero becomes the key.
        let mut data = vec![0];
        fill(&mut data)?;
        data.iter_mut().for_each(|byte| *byte ^= self.0[0]);
        out.write_all(&data)
    }

    fn decrypt<'a>(&self, mut input: Box<dyn Read + 'a>) -> io::Result<Box<dyn Read + 'a>> {
        let (mut key, mut data) = ([0], Vec::new());
        input.read_exact(&mut key)?;
        if !self.0.contains(&key[0]) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        input.read_to_end(&mut data)?;
        data.iter_mut().for_each(|byte| *byte ^= key[0]);
        Ok(Box::new(io::Cursor::new(data)))
    }
}

//! Reads age key files, and encrypts and decrypts in the age format.

#![expect(deprecated, reason = "existing key files and archives use X25519, and earlier releases read no other type")]

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::Arc;

use age::secrecy::ExposeSecret;
use age::x25519::{Identity, Recipient};
use age::{DecryptError, Decryptor, Encryptor};
use cetera_archive::Cipher;

/// Far more than [`KEYS_MAX`] keys with comments need.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// Every key adds about 160 bytes and a key exchange to every object.
const KEYS_MAX: usize = 32;

/// Loads a file of private keys, public keys or both. The cipher encrypts to all of them and decrypts with any private
/// key. Errors never quote the file.
pub fn load_keys(path: &Path) -> Result<Arc<dyn Cipher>, String> {
    // Do not print a private key that was given in place of a file name.
    if cetera_formats::contains_age_key(&path.to_string_lossy().to_ascii_uppercase()) {
        return Err("expected the name of a key file, but got a private key; save the key in a file".to_owned());
    }
    let (name, mut data) = (path.display(), Vec::new());
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut data));
    if read.map_err(|error| format!("cannot read the key file {name}: {error}"))? as u64 > FILE_BYTES_MAX {
        return Err(format!("{name} is not a key file: it is larger than {} KiB", FILE_BYTES_MAX >> 10));
    }
    Ok(Arc::new(Keys::parse(&decode(&data)).map_err(|cause| format!("invalid key file {name}: {cause}"))?))
}

/// Generates a key. Returns the text of its secret file, in the format of `age-keygen`, and its public key.
pub fn generate_key() -> (String, String) {
    let identity = Identity::generate();
    let public = identity.to_public().to_string();
    (format!("# public key: {public}\n{}\n", identity.to_string().expose_secret()), public)
}

#[derive(Default)]
struct Keys {
    identities: Vec<Identity>,
    recipients: Vec<Recipient>,
}

impl Keys {
    fn parse(text: &str) -> Result<Self, String> {
        let mut keys = Self::default();
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            // Concatenated files can have a byte order mark on any line.
            let key = line.split('#').next().unwrap_or_default();
            let key = key.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}');
            if let Ok(identity) = key.parse::<Identity>() {
                keys.recipients.push(identity.to_public());
                keys.identities.push(identity);
            } else if let Ok(recipient) = key.parse() {
                keys.recipients.push(recipient);
            } else if !key.is_empty() {
                return Err(format!("line {number} {}", diagnose(key)));
            }
        }
        keys.recipients.sort_by_cached_key(Recipient::to_string);
        keys.recipients.dedup();
        match keys.recipients.len() {
            0 => Err("it contains no key; create one with `cetera backup keygen --output FILE`".to_owned()),
            1..=KEYS_MAX => Ok(keys),
            _ => Err(format!("it contains more than {KEYS_MAX} keys")),
        }
    }
}

impl Cipher for Keys {
    fn recipients(&self) -> Vec<String> {
        self.recipients.iter().map(Recipient::to_string).collect()
    }

    fn encrypt(&self, out: &mut dyn Write, fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        let recipients = self.recipients.iter().map(|it| it as &dyn age::Recipient);
        let mut writer = Encryptor::with_recipients(recipients).map_err(io::Error::other)?.wrap_output(out)?;
        fill(&mut writer)?;
        writer.finish().map(drop)
    }

    fn can_decrypt(&self) -> bool {
        !self.identities.is_empty()
    }

    fn decrypt<'a>(&self, input: Box<dyn Read + 'a>) -> io::Result<Box<dyn Read + 'a>> {
        let denied = |cause| io::Error::new(io::ErrorKind::PermissionDenied, cause);
        if self.identities.is_empty() {
            return Err(denied("the key file contains only public keys"));
        }
        let identities = self.identities.iter().map(|it| it as &dyn age::Identity);
        match Decryptor::new_buffered(BufReader::new(input)).and_then(|header| header.decrypt(identities)) {
            Ok(reader) => Ok(Box::new(reader)),
            Err(DecryptError::Io(error)) => Err(error),
            Err(DecryptError::NoMatchingKeys) => Err(denied("no key in the key file matches")),
            Err(_) => Err(io::Error::new(io::ErrorKind::InvalidData, "invalid encryption header")),
        }
    }
}

/// Decodes UTF-8, or the UTF-16 that PowerShell's redirection writes. Only comments can contain other than ASCII.
fn decode(data: &[u8]) -> String {
    let unit = match data {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8_lossy(data).into_owned(),
    };
    String::from_utf16_lossy(&data.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
}

/// Says why a line is not a key.
fn diagnose(line: &str) -> &'static str {
    let line = line.to_ascii_lowercase();
    let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| line.starts_with(prefix));
    if starts_with(&["age-encryption.org/", "-----begin age"]) {
        "starts an encrypted file; decrypt it first with `age --decrypt`"
    } else if starts_with(&["ssh-", "-----begin", "age-plugin-", "age-secret-key-pq-", "age1pq1", "age1yubikey1"]) {
        "has an unsupported key type; use an X25519 key from `cetera backup keygen` or `age-keygen`"
    } else if starts_with(&["age1", "age-secret-key-1"]) {
        "has an incomplete or mistyped key; each line must hold exactly one key"
    } else {
        "is not a private key (AGE-SECRET-KEY-1...), a public key (age1...) or a comment (#)"
    }
}

#[cfg(test)]
mod tests {
    use cetera_archive::{Error, codec};

    use super::*;

    fn load(data: impl AsRef<[u8]>) -> Result<Arc<dyn Cipher>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, data).unwrap();
        load_keys(file.path()).map_err(|error| error.replace(file.path().to_str().unwrap(), "FILE"))
    }

    #[test]
    fn any_private_key_decrypts_and_damage_is_not_blamed_on_the_key() {
        let [old, new, other] = [(); 3].map(|()| generate_key());
        let server = load(format!("{}\n{}\n", old.1, new.1)).unwrap();
        let mut stored = Vec::new();
        codec::encode(Some(&*server), &mut stored, &mut |out| out.write_all(b"data")).unwrap();
        let decode = |keys: &str, stored: &[u8]| {
            let (keys, mut data) = (load(keys).unwrap(), String::new());
            let mut input = codec::decode(Some(&*keys), "a", &server.recipients(), Box::new(stored))?;
            input.read_to_string(&mut data).map(|_| data).map_err(|error| codec::read_error("a", &error))
        };
        assert_eq!(decode(&old.0, &stored).unwrap(), "data");
        assert_eq!(decode(&(other.0.clone() + &new.0), &stored).unwrap(), "data");
        for (keys, cause) in [(&other.0, "no key in the key file matches"), (&old.1, "only public keys")] {
            let error = decode(keys, &stored).unwrap_err().to_string();
            assert!(error.contains(cause) && error.contains(&old.1), "{error}");
        }
        for damaged in [&stored[1..], &stored[..50], &stored[..stored.len() - 1]] {
            assert!(matches!(decode(&old.0, damaged), Err(Error::Corrupt { .. })));
        }
    }

    #[test]
    fn files_load_however_they_were_saved() {
        let ((secret, first), (_, second)) = (generate_key(), generate_key());
        let text = format!("{secret}\n  {second}\t# café\n{first}");
        let mut expected = [first, second];
        expected.sort();
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
        let latin1 = text.chars().map(|it| it as u8).collect();
        let utf8 = [text.clone(), text.replace('\n', "\r"), marked.clone()].map(String::into_bytes);
        for data in utf8.into_iter().chain([utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), latin1]) {
            assert_eq!(load(data).unwrap().recipients(), expected);
        }
    }

    #[test]
    fn errors_name_the_line_and_never_quote_it() {
        let (secret, _) = generate_key();
        let key = secret.lines().last().unwrap();
        for (text, cause) in [
            (format!("# a\r\n\r\n{}", &key[..70]), "line 3 has an incomplete or mistyped key"),
            (format!("{secret}key={key}"), "line 3 is not a private key"),
            ("ssh-ed25519 AAAA".to_owned(), "line 1 has an unsupported key type"),
            ("age-encryption.org/v1".to_owned(), "line 1 starts an encrypted file"),
            (format!("#{key}"), "it contains no key"),
            (secret.repeat(1000), "larger than 64 KiB"),
        ] {
            let error = load(text).err().unwrap();
            assert!(error.contains("FILE") && error.contains(cause) && !error.contains(&key[20..40]), "{error}");
        }
        assert!(!load_keys(Path::new(key)).err().unwrap().contains(&key[20..40]));
    }
}

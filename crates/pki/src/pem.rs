//! Parses PEM leniently, accepting CRLF, byte order marks, UTF-16, indentation, surrounding text and any block order.
//! As in Go, a malformed block is skipped; the caller decides whether that is an error.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
/// The labels that errors may quote. In a corrupt file, any other label may contain the key.
const KNOWN: [&str; 6] = ["CERTIFICATE", "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "PUBLIC KEY", "X509 CRL"];

/// The contents of a file.
#[derive(Debug, Default)]
pub struct Pem {
    /// The well-formed blocks. A DER file is one block without a label.
    pub blocks: Vec<Block>,
    /// Describes a malformed block and gives its line.
    pub damage: Option<String>,
}

#[derive(Debug, Eq, PartialEq)]
pub struct Block {
    /// The label after `BEGIN`.
    pub label: String,
    /// Whether the block is password-protected.
    pub encrypted: bool,
    pub der: Vec<u8>,
}

impl Block {
    pub(crate) fn is_certificate(&self) -> bool {
        self.label == "CERTIFICATE"
    }

    pub(crate) fn is_private_key(&self) -> bool {
        self.label.ends_with("PRIVATE KEY")
    }
}

/// A block whose end marker has not been seen yet.
struct Open<'a> {
    line: usize,
    label: &'a str,
    encrypted: bool,
    body: String,
}

impl Open<'_> {
    fn describe(&self, problem: &str) -> String {
        let noun = if KNOWN.contains(&self.label) { self.label.to_lowercase() } else { "PEM block".to_owned() };
        format!("line {}: the {noun} {problem}", self.line)
    }

    fn close(self) -> Result<Block, String> {
        // The decoder needs a label that it knows.
        let text = format!("{BEGIN}CERTIFICATE-----\n{}\n{END}CERTIFICATE-----\n", self.body);
        let der = CertificateDer::from_pem_slice(text.as_bytes()).ok().filter(|der| !der.is_empty());
        let der = der.ok_or_else(|| self.describe("is corrupt"))?.to_vec();
        Ok(Block { label: self.label.to_owned(), encrypted: self.encrypted, der })
    }
}

/// Splits a PEM or DER file into blocks.
pub fn parse(bytes: &[u8]) -> Pem {
    const UNTERMINATED: &str = "has no end marker; is the file truncated?";
    let mut pem = Pem::default();
    if bytes.first() == Some(&0x30) && !bytes.windows(BEGIN.len()).any(|window| window == BEGIN.as_bytes()) {
        pem.blocks.push(Block { label: String::new(), encrypted: false, der: bytes.to_vec() });
        return pem;
    }
    // Concatenating files leaves byte order marks in the middle, and joins markers if a final newline is missing.
    let text = text(bytes).replace('\u{feff}', "").replace("\r\n", "\n").replace('\r', "\n");
    let text = text.replace("----------BEGIN ", "-----\n-----BEGIN ");
    let mut open: Option<Open<'_>> = None;
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        let label = |marker: &str| line.strip_prefix(marker)?.strip_suffix("-----");
        if line.starts_with("-----")
            && let Some(block) = open.take()
        {
            match if label(END) == Some(block.label) { block.close() } else { Err(block.describe(UNTERMINATED)) } {
                Ok(block) => pem.blocks.push(block),
                Err(why) => drop(pem.damage.get_or_insert(why)),
            }
        }
        if line.contains(BEGIN) && line.contains(END) {
            let why = || format!("line {number}: the PEM block is on a single line; restore its line breaks");
            pem.damage.get_or_insert_with(why);
        } else if let Some(label) = label(BEGIN) {
            let encrypted = label == "ENCRYPTED PRIVATE KEY";
            open = Some(Open { line: number, label, encrypted, body: String::new() });
        } else if let Some(block) = &mut open {
            match line.contains(':') {
                // Legacy keys have headers.
                true => block.encrypted |= line.contains("ENCRYPTED"),
                false => block.body.extend(line.split_ascii_whitespace()),
            }
        }
    }
    if let Some(block) = open {
        pem.damage = Some(block.describe(UNTERMINATED));
    }
    pem
}

/// Decodes lossily, because the text around the blocks may be in any encoding.
fn text(bytes: &[u8]) -> String {
    let utf16 = |number: fn([u8; 2]) -> u16, bytes: &[u8]| {
        let numbers: Vec<u16> = bytes.as_chunks().0.iter().copied().map(number).collect();
        String::from_utf16_lossy(&numbers)
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => utf16(u16::from_be_bytes, rest),
        _ => String::from_utf8_lossy(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "-----BEGIN CERTIFICATE-----\nAAEC\nAwQF\n-----END CERTIFICATE-----\n";

    fn found(bytes: &[u8]) -> Vec<(String, Vec<u8>)> {
        assert_eq!(parse(bytes).damage, None);
        parse(bytes).blocks.into_iter().map(|block| (block.label, block.der)).collect()
    }

    #[test]
    fn encodings_and_layouts_do_not_matter() {
        let utf16 = |text: &str| -> Vec<u8> {
            [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
        };
        for saved in [
            CLEAN.as_bytes().to_vec(),
            CLEAN.trim_end().as_bytes().to_vec(),
            CLEAN.replace('\n', "\r\n").into_bytes(),
            CLEAN.replace('\n', "\r").into_bytes(),
            format!("\u{feff}{CLEAN}").into_bytes(),
            format!("subject=CN = a\nNot After: never\n{CLEAN}and more").into_bytes(),
            CLEAN.replace('\n', "\n    ").into_bytes(),
            CLEAN.replace("AAEC", "AA \tEC").into_bytes(),
            utf16(&CLEAN.replace('\n', "\r\n")),
            [b"M\xfcller\n", CLEAN.as_bytes()].concat(),
        ] {
            assert_eq!(found(&saved), [("CERTIFICATE".to_owned(), vec![0, 1, 2, 3, 4, 5])]);
        }
        for first in [CLEAN, CLEAN.trim_end(), &format!("{CLEAN}\u{feff}")] {
            assert_eq!(found([first, CLEAN].concat().as_bytes()).len(), 2);
        }
        assert_eq!(parse([&CLEAN[..33], CLEAN].concat().as_bytes()).blocks.len(), 1);
        assert_eq!(found(b"nothing"), []);
    }

    #[test]
    fn malformed_and_encrypted_blocks_are_reported() {
        for (text, why) in [
            (&CLEAN[..40], "line 1: the certificate has no end marker; is the file truncated?"),
            (&format!("{CLEAN}{}", &CLEAN[..40]), "line 5: the certificate has no end marker; is the file truncated?"),
            (
                &format!("\n{}{CLEAN}", &CLEAN[..33]),
                "line 2: the certificate has no end marker; is the file truncated?",
            ),
            (&CLEAN.replace("AAEC", "A*EC"), "line 1: the certificate is corrupt"),
            (&CLEAN.replace('\n', " "), "line 1: the PEM block is on a single line; restore its line breaks"),
            (&CLEAN.replace('\n', "\\n"), "line 1: the PEM block is on a single line; restore its line breaks"),
            ("-----BEGIN PRIVATE KEY AAEC-----", "line 1: the PEM block has no end marker; is the file truncated?"),
        ] {
            assert_eq!(parse(text.as_bytes()).damage.as_deref(), Some(why));
        }
        let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAEC\n-----END RSA PRIVATE KEY-----";
        let new = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAEC\n-----END ENCRYPTED PRIVATE KEY-----";
        for text in [old, new] {
            let found = parse(text.as_bytes()).blocks;
            assert!(found[0].encrypted && found[0].is_private_key(), "{text}");
        }
    }
}

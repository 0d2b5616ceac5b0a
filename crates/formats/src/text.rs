//! Decodes text files, which Windows PowerShell's `>` writes in UTF-16.

/// Recognizes UTF-16 by a byte order mark or a leading ASCII character. Returns the function that reads a code unit.
pub fn detect_utf16(start: &[u8]) -> Option<fn([u8; 2]) -> u16> {
    match start {
        // UTF-32 starts in the same way.
        [_, _, 0, 0, ..] => None,
        [0xff, 0xfe, ..] | [1..=127, 0, _, _, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=127, _, _, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

/// Decodes UTF-8 or UTF-16, and drops the byte order mark. An error never quotes the text.
pub fn decode_text(bytes: &[u8]) -> Result<String, String> {
    let text = match (detect_utf16(bytes), bytes.as_chunks()) {
        (Some(unit), (pairs, [])) => char::decode_utf16(pairs.iter().copied().map(unit)).map(Result::ok).collect(),
        (Some(_), _) => None,
        (None, _) => Some(String::from_utf8(bytes.to_vec()).map_err(|error| {
            let line = bytes[..error.utf8_error().valid_up_to()].split(|byte| *byte == b'\n').count();
            format!("line {line} is not valid UTF-8; save the file as UTF-8")
        })?),
    };
    match text.filter(|text: &String| !text.contains('\0')) {
        Some(text) => Ok(text.trim_start_matches('\u{feff}').to_owned()),
        None => Err("the encoding is not supported; save the file as UTF-8".to_owned()),
    }
}

//! Parses a YAML or JSON document into a tree, with the YAML 1.1 rules of etcd's parser (`go.yaml.in/yaml/v2`).
//!
//! Scalars keep their text; the caller asks for a number or a boolean where it expects one. Errors never quote the
//! file, which may contain a password or be a private key.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cetera_formats::{decode_text, parse_int, parse_uint};
use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError, StrInput, Tag};

use super::Note;

/// Bounds recursion. etcd's deepest key is at level four.
const DEPTH_MAX: usize = 64;
/// Bounds the memory that aliases copy, which can otherwise grow exponentially.
const COPIED_BYTES_MAX: usize = 16 << 20;
/// Bounds how often the file is parsed again after a [`repair`].
const REPAIRS_MAX: usize = 200;

#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) enum Node {
    Null,
    /// An unquoted scalar, which may stand for a number or a boolean.
    Plain(String),
    /// A scalar that is a string because of its quotes, block style or tag.
    String(String),
    Sequence(Vec<Node>),
    Mapping(BTreeMap<String, Node>),
}

/// Parses the first document of a file in UTF-8 or UTF-16.
pub(super) fn parse(bytes: &[u8], notes: &mut Vec<Note>) -> Result<Node, String> {
    // YAML 1.1 has three more line breaks than YAML 1.2.
    let mut text = decode_text(bytes)?.replace(['\u{85}', '\u{2028}', '\u{2029}'], "\n");
    let mut repairs = 0;
    loop {
        let mut loader = Loader { parser: parser(&text), anchors: BTreeMap::new(), copied_bytes: 0, notes: Vec::new() };
        let error = match loader.document() {
            Ok(node) => {
                notes.append(&mut loader.notes);
                return Ok(node);
            }
            Err(error) => error,
        };
        drop(loader);
        let Some(repaired) = repair(&text, &error).filter(|_| repairs < REPAIRS_MAX) else {
            return Err(format!(
                "line {}, column {}: {}",
                error.marker().line(),
                error.marker().col() + 1,
                error.info()
            ));
        };
        (text, repairs) = (repaired, repairs + 1);
    }
}

impl Node {
    /// Returns whether the node is null or an empty string.
    pub(super) fn is_empty(&self) -> bool {
        *self == Node::Null || self.text() == Some("")
    }

    /// Returns the text of a scalar that is not null.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Node::Plain(text) | Node::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value of a scalar that has the type boolean in YAML 1.1.
    pub(super) fn boolean(&self) -> Option<bool> {
        let Node::Plain(text) = self else { return None };
        match text.as_str() {
            "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => Some(true),
            "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => Some(false),
            _ => None,
        }
    }

    /// Returns a number in decimal, without an exponent, and without a fraction if it is whole.
    pub(super) fn number(&self) -> Option<String> {
        let Node::Plain(text) = self else { return None };
        if !text.starts_with(|first| matches!(first, '0'..='9' | '+' | '-' | '.')) {
            return None;
        }
        let text = text.replace('_', "");
        let integer = parse_int(&text, 0).map(i128::from).or_else(|_| parse_uint(&text, 0).map(i128::from));
        // Adding zero turns -0 into 0.
        let float = || text.parse().ok().filter(|float: &f64| float.is_finite()).map(|float| (float + 0.0).to_string());
        integer.ok().map(|integer| integer.to_string()).or_else(float)
    }
}

fn parser(text: &str) -> Parser<'_, StrInput<'_>> {
    let options =
        granit_parser::options! { block_scalar_eof_without_line_feed: true, bom_inside_document_as_content: true };
    Parser::new_from_str_with_options(text, options)
}

/// Rewrites the white space that caused `error`, if etcd allows it although YAML 1.2 does not.
fn repair(text: &str, error: &ScanError) -> Option<String> {
    let at = text.char_indices().nth(error.marker().index()).map_or(text.len(), |(at, _)| at);
    let (before, after) = text.split_at(at);
    match error.kind() {
        // A comment directly follows a closing quote or bracket.
        ErrorKind::CommentNotSeparated => Some(format!("{before} {after}")),
        // A tab indents a line, which is allowed only between brackets or braces.
        ErrorKind::TabInBlockIndentation => {
            let (lines, indentation) = before.split_at(before.trim_end_matches([' ', '\t']).len());
            let unfinished = parser(lines).find_map(Result::err)?;
            let is_in_flow = matches!(unfinished.kind(), ErrorKind::UnclosedFlowCollection { .. });
            is_in_flow.then(|| format!("{lines}{}{after}", indentation.replace('\t', " ")))
        }
        _ => None,
    }
}

/// Builds the tree from the parser's events.
struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
    notes: Vec<Note>,
}

impl Loader<'_> {
    fn document(&mut self) -> Result<Node, ScanError> {
        let node = self.node(0)?.unwrap_or(Node::Null);
        // etcd stops after the first document, so later ones may even be malformed.
        loop {
            match self.node(0) {
                Ok(Some(Node::Null)) => {}
                Ok(None) => return Ok(node),
                Ok(Some(_)) | Err(_) => {
                    self.notes.push(Note::LaterDocuments);
                    return Ok(node);
                }
            }
        }
    }

    /// Reads the next node, or returns `None` at the end of the enclosing collection or of the file.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, ScanError> {
        while let Some((event, span)) = self.parser.next().transpose()? {
            let error = |message: &str| ScanError::new(span.start, message);
            if depth > DEPTH_MAX {
                return Err(error("the nesting is too deep"));
            }
            let (node, anchor) = match event {
                Event::Scalar { value, style, anchor_id, tag, .. } => {
                    (scalar(&value, style, tag.as_deref()).ok_or_else(|| error("invalid !!binary value"))?, anchor_id)
                }
                Event::SequenceStart { anchor_id, .. } => {
                    let items = std::iter::from_fn(|| self.node(depth + 1).transpose());
                    (Node::Sequence(items.collect::<Result<_, _>>()?), anchor_id)
                }
                Event::MappingStart { anchor_id, .. } => (self.mapping(depth + 1, &error)?, anchor_id),
                Event::Alias { anchor_id, .. } => {
                    let node = self.anchors.get(&anchor_id).ok_or_else(|| error("an anchor contains itself"))?;
                    if !fits(node, depth, &mut self.copied_bytes) {
                        return Err(error("aliases expand to too much data"));
                    }
                    (node.clone(), 0)
                }
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => break,
                _ => continue,
            };
            if anchor != 0 {
                self.anchors.insert(anchor, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    /// Reads a mapping. A later key replaces an earlier one, even if a merge (`<<`) provides the later key.
    fn mapping(&mut self, depth: usize, error: &dyn Fn(&str) -> ScanError) -> Result<Node, ScanError> {
        let (mut pairs, mut seen) = (BTreeMap::new(), BTreeSet::new());
        while let Some(key) = self.node(depth)? {
            let value = self.node(depth)?.unwrap_or(Node::Null);
            if matches!(&key, Node::Plain(key) if key == "<<") {
                let sources = if let Node::Sequence(sources) = value { sources } else { vec![value] };
                // Within one merge, the first source takes precedence.
                for source in sources.into_iter().rev() {
                    let Node::Mapping(source) = source else {
                        return Err(error("only mappings can be merged with <<"));
                    };
                    pairs.extend(source);
                }
                continue;
            }
            let key = key.text().ok_or_else(|| error("a key in this mapping is not a string"))?;
            if !seen.insert(key.to_owned()) {
                self.notes.push(Note::DuplicateKey(key.to_owned()));
            }
            pairs.insert(key.to_owned(), value);
        }
        Ok(Node::Mapping(pairs))
    }
}

/// Converts a scalar. Returns `None` if it is tagged as binary but is not text in base64.
fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Option<Node> {
    let is_plain = match tag.map(|tag| tag.suffix_in_namespace("tag:yaml.org,2002:").unwrap_or_default()).as_deref() {
        None => style.is_plain(),
        Some("binary") => {
            let bytes = BASE64_STANDARD.decode(text.replace('\n', "")).ok()?;
            return String::from_utf8(bytes).ok().map(Node::String);
        }
        Some(name) => matches!(name, "bool" | "float" | "int" | "merge" | "null"),
    };
    Some(match text {
        "" | "~" | "null" | "Null" | "NULL" if is_plain => Node::Null,
        _ if is_plain => Node::Plain(text.to_owned()),
        _ => Node::String(text.to_owned()),
    })
}

/// Adds the size of `node` to `bytes`, and returns whether a copy at `depth` stays within the limits.
fn fits(node: &Node, depth: usize, bytes: &mut usize) -> bool {
    *bytes += size_of::<Node>() + node.text().map_or(0, str::len);
    let children_fit = match node {
        Node::Sequence(items) => items.iter().all(|item| fits(item, depth + 1, bytes)),
        Node::Mapping(pairs) => pairs.iter().all(|(key, value)| {
            *bytes += key.len();
            fits(value, depth + 1, bytes)
        }),
        _ => true,
    };
    children_fit && depth <= DEPTH_MAX && *bytes <= COPIED_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_ignored_content() {
        for (text, expected) in [
            ("a: 1\n---\n# end\n---\n", vec![]),
            ("a: 1\n---\na: 2", vec![Note::LaterDocuments]),
            ("a: 1\n---\n[: {", vec![Note::LaterDocuments]),
            ("a: 1\n'a': 2", vec![Note::DuplicateKey("a".into())]),
            ("<<: {a: 1}\na: 2", vec![]),
        ] {
            let mut notes = Vec::new();
            parse(text.as_bytes(), &mut notes).expect(text);
            assert_eq!(notes, expected, "{text}");
        }
    }

    #[test]
    fn rejects_unbounded_and_undecodable_input() {
        let level = |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9));
        let bomb = format!("a0: &a0 {}\n{}", "x".repeat(1000), (1..12).map(level).collect::<String>());
        for (bytes, reason) in [
            (bomb.as_bytes(), "too much data"),
            (format!("{}{}", "[".repeat(99), "]".repeat(99)).as_bytes(), "too deep"),
            (b"a: &a [*a]", "contains itself"),
            (b"a: 1\nb: \xe9", "line 2 is not valid UTF-8"),
            (b"a\0\0\0:\0\0\0", "save the file as UTF-8"),
            (b"\xff\xfea\0:", "save the file as UTF-8"),
        ] {
            let error = parse(bytes, &mut Vec::new()).expect_err(reason);
            assert!(error.contains(reason), "{error}");
        }
    }
}

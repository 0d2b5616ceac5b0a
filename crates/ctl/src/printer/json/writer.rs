//! Writes JSON objects field by field.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cetera_formats::json_string;
use std::fmt::Display;

/// A JSON object under construction.
pub(crate) struct Object {
    text: String,
}

pub(crate) fn object(fill: impl FnOnce(&mut Object)) -> String {
    let mut object = Object { text: String::from("{") };
    fill(&mut object);
    object.text + "}"
}

/// Encodes bytes as a base64 JSON string, as Go does.
pub(super) fn base64(bytes: &[u8]) -> String {
    format!("\"{}\"", STANDARD.encode(bytes))
}

impl Object {
    /// Adds a field whose value is already JSON.
    pub(super) fn json(&mut self, name: &str, value: &str) {
        if self.text.len() > 1 {
            self.text.push(',');
        }
        self.text += &format!("\"{name}\":{value}");
    }

    /// Adds a field whose value is already JSON, unless it is `None`.
    pub(super) fn optional(&mut self, name: &str, value: Option<String>) {
        if let Some(value) = value {
            self.json(name, &value);
        }
    }

    pub(crate) fn nested(&mut self, name: &str, fill: impl FnOnce(&mut Object)) {
        self.json(name, &object(fill));
    }

    /// Adds a number or a boolean.
    pub(crate) fn scalar(&mut self, name: &str, value: impl Display) {
        self.json(name, &value.to_string());
    }

    /// Adds a number unless it is zero, or a boolean unless it is false.
    pub(crate) fn scalar_unless_zero<N: Display + Default + PartialEq>(&mut self, name: &str, value: N) {
        if value != N::default() {
            self.scalar(name, value);
        }
    }

    pub(crate) fn text(&mut self, name: &str, value: &str) {
        self.json(name, &json_string(value.as_bytes()));
    }

    pub(super) fn text_unless_empty(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.text(name, value);
        }
    }

    pub(crate) fn bytes_unless_empty(&mut self, name: &str, value: &[u8]) {
        if !value.is_empty() {
            self.json(name, &base64(value));
        }
    }

    pub(super) fn list_unless_empty(&mut self, name: &str, items: impl Iterator<Item = String>) {
        let items: Vec<String> = items.collect();
        if !items.is_empty() {
            self.json(name, &format!("[{}]", items.join(",")));
        }
    }
}

//! Parses a page of an S3 listing. Retention deletes what a listing shows to be incomplete, so a page that may hide
//! objects is an error.

use quick_xml::events::Event;
use serde::Deserialize;

use crate::store::failure::{Failure, unexpected};

/// The size of a full page.
const KEYS_MAX: usize = 1000;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Page {
    #[serde(default)]
    pub(super) contents: Vec<Entry>,
    /// `None` on the last page.
    pub(super) next_continuation_token: Option<String>,
    is_truncated: Option<bool>,
    key_count: Option<usize>,
    #[serde(default)]
    common_prefixes: Vec<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) size: u64,
    pub(super) last_modified: String,
}

impl Page {
    pub(super) fn parse(xml: &str) -> Result<Self, Failure> {
        let mut page: Self = quick_xml::de::from_str(xml).map_err(|_| unexpected())?;
        // Any XML or HTML document would pass for an empty listing.
        if page.is_truncated.is_none() && root_element(xml).as_deref() != Some("ListBucketResult") {
            return Err(unexpected());
        }
        page.next_continuation_token.take_if(|token| token.is_empty());
        if page.next_continuation_token.is_none() && page.is_truncated.unwrap_or(page.contents.len() >= KEYS_MAX) {
            return Err(incomplete("a page is truncated but has no continuation token"));
        }
        if page.key_count > Some(page.contents.len()) || !page.common_prefixes.is_empty() {
            return Err(incomplete("a page omits some of its keys"));
        }
        Ok(page)
    }
}

pub(super) fn incomplete(cause: &str) -> Failure {
    Failure::unavailable(format!("the listing is incomplete: {cause}; check that the store supports ListObjectsV2"))
}

pub(super) fn root_element(xml: &str) -> Option<String> {
    let mut reader = quick_xml::Reader::from_str(xml);
    loop {
        match reader.read_event().ok()? {
            Event::Start(tag) | Event::Empty(tag) => return String::from_utf8(tag.local_name().as_ref().into()).ok(),
            Event::Eof => return None,
            _ => {}
        }
    }
}

//! Reads the `OTEL_*` variables that label and authorize etcd's exports.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;

use crate::messages::{Resource, text};

/// Describes this process. The arguments override the variable.
pub(crate) fn resource(service_name: &str, instance_id: &str) -> Resource {
    let mut attributes = pairs(variable("OTEL_RESOURCE_ATTRIBUTES"));
    attributes.insert("service.name".to_owned(), service_name.to_owned());
    if !instance_id.is_empty() {
        attributes.insert("service.instance.id".to_owned(), instance_id.to_owned());
    }
    Resource { attributes: attributes.iter().map(|(key, value)| text(key, value)).collect(), ..Resource::default() }
}

/// Returns the valid headers among those to send with each export.
pub(crate) fn headers() -> HeaderMap {
    let header = |(name, value)| HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
    pairs(exporter_variable("HEADERS")).into_iter().filter_map(header).collect()
}

pub(crate) fn requires_tls() -> bool {
    exporter_variable("CERTIFICATE").is_some() || exporter_variable("CLIENT_CERTIFICATE").is_some()
}

fn exporter_variable(name: &str) -> Option<String> {
    variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}")).or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}

fn pairs(list: Option<String>) -> BTreeMap<String, String> {
    let pairs = list.iter().flat_map(|list| list.split(',')).filter_map(|pair| pair.split_once('='));
    let decode = |value: &str| percent_decode_str(value.trim()).decode_utf8_lossy().into_owned();
    pairs.map(|(key, value)| (key.trim().to_owned(), decode(value))).filter(|(key, _)| !key.is_empty()).collect()
}

//! Counts requests by client API version (G-7).

use std::fmt::Write as _;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use cetera_services::ClientCalls;

use super::escape;

/// Bounds the label's cardinality, because clients choose its value. Further versions count as [`OTHER`].
const VERSIONS_MAX: usize = 64;
const OTHER: &str = "other";

#[derive(Debug)]
pub(super) struct ClientRequests(Mutex<Vec<Row>>);

#[derive(Debug)]
struct Row {
    version: Box<str>,
    calls: Arc<ClientCalls>,
}

impl ClientRequests {
    pub(super) const fn new() -> Self {
        ClientRequests(Mutex::new(Vec::new()))
    }

    pub(super) fn calls(&self, version: &str) -> Arc<ClientCalls> {
        let mut rows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = |version: &str| rows.iter().find(|row| *row.version == *version);
        let full = rows.len() >= VERSIONS_MAX;
        if let Some(row) = known(version).or_else(|| full.then(|| known(OTHER)).flatten()) {
            return Arc::clone(&row.calls);
        }
        let version = if full { OTHER } else { version };
        let calls = Arc::<ClientCalls>::default();
        rows.push(Row { version: version.into(), calls: Arc::clone(&calls) });
        calls
    }

    pub(super) fn render(&self, out: &mut String) {
        const NAME: &str = "etcd_server_client_requests_total";
        let _ = writeln!(out, "# HELP {NAME} The total number of client requests per client version.");
        let _ = writeln!(out, "# TYPE {NAME} counter");
        for row in self.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            let version = escape(&row.version);
            for (kind, count) in [("stream", &row.calls.stream), ("unary", &row.calls.unary)] {
                let count = count.load(Ordering::Relaxed);
                if count > 0 {
                    let _ = writeln!(out, "{NAME}{{client_api_version=\"{version}\",type=\"{kind}\"}} {count}");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_version_labels_is_bounded() {
        let requests = ClientRequests::new();
        requests.calls("v\"1\"").unary.fetch_add(1, Ordering::Relaxed);
        for version in 0..2 * VERSIONS_MAX {
            requests.calls(&format!("v{version}")).unary.fetch_add(1, Ordering::Relaxed);
        }
        requests.calls("v0").stream.fetch_add(1, Ordering::Relaxed);
        let mut text = String::new();
        requests.render(&mut text);
        let name = "etcd_server_client_requests_total";
        for (labels, count) in [
            (r#"client_api_version="v\"1\"",type="unary""#, 1),
            (r#"client_api_version="v0",type="stream""#, 1),
            (r#"client_api_version="other",type="unary""#, VERSIONS_MAX + 1),
        ] {
            assert!(text.contains(&format!("\n{name}{{{labels}}} {count}\n")), "{labels}: {text}");
        }
        assert_eq!(text.lines().count(), 2 + VERSIONS_MAX + 2, "{text}");
    }
}

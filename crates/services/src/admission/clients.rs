//! Counts client RPCs by the API version that the client reports (G-7).

use std::str::Utf8Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::access::NodeAccess;
use crate::counts::ClientCalls;

/// Maximum number of client API versions that one frontend thread caches. Clients choose the string, so the cache must
/// be bounded.
const VERSIONS_MAX: usize = 64;
/// The version recorded for a client that does not report one.
const UNKNOWN: &str = "unknown";

/// A per-thread cache of counters by version, so that [`NodeAccess::client_calls`] is called only for new versions.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    cached: Vec<(Option<Bytes>, Arc<ClientCalls>)>,
}

impl Clients {
    /// Counts an RPC. Fails if the version is not valid UTF-8.
    pub(crate) fn count(
        &mut self,
        version: Option<&Bytes>,
        is_unary: bool,
        node: &impl NodeAccess,
    ) -> Result<(), Utf8Error> {
        let calls = match self.cached.iter().find(|(cached, _)| cached.as_ref() == version) {
            Some((_, calls)) => calls,
            None => {
                let text = version.map_or(Ok(UNKNOWN), |version| std::str::from_utf8(version))?;
                let calls = node.client_calls(text);
                // When the cache is full, the earliest versions stay and new ones reuse the last slot.
                if self.cached.len() == VERSIONS_MAX {
                    self.cached.pop();
                }
                self.cached.push((version.cloned(), calls));
                &self.cached[self.cached.len() - 1].1
            }
        };
        let counter = if is_unary { &calls.unary } else { &calls.stream };
        counter.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

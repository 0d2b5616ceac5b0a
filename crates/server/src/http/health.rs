//! Serves `/health`, `/livez` and `/readyz` (H-1 to H-3).

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::rc::Rc;

use bytes::Bytes;
use cetera_node::conditions::{Conditions, FAULT_TOLERANCE, WRITE_AHEAD_LOG};
use cetera_proto::etcdserverpb::RangeRequest;
use cetera_proto::services::MethodId;
use cetera_services::transport::CallMetadata;
use http::StatusCode;
use prost::Message as _;

use super::{Page, Source};
use crate::front::Frontend;
use crate::metrics::METRICS;
use crate::overview::Overview;

/// Added to the Range timeout, so that the node's more specific timeout error arrives first.
const GRACE_MS: u64 = 500;
const LIVE: &[&str] = &["serializable_read"];
const READY: &[&str] = &["data_corruption", "serializable_read", "linearizable_read", "non_learner"];

/// A parsed health request.
pub(super) enum Check {
    /// `/health`.
    Health { serializable: bool, exclude: BTreeSet<String> },
    /// `/livez`, `/readyz` or one of their individual checks.
    Probe { page: &'static str, checks: Vec<&'static str>, verbose: bool, single: bool, awaits_peers: bool },
}

impl Check {
    pub(super) fn of(path: &str, query: &str) -> Option<Check> {
        let pairs = || query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let exclude: BTreeSet<String> =
            pairs().filter(|(name, _)| *name == "exclude").map(|(_, value)| value.to_string()).collect();
        if path == "/health" {
            let serializable = pairs().any(|pair| pair == ("serializable", "true"));
            return Some(Check::Health { serializable, exclude });
        }
        let below = |(page, all)| Some((page, all, path.strip_prefix('/')?.strip_prefix(page)?));
        let (page, all, rest) = [("livez", LIVE), ("readyz", READY)].into_iter().find_map(below)?;
        let verbose = pairs().any(|(name, _)| name == "verbose");
        match rest.strip_prefix('/') {
            None if rest.is_empty() => {
                let checks: Vec<_> = all.iter().copied().filter(|name| !exclude.contains(*name)).collect();
                // A probe without the linearizable read is meant to ignore the other members.
                let awaits_peers = checks.contains(&"linearizable_read") && !exclude.contains(FAULT_TOLERANCE);
                Some(Check::Probe { page, checks, verbose, single: false, awaits_peers })
            }
            Some(name) => {
                let check = all.iter().copied().find(|known| *known == name)?;
                Some(Check::Probe { page, checks: vec![check], verbose, single: true, awaits_peers: false })
            }
            None => None,
        }
    }

    /// `timeout_ms` applies to each Range.
    pub(super) async fn run(
        self,
        frontend: &Rc<Frontend>,
        published: &Source,
        overview: &Overview,
        timeout_ms: u64,
    ) -> Page {
        let checker = Checker { frontend, published, overview, timeout_ms: timeout_ms + GRACE_MS };
        match self {
            Check::Health { serializable, exclude } => {
                let reason = checker.unhealthy(serializable, &exclude).await.err();
                METRICS.health(reason.is_none());
                let (status, body) = health_response(reason.as_deref());
                Page::text(status, body)
            }
            Check::Probe { page, checks, verbose, single, awaits_peers } => {
                let result = checker.probe(page, &checks, verbose, single).await;
                let applies = result.status.is_success() && awaits_peers && !published().is_learner;
                if let Some(reason) = checker.conditions().failure_of(FAULT_TOLERANCE).filter(|_| applies) {
                    return Page::probe(
                        StatusCode::SERVICE_UNAVAILABLE,
                        format!("[-]{FAULT_TOLERANCE} failed: {reason}; run `cetera status`\n"),
                    );
                }
                result
            }
        }
    }
}

struct Checker<'a> {
    frontend: &'a Rc<Frontend>,
    published: &'a Source,
    overview: &'a Overview,
    timeout_ms: u64,
}

/// Formats the response to `/health`, given the reason if the member is unhealthy.
pub(crate) fn health_response(reason: Option<&str>) -> (StatusCode, String) {
    let mut body = format!("{{\"health\":\"{}\",\"reason\":", reason.is_none());
    cetera_log::quote(reason.unwrap_or(""), &mut body);
    body.push('}');
    match reason {
        None => (StatusCode::OK, body),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, body + "\n"),
    }
}

impl Checker<'_> {
    fn conditions(&self) -> Conditions {
        self.overview.conditions(&(self.published)())
    }

    /// Checks the conditions and then one Range (H-1). The error is the reported reason.
    async fn unhealthy(&self, serializable: bool, exclude: &BTreeSet<String>) -> Result<(), String> {
        let is_given = |query: &str| query.strip_prefix("exclude=").map_or(serializable, |name| exclude.contains(name));
        if let Some(reason) =
            self.conditions().first(|row| row.health.filter(|_| !row.waivers.iter().copied().any(is_given)))
        {
            return Err(reason.to_owned());
        }
        self.range(serializable).await.map_err(|error| format!("RANGE ERROR:{error}"))
    }

    /// Reads one key. The call is internal, so it also works on a learner, and does not wait for a bulk delete.
    async fn range(&self, serializable: bool) -> Result<(), String> {
        let request = RangeRequest { key: Bytes::from_static(b"health"), limit: 1, serializable, ..Default::default() };
        let method = MethodId::Range.method();
        let metadata = CallMetadata { is_internal: true, ..CallMetadata::default() };
        let response =
            self.frontend.call_local(method, metadata, request.encode_to_vec().into(), self.timeout_ms).await;
        response.map(drop).map_err(|status| status.message)
    }

    async fn probe(&self, page: &'static str, checks: &[&'static str], verbose: bool, single: bool) -> Page {
        let mut lines = String::new();
        let mut failed = false;
        let conditions = self.conditions();
        let applies = page != "livez" || conditions.any(|row| row.needs_restart);
        if let Some(reason) = conditions.failure_of(WRITE_AHEAD_LOG).filter(|_| applies) {
            failed = true;
            let _ = writeln!(lines, "[-]{WRITE_AHEAD_LOG} failed: {reason}");
        }
        for name in checks {
            let outcome = self.check(page, name).await;
            METRICS.probed(page, name, outcome.is_ok());
            match outcome {
                Ok(()) => {
                    let _ = writeln!(lines, "[+]{name} ok");
                }
                Err(error) => {
                    failed = true;
                    let _ = writeln!(lines, "[-]{name} failed: {error}");
                }
            }
        }
        match (failed, verbose && !single) {
            (true, _) => Page::probe(StatusCode::SERVICE_UNAVAILABLE, lines),
            (false, true) => Page::probe(StatusCode::OK, lines + "ok\n"),
            (false, false) => Page::probe(StatusCode::OK, "ok\n"),
        }
    }

    async fn check(&self, page: &str, name: &str) -> Result<(), String> {
        match (self.conditions().failure_of(name), name) {
            // A restart does not help a member that withholds its keys.
            (Some(_), _) if page == "livez" => Ok(()),
            (Some(reason), _) => Err(reason.to_owned()),
            (None, "serializable_read") => self.range(true).await,
            (None, "linearizable_read") => self.range(false).await,
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_queries() {
        let probe = |path: &str, query: &str| match Check::of(path, query) {
            Some(Check::Probe { checks, verbose, single, .. }) => Some((checks.join(","), verbose, single)),
            _ => None,
        };
        assert_eq!(probe("/livez", "verbose"), Some(("serializable_read".into(), true, false)));
        assert_eq!(
            probe("/readyz", "exclude=linearizable_read&exclude=non_learner"),
            Some(("data_corruption,serializable_read".into(), false, false))
        );
        assert_eq!(probe("/readyz/non_learner", ""), Some(("non_learner".into(), false, true)));
        for path in ["/livez/linearizable_read", "/livezz", "/", "/v3/kv/range"] {
            assert!(Check::of(path, "").is_none(), "{path}");
        }
        let Some(Check::Health { serializable, exclude }) = Check::of("/health", "serializable=true&exclude=NOSPACE")
        else {
            panic!("not a health check")
        };
        assert!(serializable && exclude.contains("NOSPACE"));
    }
}

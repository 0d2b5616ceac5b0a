//! Observes the conditions of a member that its node cannot, because they need I/O.

use std::sync::{Mutex, PoisonError};

use cetera_config::Url;
use cetera_node::auto::{Report, Topic, Warning};
use cetera_node::conditions::{Condition, Finding};
use cetera_tls::Expiry;

use crate::node_thread::NodeHandle;

static OF_POD: Mutex<Vec<Condition>> = Mutex::new(Vec::new());

/// Sets the conditions that this process has with its Kubernetes release.
pub(crate) fn set_of_pod(conditions: Vec<Condition>) {
    *OF_POD.lock().unwrap_or_else(PoisonError::into_inner) = conditions;
}

/// Adds the observed conditions and forecasts to a report. None of them affects a probe or a request.
pub(crate) fn observe(node: &NodeHandle, report: &mut Report) {
    crate::metrics::describe_backup(report);
    for condition in OF_POD.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        report.add(Finding::own(*condition));
    }
    node.forecast().add_to(report);
    let published = node.published();
    let mut urls = published.members.iter().flat_map(|member| &member.peer_urls);
    let has_peer_tls = urls.any(|url| Url::parse(url).is_ok_and(|url| url.is_secure()));
    let certificates = certificate_warnings().into_iter();
    report.warnings.extend(certificates.filter(|it| has_peer_tls || it.topic() != Topic::PeerCertificate));
    report.findings.extend(report.warnings.iter().filter_map(Warning::condition).map(Finding::own));
}

/// Returns a warning for each flag whose file has a certificate that expires soon.
fn certificate_warnings() -> Vec<Warning> {
    let mut expiries = cetera_net::tls::expiries();
    expiries.retain(|expiry| expiry.is_soon);
    expiries.sort_by_key(|expiry| (expiry.flag.clone(), expiry.not_after));
    expiries.dedup_by_key(|expiry| expiry.flag.clone());
    let warn = |expiry: Expiry| {
        let topic = if expiry.flag.starts_with("--peer-") { Topic::PeerCertificate } else { Topic::ClientCertificate };
        Warning {
            topic: topic.into(),
            seconds_left: Some(expiry.seconds_left()),
            flag: expiry.flag,
            ..Warning::default()
        }
    };
    expiries.into_iter().map(warn).collect()
}

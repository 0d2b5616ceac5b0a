//! Observes the conditions of a member that its node cannot, because they need I/O.

mod files;
mod inputs;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use cetera_config::Url;
use cetera_node::auto::{Report, Topic, Warning};
use cetera_node::conditions::{Condition, Finding};
use cetera_tls::Expiry;

pub(crate) use self::files::Files;
pub(crate) use self::inputs::{check_outputs, has_client_tls};
use crate::node_thread::NodeHandle;
use crate::observed::Observed;

/// How long a limit is reported after its last rejection.
const REJECTION_WINDOW: Duration = Duration::from_secs(30);

/// Dates the rejections since the last call, and forgets old ones. The memory monitor calls this every few seconds.
pub(crate) fn sample_rejections(node: &NodeHandle) {
    let (mut observed, now) = (node.observed(), node.now());
    let kinds = node.budget().rejected.take().chain(node.usage().rejected.take());
    observed.rejecting.extend(kinds.map(|kind| (kind, now)));
    observed.rejecting.retain(|_, at| now < *at + REJECTION_WINDOW);
}

static OF_POD: Mutex<Vec<Condition>> = Mutex::new(Vec::new());

/// Whether Kubernetes has asked this process to stop.
pub(crate) static IS_TERMINATING: AtomicBool = AtomicBool::new(false);

/// Sets the conditions that this process has with its Kubernetes release.
pub(crate) fn set_of_pod(conditions: Vec<Condition>) {
    *OF_POD.lock().unwrap_or_else(PoisonError::into_inner) = conditions;
}

/// Adds the observed conditions and forecasts to a report. None of them affects a probe or a request.
///
/// The peer and frontend threads call this, so it reads only cached results.
pub(crate) fn observe(node: &NodeHandle, report: &mut Report) {
    crate::metrics::describe_backup(report, node.published().history.history);
    report.is_terminating = IS_TERMINATING.load(Ordering::Relaxed);
    for condition in OF_POD.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        report.add(Finding::own(*condition));
    }
    if node.outlives_removal() && !report.is_stopped {
        let text = "It has been removed, and the cluster that removed it may be accepting writes.";
        report.add(Finding::new(Condition::Removed, text.to_owned()));
    }
    sample_rejections(node);
    let Observed { unusable, expiring, rejecting } = node.observed().clone();
    if !unusable.is_empty() {
        let (files, remedy) = (unusable.join(", or "), Condition::FileUnusable.row().remedy);
        let text =
            format!("It cannot use {files}, so it would not survive a restart. {remedy} Its log names the cause.");
        report.add(Finding::new(Condition::FileUnusable, text));
    }
    for kind in rejecting.into_keys() {
        report.add(Finding::new(Condition::LimitRejecting, kind.describe()));
    }
    if node.tracing().get().is_some_and(|tracing| tracing.queue.has_problem(Instant::now())) {
        report.add(Finding::own(Condition::TracingFailing));
    }
    node.forecast().add_to(report);
    let published = node.published();
    let mut urls = published.members.iter().flat_map(|member| &member.peer_urls);
    let has_peer_tls = urls.any(|url| Url::parse(url).is_ok_and(|url| url.is_secure()));
    let certificates = certificate_warnings(expiring).into_iter();
    report.warnings.extend(certificates.filter(|it| has_peer_tls || it.topic() != Topic::PeerCertificate));
    let warnings =
        report.warnings.iter().filter(|it| !(report.compacts_when_full && it.is_history && it.topic() == Topic::Quota));
    report.findings.extend(warnings.filter_map(Warning::condition).map(Finding::own));
}

/// Returns a warning for each flag whose file has a certificate that expires soon.
fn certificate_warnings(mut expiries: Vec<Expiry>) -> Vec<Warning> {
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

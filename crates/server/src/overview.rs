//! Holds a process's view of its cluster for the status page and the readiness check, from before it has a node.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cetera_config::{Config, urls};
use cetera_net::clock;
use cetera_node::Published;
use cetera_node::auto::{Listed, MemberStatus, Report, Silence, Status, Survey, is_safe_to_be_ready};
use cetera_node::conditions::{Condition, Conditions, Finding};
use cetera_node::event::{Event, Reply};
use serde_json::json;

use crate::node_thread::NodeHandle;

pub(crate) const STATUS_PATH: &str = "/cetera/status";
/// Any client can request the status, so requests share one survey for this long.
const STATUS_AGE_MAX: Duration = Duration::from_millis(500);
/// The time for all surveys of one status. By default, `cetera status` waits five seconds.
const STATUS_TIMEOUT: Duration = Duration::from_millis(4500);
/// The time that a survey allows for DNS lookups.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// The same in every fourth survey of a series, so that a slow name server only delays it.
const SLOW_LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
/// The timeout for one report.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The same in every fourth survey, and for an applicant's report. A request over TLS takes several round trips.
pub(crate) const SLOW_REPORT_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Default)]
pub(crate) struct Overview {
    /// The peer URLs in `--initial-cluster`. Without `auto`, that list may be outdated and is ignored.
    pub(crate) listed: BTreeSet<String>,
    pub(crate) is_auto: bool,
    pub(crate) verifies_clients: bool,
    source: Mutex<Source>,
    /// The peer URLs at which the applicant has found data. The list may omit them, as it does read replicas.
    learned: Mutex<Vec<String>>,
    /// Set once, when the cluster can afford to lose another member.
    is_settled: AtomicBool,
    /// Set while this member could not elect the next leader with a voter that the leader reaches.
    pub(crate) is_cut_off: AtomicBool,
    status: Arc<tokio::sync::Mutex<Option<(Instant, Bodies)>>>,
}

/// The status without and with the name of a growing prefix.
type Bodies = [String; 2];

#[derive(Clone, Default)]
pub(crate) enum Source {
    /// The process is opening its data directory.
    #[default]
    Opening,
    Applicant(Box<Report>),
    Node(NodeHandle),
}

impl Overview {
    pub(crate) fn new(config: &Config) -> Overview {
        let map = urls::read_map(&config.initial_cluster).ok().filter(|_| config.is_auto());
        let listed = map.into_iter().flatten().flat_map(|(_, urls)| urls).collect();
        Overview {
            listed,
            is_auto: config.is_auto(),
            verifies_clients: config.verifies_clients(),
            ..Overview::default()
        }
    }

    pub(crate) fn set(&self, source: Source) {
        *self.source.lock().unwrap_or_else(PoisonError::into_inner) = source;
    }

    pub(crate) fn set_learned(&self, urls: Vec<String>) {
        *self.learned.lock().unwrap_or_else(PoisonError::into_inner) = urls;
    }

    pub(crate) fn source(&self) -> Source {
        self.source.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns this process's report. Blocks.
    pub(crate) fn report(&self) -> Option<Report> {
        match self.source() {
            Source::Opening => None,
            Source::Applicant(report) => Some(*report),
            Source::Node(node) => report_in(&node, node.request(Event::Report, REPORT_TIMEOUT)),
        }
    }

    /// Returns the URLs of the other listed processes and members.
    pub(crate) fn other_urls(&self, own: &Report) -> BTreeSet<String> {
        // A sole member's data may predate the rest of its cluster, which it then knows only as callers.
        let strangers = match self.source() {
            Source::Node(node) if own.is_stopped => node.stranger_urls(),
            Source::Applicant(_) => self.learned.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            _ => Vec::new(),
        };
        let urls = own.members.iter().flat_map(|member| &member.peer_urls).chain(&self.listed).chain(&strangers);
        urls.filter(|url| !own.peer_urls.contains(url)).cloned().collect()
    }

    /// Returns the conditions that can affect a probe.
    pub(crate) fn conditions(&self, published: &Published) -> Conditions {
        let connections =
            [(!self.is_settled(), Condition::Unsettled), (self.is_cut_off.load(Ordering::Relaxed), Condition::CutOff)];
        let connections = connections.into_iter().filter(|(holds, _)| *holds && !published.is_learner);
        Conditions::of(published, clock::now_ms()).with(connections.map(|(_, condition)| condition))
    }

    /// Returns whether the readiness check may pass, using only this member's connections.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled.load(Ordering::Relaxed) || self.settle(Err(Silence::Unreachable), 0)
    }

    /// Applies [`is_safe_to_be_ready`]. A member that has passed never becomes unready because another is down.
    pub(crate) fn settle(&self, leader: Result<&Report, Silence>, waited_ms: u64) -> bool {
        let Source::Node(node) = self.source() else { return true };
        let published = node.published();
        let others: Vec<_> =
            published.members.iter().filter(|it| it.id != published.member_id).map(Listed::of).collect();
        let is_connected = |member| node.connected_since_ms(member).is_some();
        let is_safe = is_safe_to_be_ready(&others, is_connected, leader, self.is_auto, waited_ms);
        if is_safe && has_leader(&published) && published.is_voter() {
            self.is_settled.store(true, Ordering::Relaxed);
            return true;
        }
        false
    }

    /// Returns the body of [`STATUS_PATH`]. `has_names` allows it to name a prefix.
    pub(crate) async fn status(self: Arc<Self>, has_names: bool) -> String {
        let mut cached = Arc::clone(&self.status).lock_owned().await;
        if let Some((_, bodies)) = cached.as_ref().filter(|(at, _)| at.elapsed() < STATUS_AGE_MAX) {
            return bodies[usize::from(has_names)].clone();
        }
        let (sender, receiver) = tokio::sync::oneshot::channel();
        // The thread keeps the lock, so clients that disconnect cannot start surveys in parallel.
        drop(std::thread::Builder::new().name("status".into()).spawn(move || {
            let status = self.current_status();
            let mut named = status.clone();
            if let (Some((status, _)), Source::Node(node)) = (&mut named, self.source())
                && std::mem::take(&mut status.is_filling)
            {
                let growth = node.forecast().growth(&node.published(), true);
                status.findings.extend(growth.map(|text| Finding::new(Condition::Growth, text)));
            }
            let bodies = [status, named].map(status_json);
            let _ = sender.send(bodies[usize::from(has_names)].clone());
            *cached = Some((Instant::now(), bodies));
        }));
        receiver.await.unwrap_or_else(|_| status_json(None))
    }

    fn current_status(&self) -> Option<(Status, Report)> {
        let own = self.report()?;
        // A request on a new TLS connection takes three round trips.
        let farthest_ms = own.members.iter().filter_map(|member| member.round_trip_ms).max().unwrap_or(0);
        let timeout = REPORT_TIMEOUT + (3 * Duration::from_millis(farthest_ms.into())).min(REPORT_TIMEOUT);
        let (started, mut survey) = (Instant::now(), Survey::default());
        let (mut urls, mut asked) = (self.other_urls(&own), BTreeSet::new());
        while !urls.is_empty()
            && let Some(left) = STATUS_TIMEOUT.checked_sub(started.elapsed())
        {
            asked.extend(urls.iter().cloned());
            survey.append(cetera_peer::auto::survey(urls, timeout, left.min(timeout + LOOKUP_TIMEOUT)).0);
            urls = &Status::member_urls(&own, &survey) - &asked;
        }
        let own = self.report()?;
        Some((Status::of(&own, &survey), own))
    }
}

/// Takes the survey with this number in a series, counting from 1. Blocks.
pub(crate) fn survey(urls: BTreeSet<String>, round: u64) -> (Survey, Vec<String>) {
    let (timeout, lookups) = match round.is_multiple_of(4) {
        true => (SLOW_REPORT_TIMEOUT, SLOW_LOOKUP_TIMEOUT),
        false => (REPORT_TIMEOUT, LOOKUP_TIMEOUT),
    };
    cetera_peer::auto::survey(urls, timeout, timeout + lookups)
}

pub(crate) fn has_leader(published: &Published) -> bool {
    Conditions::of(published, clock::now_ms()).is_current()
}

/// Takes the node's report, and adds the facts that only the shell knows.
pub(crate) fn report_in(node: &NodeHandle, reply: Option<Reply>) -> Option<Report> {
    let Some(Reply::Report(mut report)) = reply else { return None };
    for member in &mut report.members {
        member.is_disconnected = member.id != report.member_id && node.connected_since_ms(member.id).is_none();
    }
    report.is_forcing = node.is_forcing().load(Ordering::Relaxed);
    crate::conditions::observe(node, &mut report);
    Some(*report)
}

fn status_json(status: Option<(Status, Report)>) -> String {
    let summary = "The status is unknown, because this member is opening its data or is busy.".to_owned();
    let (status, own) = status.unwrap_or((Status { summary, ..Status::default() }, Report::default()));
    // Members do not always agree on the origin, and have no ID until they first reach a leader.
    let cluster = (own.history_id != 0).then(|| format!("{:x}-{:x}-{:x}", own.cluster_id, own.history_id, own.branch));
    let round_trips: Vec<_> = status.round_trips.iter().map(|it| json!({"between": it.between, "ms": it.ms})).collect();
    let finding = |it: &Finding| json!({"code": it.code, "severity": it.severity().name(), "text": it.text});
    let mut value = json!({
        "healthy": status.is_healthy,
        "quorum": status.has_quorum,
        "failures_tolerated": status.failures_tolerated,
        "summary": status.summary,
        "details": status.findings.iter().map(|it| &it.text).collect::<Vec<_>>(),
        "findings": status.findings.iter().map(finding).collect::<Vec<_>>(),
        "members": status.members.iter().map(member_json).collect::<Vec<_>>(),
        "round_trips": round_trips,
        "cluster": cluster,
    });
    if status.is_filling {
        value["prefix_withheld"] = true.into();
    }
    value.to_string()
}

fn member_json(member: &MemberStatus) -> serde_json::Value {
    let report = member.report.as_ref();
    json!({
        "name": member.name,
        "id": format!("{:x}", member.id),
        "role": member.role,
        "state": member.state,
        "revision": report.map(|it| it.revision),
        "db_bytes": report.and_then(|it| it.db_bytes),
        "quota_bytes": report.and_then(|it| it.quota_bytes),
        "free_bytes": report.and_then(|it| it.free_bytes),
        "has_backup": report.and_then(|it| it.has_backup),
        "archived_revision": report.and_then(|it| it.archived_revision),
    })
}

//! Makes a member that the Helm chart runs follow its StatefulSet, so that a release needs no hooks and no operator.
//!
//! The chart and the members share these objects, which are named after `CETERA_STATEFULSET`:
//!
//! | Object | The members read | They write |
//! | --- | --- | --- |
//! | The StatefulSet | Its size and its rollout | Its partition, to hold a rollout |
//! | The StatefulSet `NAME-replica` | Its size | |
//! | The ConfigMap `NAME-members` | Each other's CAs | Those CAs, and that the cluster has existed |
//! | The Secret `NAME-peer-tls` | The peer certificate | That certificate, if the Secret is empty |
//!
//! Only the first start of a cluster waits for the API server.

mod api;
mod control;
mod plan;
mod trust;

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_log as log;
use cetera_node::auto::Report;
use cetera_node::event::Event;
use cetera_storage::datadir;
use cetera_storage::vfs::RealVfs;

use self::api::{Api, Kind, RETRY};
use self::control::Control;
use self::plan::Names;
use self::trust::Trust;
use crate::conditions;
use crate::overview::{self, REPORT_TIMEOUT};
use crate::proposer::Proposer;

/// The timeout for API requests that would delay the start of a member that does not need them.
const RESTART_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for a stopping member's API requests, which leaves most of the default grace period.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);
const STOP_POLL: Duration = Duration::from_millis(250);
/// A stopping member has nothing left to protect once it has had no leader for this many election timeouts.
const LEADERLESS_ELECTIONS: u32 = 3;

/// This process's place in a release.
pub(crate) struct Pod {
    names: Names,
    /// The ordinal of a voting member's pod. A read replica has none.
    ordinal: Option<usize>,
    election: Duration,
    member: Mutex<Option<Proposer>>,
}

impl Pod {
    /// Returns `None` unless the chart has started this process.
    pub(crate) fn from_env(config: &Config) -> Result<Option<Arc<Pod>>, String> {
        let Some(set) = variable("CETERA_STATEFULSET") else { return Ok(None) };
        let url = config.advertise_peer.first().filter(|_| config.is_auto());
        let names = url.and_then(|url| Names::new(set, &config.name, url));
        let names = names.ok_or("CETERA_STATEFULSET needs the peer URL and the flags that the Helm chart sets")?;
        let (ordinal, election) = (names.voter(&config.name), Duration::from_millis(config.election_ms));
        Ok(Some(Arc::new(Pod { names, ordinal, election, member: Mutex::default() })))
    }

    /// Completes `config` with the current members and the peer certificates, and starts following the StatefulSet.
    pub(crate) fn start(self: &Arc<Self>, config: &mut Config) -> Result<(), String> {
        let is_empty = datadir::find_data(&RealVfs, &config.data_dir).is_ok_and(|found| found.is_none())
            && !cetera_interop::directory::is_etcd(&RealVfs, &config.data_dir);
        let is_new = is_empty && config.flags.bool("initial-cluster-bootstrap");
        let recorded = variable(control::VOTERS).and_then(|count| count.parse().ok());
        let mut api = Api::new(if is_new && recorded.is_none() { api::TIMEOUT } else { RESTART_TIMEOUT })?;
        if is_new {
            check_former_names(&mut api)?;
        }
        let rendered = config.initial_cluster.split(',').count();
        let size = api.stateful_set(&self.names.set).map_or(recorded.unwrap_or(rendered), |set| set.size);
        let size = size.max(self.ordinal.unwrap_or(0) + 1);
        config.initial_cluster = self.names.initial_cluster(size, &config.name);
        let trust = Trust::start(&mut api, &self.names, config, is_new)?;
        api.timeout = api::TIMEOUT;
        let control = Control::new(Arc::clone(self), api, config.clone(), trust, is_empty.then_some(size));
        let thread = thread::Builder::new().name("kubernetes".into()).spawn(move || control.run());
        thread.map(drop).map_err(|error| error.to_string())
    }

    /// Takes the member that this process has started.
    pub(crate) fn attach(&self, member: Proposer) {
        *self.lock() = Some(member);
    }

    /// Waits while the cluster needs this member. The kubelet ends the wait after the termination grace period.
    pub(crate) fn await_safe_stop(&self) {
        conditions::IS_TERMINATING.store(true, Ordering::Relaxed);
        let (Some(ordinal), Ok(mut api)) = (self.ordinal, Api::new(STOP_TIMEOUT)) else { return };
        let (mut needed_at, mut leaderless_at) = (None, None::<Instant>);
        while self.member().is_some() {
            let set = api.stateful_set(&self.names.set);
            let size = match &set {
                Ok(set) => Some(set.size),
                // The release is being uninstalled.
                Err(error) => error.is_missing().then_some(0),
            };
            let Some(own) = self.member().as_ref().and_then(report) else { return };
            leaderless_at = (own.leader == 0).then(|| leaderless_at.unwrap_or_else(Instant::now));
            if size == Some(0) || leaderless_at.is_some_and(|at| at.elapsed() > LEADERLESS_ELECTIONS * self.election) {
                return;
            }
            if let Some(reason) = plan::reason_to_stay(&self.names, &own, size) {
                // Uninstalling revokes the account, but so can an upgrade. Only the former terminates every pod.
                if set.is_err_and(|error| error.is_denied()) && are_others_terminating(&own) {
                    return;
                }
                if needed_at.replace(Instant::now()).is_none() {
                    log::info!("delaying the shutdown", "reason" = reason);
                }
            // Members that wait for the same event stop one after another.
            } else if needed_at.is_none_or(|at| at.elapsed() > 2 * STOP_POLL * ordinal as u32) {
                return;
            }
            thread::sleep(STOP_POLL);
        }
    }

    fn member(&self) -> Option<Proposer> {
        let mut member = self.lock();
        member.take_if(|member| member.node.has_ended());
        member.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Proposer>> {
        self.member.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn report(member: &Proposer) -> Option<Report> {
    overview::report_in(&member.node, member.node.request(Event::Report, REPORT_TIMEOUT))
}

/// Returns whether the pod of every other connected voter is terminating.
fn are_others_terminating(own: &Report) -> bool {
    let mut others = own.members.iter().filter(|it| it.id != own.member_id && !it.is_learner && !it.is_disconnected);
    let (survey, _) = overview::survey(others.clone().flat_map(|member| member.peer_urls.clone()).collect(), 1);
    others.all(|member| survey.of(&member.peer_urls).is_ok_and(|report| report.is_terminating))
}

/// Fails if this release has a volume under a name that it may have had before, and that no other alias uses.
fn check_former_names(api: &mut Api) -> Result<(), String> {
    let (release, chart) = (variable("CETERA_RELEASE").unwrap_or_default(), variable("CETERA_CHART"));
    for name in variable("CETERA_FORMER_NAMES").unwrap_or_default().split_terminator(',') {
        let claim = loop {
            match api.get(Kind::Claim, &format!("data-{name}-0")) {
                Err(error) if !error.is_missing() => {
                    log::warning!("waiting to check for this release's earlier volumes", "error" = log::Shown(error));
                    api.timeout = api::TIMEOUT;
                    thread::sleep(RETRY);
                }
                claim => break claim,
            }
        };
        if claim.is_ok_and(|claim| claim["metadata"]["labels"]["app.kubernetes.io/instance"] == *release)
            && !api.stateful_set(name).is_ok_and(|set| set.chart.is_some() && set.chart != chart)
        {
            return Err(format!(
                "this member is empty, but its release has the volume data-{name}-0, so it will not start an empty \
                 cluster\nHint: to serve that data, set fullnameOverride={name}; to start over, delete those volumes"
            ));
        }
    }
    Ok(())
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

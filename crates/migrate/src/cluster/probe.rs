//! Asks one endpoint which member it is, what it runs and how it is doing.

use std::time::Duration;

use cetera_etcd::raw::Status;
use cetera_etcd::{Client, Code};
use cetera_node::conditions::Condition;
use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::{MigrationStatusRequest, MigrationStatusResponse};
use cetera_proto::etcdserverpb::{StatusRequest, StatusResponse};
use cetera_proto::services::MethodId;
use futures_util::future::join;
use serde_json::Value;

use crate::session::{Session, call, is_denied};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Implementation {
    Etcd,
    Cetera,
}

/// A follower rejects a new token until it has applied the login, which normally takes less than a heartbeat.
const TOKEN_RETRIES: usize = 20;
const TOKEN_RETRY_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Probe {
    pub(super) endpoint: String,
    /// A client with the session's token, if the endpoint responded.
    pub(super) client: Option<Client>,
    pub(super) status: Result<StatusResponse, Status>,
    pub(super) report: Option<MigrationStatusResponse>,
    /// Why the implementation is unknown although the endpoint responded.
    pub(super) report_error: Option<String>,
    /// The errors that a Cetera member's metrics show, if it did not return its status.
    pub(super) errors: Vec<String>,
    pub(super) cluster_id: Option<u64>,
    pub(super) member_id: Option<u64>,
    pub(super) implementation: Option<Implementation>,
    /// The release of an etcd member.
    pub(super) version: Option<String>,
}

impl Probe {
    pub(super) async fn run(
        session: &Session,
        endpoint: String,
        anonymous: Result<Client, Status>,
        token: Option<&str>,
    ) -> Probe {
        let client = anonymous.clone().map(|client| client.with_token_raw(token));
        let (status, open_report) = match (&client, &anonymous) {
            (Ok(client), Ok(anonymous)) => join(status(client), report(anonymous)).await,
            (Err(error), _) | (_, Err(error)) => (Err(error.clone()), Err(error.clone())),
        };
        let client = client.ok().filter(|_| status.as_ref().err().is_none_or(is_denied));
        let mut probe = Probe {
            endpoint,
            version: status.as_ref().ok().map(|status| status.version.clone()),
            client: client.clone(),
            status,
            report: None,
            report_error: None,
            errors: Vec::new(),
            cluster_id: None,
            member_id: None,
            implementation: None,
        };
        // A member that has stopped applying entries cannot check a new token, but its metrics need none.
        if probe.status.is_err() && open_report.as_ref().err().is_none_or(is_denied) {
            probe.errors = errors_in(&session.page(&probe.endpoint, "/metrics").await.unwrap_or_default());
        }
        let report = match (open_report, client) {
            (Err(_), None) if probe.errors.is_empty() => return probe,
            (Err(error), Some(client)) if is_denied(&error) => report(&client).await,
            (outcome, _) => outcome,
        };
        probe.implementation = match &report {
            // Cetera 0.1.0a and 0.1.0b lack the service too, and must not be reported as etcd.
            Err(error) if error.code == Code::Unimplemented || error.reason() == Cause::NotSupportedForLearner => {
                let is_cetera = probe.json(session, "/cetera/state").await["state_hash"].is_string();
                Some(if is_cetera { Implementation::Cetera } else { Implementation::Etcd })
            }
            Err(error) if !is_denied(error) => {
                probe.report_error = Some(error.message.clone());
                None
            }
            // Only a Cetera member that is not migrating requires a login.
            _ => Some(Implementation::Cetera),
        };
        probe.report = report.ok();
        let header = probe.status.as_ref().ok().and_then(|status| status.header.as_ref());
        if let Some(header) = header.or_else(|| probe.report.as_ref()?.header.as_ref()) {
            (probe.cluster_id, probe.member_id) = (Some(header.cluster_id), Some(header.member_id));
        } else {
            // These pages need no login.
            let vars = probe.json(session, "/debug/vars").await;
            probe.member_id = vars["raft.status"]["id"].as_str().and_then(|id| u64::from_str_radix(id, 16).ok());
            probe.version = probe.json(session, "/version").await["etcdserver"].as_str().map(str::to_owned);
        }
        // Cetera gives the etcd release that it is compatible with. Its own version is in its report.
        probe.version.take_if(|_| probe.implementation == Some(Implementation::Cetera));
        probe
    }

    /// Returns null if the page is unavailable.
    async fn json(&self, session: &Session, path: &str) -> Value {
        serde_json::from_slice(&session.page(&self.endpoint, path).await.unwrap_or_default()).unwrap_or_default()
    }
}

/// Returns the errors of the conditions that are active in a page of metrics.
fn errors_in(metrics: &[u8]) -> Vec<String> {
    let metrics = String::from_utf8_lossy(metrics);
    let active = metrics.lines().filter_map(|line| line.strip_prefix("cetera_condition{code=\"")?.strip_suffix(" 1"));
    let conditions = active.filter_map(|labels| Condition::of_code(labels.split_once('"')?.0));
    conditions.filter_map(|condition| condition.row().error).map(str::to_owned).collect()
}

pub(super) async fn status(client: &Client) -> Result<StatusResponse, Status> {
    let mut outcome = call(client, MethodId::Status, StatusRequest {}).await;
    for _ in 0..TOKEN_RETRIES {
        if !outcome.as_ref().is_err_and(|error: &Status| error.reason() == Cause::InvalidAuthToken) {
            break;
        }
        tokio::time::sleep(TOKEN_RETRY_INTERVAL).await;
        outcome = call(client, MethodId::Status, StatusRequest {}).await;
    }
    outcome
}

async fn report(client: &Client) -> Result<MigrationStatusResponse, Status> {
    call(client, MethodId::MigrationStatus, MigrationStatusRequest {}).await
}

//! Surveys a live cluster whose members may be etcd, Cetera or unreachable.
//!
//! The survey asks each member directly, through the API that both implementations serve. Cetera members also report
//! on their peers, which fills the gaps: learners do not serve HashKV, and the caller may lack permission.

mod exclusion;
mod hashes;
mod health;
mod member;
mod probe;
#[cfg(test)]
mod tests;

use std::time::Duration;

use cetera_etcd::raw::Status;
use cetera_etcd::{Client, Code};
use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::MigrationStatusResponse;
use cetera_proto::etcdserverpb::{self as pb, MemberListRequest, MemberListResponse, StatusResponse};
use cetera_proto::services::MethodId;
use futures_util::future::join_all;

pub(crate) use self::health::CREDENTIALS;
use self::member::Exclusion;
pub(crate) use self::member::{Hash, Member, Role};
pub(crate) use self::probe::Implementation;
use self::probe::{Probe, status};
use crate::session::{Session, call, is_denied};

/// Under load, a healthy member trails the commit index for a few milliseconds. It gets this long to catch up.
const SETTLE_ATTEMPTS: usize = 10;
const SETTLE_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(crate) struct Cluster {
    /// Sorted by name. Without a member list, these are the given endpoints.
    pub(crate) members: Vec<Member>,
    /// Why the member list could not be read.
    pub(crate) unlisted: Option<Status>,
    pub(crate) login_error: Option<Status>,
    /// The given endpoints that are not in use: each with the reason, and whether it belongs to another cluster.
    strays: Vec<(String, String, bool)>,
    /// The given endpoints that were recognized as gRPC proxies. They are not in use.
    proxies: Vec<String>,
    /// The reports of the Cetera members.
    pub(crate) reports: Vec<MigrationStatusResponse>,
    /// The revision at which the hashes were compared.
    pub(crate) hash_revision: Option<i64>,
}

impl Cluster {
    /// Discovers the members and their state, except for their hashes.
    pub(crate) async fn survey(session: &Session) -> Cluster {
        let mut cluster = Cluster::default();
        let greet = async |endpoint: &String| {
            let client = session.client(endpoint)?;
            match status(&client).await {
                Err(error) if !is_denied(&error) => Err(error),
                _ => Ok(client),
            }
        };
        let given = join_all(session.endpoints.iter().map(greet)).await;
        let clients: Vec<_> = given.iter().flatten().collect();
        let token = log_in(session, &clients).await.unwrap_or_else(|error| {
            cluster.login_error = Some(error);
            None
        });
        let list = match given.first() {
            Some(Err(error)) if clients.is_empty() => Err(error.clone()),
            _ => list_members(&session.endpoints, &given, token.as_deref(), &mut cluster.proxies).await,
        };

        // Advertised URLs come first, because a given endpoint may be a load balancer.
        let mut targets: Vec<_> = session.endpoints.iter().cloned().zip(given).collect();
        targets.retain(|(endpoint, _)| !cluster.proxies.contains(endpoint));
        for url in list.iter().flat_map(|list| &list.members).flat_map(|member| &member.client_urls) {
            let target = match targets.iter().position(|(endpoint, _)| address(endpoint) == address(url)) {
                Some(at) if targets[at].1.is_ok() || targets[at].0 == *url => targets.remove(at),
                _ => (url.clone(), session.client(url)),
            };
            targets.insert(0, target);
        }
        let probes = targets.into_iter().map(|(url, client)| Probe::run(session, url, client, token.as_deref()));
        cluster.assemble(session, list, join_all(probes).await);
        let refused_login = cluster.login_error.as_ref().filter(|error| is_denied(error));
        cetera_ctl::connect::hint::blame(refused_login.or(cluster.unlisted.as_ref()));
        cluster.find_exclusions();
        cluster.measure_lag().await;
        cluster
    }

    fn assemble(&mut self, session: &Session, list: Result<MemberListResponse, Status>, probes: Vec<Probe>) {
        let listed_id = list.as_ref().ok().and_then(|list| list.header.as_ref()).map(|header| header.cluster_id);
        let cluster_id = listed_id.or_else(|| probes.iter().find_map(|probe| probe.cluster_id));
        let is_foreign = |probe: &Probe| probe.cluster_id.is_some() && probe.cluster_id != cluster_id;
        let own = || probes.iter().filter(|probe| !is_foreign(probe));
        self.reports = own().filter_map(|probe| probe.report.clone()).collect();
        let listed = match (list, self.reports.iter().find(|report| !report.members.is_empty())) {
            (Ok(list), _) => list.members,
            (Err(_), Some(report)) => (report.members.iter())
                .map(|m| pb::Member { id: m.id, name: m.name.clone(), is_learner: m.is_learner, ..Default::default() })
                .collect(),
            (Err(error), None) => {
                self.unlisted = Some(error);
                let as_member = |probe: &Probe| pb::Member {
                    id: probe.member_id.unwrap_or_default(),
                    name: probe.endpoint.clone(),
                    client_urls: vec![probe.endpoint.clone()],
                    ..Default::default()
                };
                own().map(as_member).collect()
            }
        };
        for entry in listed {
            let probe = own().find(|probe| probe.member_id == Some(entry.id));
            let attempt = probes.iter().find(|probe| entry.client_urls.contains(&probe.endpoint));
            self.members.push(Member::new(&entry, probe, attempt, &self.reports));
        }
        self.members.sort_by(|a, b| a.name.cmp(&b.name));
        for probe in probes.iter().filter(|probe| session.endpoints.contains(&probe.endpoint)) {
            let is_reported =
                |member: &Member| member.endpoint.as_deref().map(address) == Some(address(&probe.endpoint));
            let reason = match (&probe.status, probe.member_id) {
                _ if is_foreign(probe) => "it belongs to another cluster",
                (Err(error), None) if !self.members.iter().any(is_reported) => &error.message,
                _ => continue,
            };
            self.strays.push((probe.endpoint.clone(), reason.to_owned(), is_foreign(probe)));
        }
    }

    /// Measures how far each member is from the highest commit index that the survey saw.
    async fn measure_lag(&mut self) {
        // The commit index of a member without its directory is stale.
        let included = self.members.iter().filter(|member| member.exclusion.is_none() && !member.has_lost_directory());
        let Some(committed) =
            included.filter_map(|member| member.status.as_ref()).map(|status| status.raft_index).max()
        else {
            return;
        };
        let lag = |status: &StatusResponse| committed.saturating_sub(status.raft_applied_index);
        let settle = async |member: &mut Member| {
            for _ in 0..SETTLE_ATTEMPTS {
                if member.status.as_ref().is_none_or(|status| lag(status) == 0) {
                    break;
                }
                tokio::time::sleep(SETTLE_INTERVAL).await;
                member.refresh().await;
            }
            member.lag_entries = member.status.as_ref().map(lag);
        };
        join_all(self.members.iter_mut().filter(|member| member.exclusion.is_none()).map(settle)).await;
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &StatusResponse> {
        self.members.iter().filter_map(|member| member.status.as_ref())
    }

    pub(crate) fn running(&self, implementation: Implementation) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(move |member| member.implementation == Some(implementation))
    }

    /// Returns whether no endpoint responded.
    pub(crate) fn is_silent(&self) -> bool {
        self.unlisted.is_some() && self.proxies.is_empty() && !self.members.iter().any(|member| member.is_reachable)
    }

    pub(crate) fn is_split(&self) -> bool {
        self.members.iter().any(|member| member.exclusion == Some(Exclusion::History))
    }

    /// Returns the phase that the Cetera members report. A member from another history does not count.
    pub(crate) fn phase(&self) -> Phase {
        let is_outside = |member: &Member| member.exclusion == Some(Exclusion::History);
        let counts = |report: &&MigrationStatusResponse| {
            let id = report.header.as_ref().map(|header| header.member_id);
            !self.members.iter().any(|member| Some(member.id) == id && is_outside(member))
        };
        if self.reports.iter().filter(counts).any(|report| report.migrating) {
            Phase::Migrating
        } else if self.running(Implementation::Cetera).any(|member| !is_outside(member)) {
            Phase::Finalized
        } else if self.unlisted.is_none() && !self.members.is_empty() && self.members.iter().all(Member::is_etcd) {
            Phase::NotStarted
        } else {
            Phase::Unknown
        }
    }
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Phase {
    Unknown,
    NotStarted,
    Migrating,
    /// Also a cluster that never ran etcd.
    Finalized,
}

impl Phase {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Phase::Unknown => "unknown",
            Phase::NotStarted => "not_started",
            Phase::Migrating => "migrating",
            Phase::Finalized => "finalized",
        }
    }
}

/// Returns the host and port, which are equal for all spellings of an endpoint.
fn address(endpoint: &str) -> (String, u16) {
    let url = cetera_etcd::raw::ParsedEndpoint::parse(endpoint).map(|endpoint| endpoint.url(false));
    url.map_or_else(|_| (endpoint.to_owned(), 0), |url| (url.host, url.port))
}

/// Returns the token for all members, from the first one that can issue it.
async fn log_in(session: &Session, clients: &[&Client]) -> Result<Option<String>, Status> {
    let Some((name, password)) = session.config.user.clone() else { return Ok(session.config.token.clone()) };
    let (request, mut outcome) = (pb::AuthenticateRequest { name, password }, Ok(None));
    for client in clients {
        match call::<pb::AuthenticateResponse>(client, MethodId::Authenticate, request.clone()).await {
            Ok(response) => return Ok(Some(response.token)),
            Err(error) if error.reason() == Cause::AuthNotEnabled => return Ok(None),
            Err(error) if is_denied(&error) => return Err(error),
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Prefers a linearizable list, and falls back to a member's own copy if the cluster has no quorum. Adds the endpoints
/// that respond as a proxy to `proxies`.
async fn list_members(
    endpoints: &[String],
    clients: &[Result<Client, Status>],
    token: Option<&str>,
    proxies: &mut Vec<String>,
) -> Result<MemberListResponse, Status> {
    let mut failure = Status::new(Code::Unavailable, "no endpoint is a member");
    for linearizable in [true, false] {
        for (endpoint, client) in endpoints.iter().zip(clients) {
            let Some(client) = client.as_ref().ok().filter(|_| !proxies.contains(endpoint)) else { continue };
            let client = client.with_token_raw(token);
            let client = if linearizable { client.require_leader() } else { client };
            match call(&client, MethodId::MemberList, MemberListRequest { linearizable }).await {
                Ok(list) if is_from_proxy(&list) => proxies.push(endpoint.clone()),
                Ok(list) => return Ok(list),
                Err(error) => failure = error,
            }
        }
    }
    Err(failure)
}

/// A gRPC proxy lists proxies instead of members, and gives them no IDs.
fn is_from_proxy(list: &MemberListResponse) -> bool {
    list.members.iter().any(|member| member.id == 0)
}

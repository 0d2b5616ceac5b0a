//! Registers proxies and returns them from MemberList, so that clients that sync their endpoints stay behind a proxy.

use std::time::Duration;

use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_etcd::{Client, Instance};
use cetera_proto::etcdserverpb::{Member, MemberListRequest, MemberListResponse};
use cetera_proto::services::MethodId;
use tokio::time::sleep;

use super::caller::{Caller, Retry};

/// Backoff between registration attempts.
const PAUSE: Duration = Duration::from_secs(1);
/// The timeout of each registration request, which may go to a frozen member.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Members {
    client: Client,
    /// `--advertise-client-url`; if empty, MemberList is forwarded.
    advertised: String,
    /// `--resolver-prefix`; empty disables registration.
    prefix: String,
}

impl Members {
    pub(super) fn new(client: Client, advertised: String, prefix: String) -> Members {
        Members { client: client.with_timeout(TIMEOUT), advertised, prefix }
    }

    pub(super) fn is_advertised(&self) -> bool {
        !self.advertised.is_empty()
    }

    /// Lists the registered proxies, or this one if there are none. A token is optional, but must be valid.
    pub(super) async fn list(
        &self,
        caller: &Caller,
        request: &MemberListRequest,
    ) -> Result<MemberListResponse, Status> {
        if caller.has_token() {
            let check = |client: Client| async move {
                client.call_raw::<_, MemberListResponse>(MethodId::MemberList, RetryPolicy::No, request).await
            };
            unless_token_is_rejected(caller, caller.call(Retry::Read, check).await)?;
        }
        let found = match self.prefix.as_str() {
            "" => Vec::new(),
            prefix => {
                let read = |client: Client| async move { Ok(client.service(prefix).instances().await?) };
                let found = unless_token_is_rejected(caller, caller.call(Retry::Read, read).await)?;
                found.map(|(found, _)| found).unwrap_or_default()
            }
        };
        let member = |name: String, url: String| Member { name, client_urls: vec![url], ..Default::default() };
        let mut members: Vec<Member> = found.into_iter().map(|proxy| member(name_of(&proxy), proxy.address)).collect();
        if members.is_empty() {
            members.push(member(host_name(), self.advertised.clone()));
        }
        Ok(MemberListResponse { members, ..Default::default() })
    }

    /// Keeps this proxy registered.
    pub(super) async fn register(&self, ttl: Duration) {
        loop {
            if let Err(error) = self.stand(ttl).await {
                say!(Warn, "failed to create a session", "error" = error.to_string());
            }
            sleep(PAUSE).await;
        }
    }

    async fn stand(&self, ttl: Duration) -> Result<(), cetera_etcd::Error> {
        let lease = self.client.lease(ttl).await?;
        let metadata = serde_json::json!({ "name": host_name() }).to_string();
        let proxy = Instance::new(self.advertised.as_str()).metadata(metadata);
        let service = self.client.service(self.prefix.as_str());
        // Requests go to the members in turn, so starting over could send this one to the same frozen member again.
        let mut retries = 1..self.client.endpoints().len();
        while let Err(error) = service.add(proxy.clone()).lease(&lease).await {
            retries.next().ok_or(error)?;
        }
        say!(Info, "registered session with lease", "addr" = self.advertised, "lease-ttl" = ttl.as_secs());
        let why = lease.lost().await;
        say!(Warn, "session expired; possible network partition or server restart", "reason" = why.to_string());
        Ok(())
    }
}

/// Fails if the client must log in again. Ignores other errors, so that the proxy lists itself while members are down.
fn unless_token_is_rejected<T>(caller: &Caller, result: Result<T, Status>) -> Result<Option<T>, Status> {
    match result {
        Err(status) if caller.has_token() && status.reason().needs_login() => Err(status),
        result => Ok(result.ok()),
    }
}

/// etcd's proxies store the name as JSON nested in a JSON string.
fn name_of(proxy: &Instance) -> String {
    let metadata: Option<serde_json::Value> = proxy.metadata.as_str().and_then(|text| serde_json::from_str(text).ok());
    metadata.and_then(|metadata| Some(metadata.get("name")?.as_str()?.to_string())).unwrap_or_default()
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

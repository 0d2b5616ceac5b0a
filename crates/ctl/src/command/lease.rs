//! Implements the `lease` subcommands.

use super::KEY_VALUE;
use crate::connect::{Session, in_background, rpc, show};
use crate::printer::{Format, Output, lease_table};
use cetera_args::exit::{BAD_CONNECTION, ERROR, Exit};
use cetera_args::{Command, Flag, Invocation, print};
use cetera_etcd::{Error, Header, LeaseLost, Renewal};
use cetera_formats as go;
use cetera_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, ResponseHeader,
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use std::time::Duration;

const ONCE: Flag =
    Flag::bool("once", "Resets the keep-alive time to its original value and cobrautl.Exits immediately");

pub(super) const COMMAND: Command = Command {
    usage: "lease <subcommand>",
    short: "Lease related commands. Use `etcdctl lease --help` to see subcommands",
    long: "Lease related commands",
    group: KEY_VALUE,
    children: &[
        Command::new("grant <ttl>", "Creates leases", grant),
        Command::new("revoke <leaseID>", "Revokes leases", revoke),
        Command::new("timetolive <leaseID> [options]", "Get lease information", time_to_live)
            .flags(&[Flag::bool("keys", "Get keys attached to this lease")]),
        Command::new("list", "List all active leases", list),
        Command::new("keep-alive [options] <leaseID>", "Keeps leases alive (renew)", keep_alive).flags(&[ONCE]),
    ],
    ..Command::EMPTY
};

/// The table of leases takes one request per lease. This many at once hide the latency without flooding the server.
const DETAILS_IN_FLIGHT: usize = 32;
/// How long the first renewal may take, since the TTL is not known yet (clientv3 `defaultTTL`).
const FIRST_RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);

fn grant(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "lease grant command needs TTL argument")?;
    let (text, unit) = (invocation.arg(0), go::Unit::Seconds);
    let ttl = go::parse_int(&text, 10).or_else(|error| match crate::program::is_cetera() {
        true => unit.count(&text).ok_or_else(|| format!("expected {}", unit.syntax())),
        false => Err(error),
    });
    let ttl = ttl.map_err(|e| Exit::bad_args(format!("bad TTL ({e})")))?;
    let session = Session::open(invocation)?;
    let response = session
        .call(&LeaseGrantRequest { ttl, id: 0 })
        .map_err(|e| Exit::error(format!("failed to grant lease ({e})")))?;
    session.show(&Output::Grant(&response))
}

fn revoke(invocation: &Invocation) -> Result<(), Exit> {
    let id = lease_id(invocation, "lease revoke command needs 1 argument")?;
    let session = Session::open(invocation)?;
    let response =
        session.call(&LeaseRevokeRequest { id }).map_err(|e| Exit::error(format!("failed to revoke lease ({e})")))?;
    session.show(&Output::Changed(format!("lease {id:016x} revoked"), &response.header))
}

fn time_to_live(invocation: &Invocation) -> Result<(), Exit> {
    let id = lease_id(invocation, "lease timetolive command needs lease ID as argument")?;
    let keys = invocation.flags.bool("keys");
    let session = Session::open(invocation)?;
    let response = query(&session, &LeaseTimeToLiveRequest { id, keys })?;
    session.show(&Output::TimeToLive(&response, keys))?;
    require_lease(response.ttl >= 0)
}

fn list(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let session = Session::open(invocation)?;
    let response = query(&session, &LeaseLeasesRequest {})?;
    if !matches!(session.format, Format::Table { .. }) || !crate::program::is_cetera() {
        return session.show(&Output::Leases(&response));
    }
    let details = stream::iter(&response.leases).map(|lease| details(&session, lease.id)).buffered(DETAILS_IN_FLIGHT);
    let mut leases: Vec<_> = session.block_on(rpc::quietly(details.try_collect())).map_err(bad_connection)?;
    // A lease may have expired since it was listed.
    leases.retain(|(lease, _)| lease.granted_ttl > 0);
    print(lease_table(&leases).as_bytes())
}

/// Sends a request for which etcdctl waits indefinitely. Under that name, only an explicit timeout applies.
fn query<R: rpc::Request>(session: &Session, request: &R) -> Result<R::Response, Exit> {
    let client = match crate::program::is_cetera() {
        true => session.client.clone(),
        false => session.client.with_timeout(session.explicit_timeout),
    };
    session.call_with(&client, request).map_err(bad_connection)
}

/// Returns the TTLs of a lease, and its number of keys if the user may read them.
async fn details(session: &Session, id: i64) -> Result<(LeaseTimeToLiveResponse, Option<usize>), rpc::Error> {
    match rpc::paced(&session.client, &LeaseTimeToLiveRequest { id, keys: true }).await {
        Ok(lease) => Ok((LeaseTimeToLiveResponse { keys: Vec::new(), ..lease }, Some(lease.keys.len()))),
        Err(_) => Ok((rpc::paced(&session.client, &LeaseTimeToLiveRequest { id, keys: false }).await?, None)),
    }
}

fn keep_alive(invocation: &Invocation) -> Result<(), Exit> {
    let id = lease_id(invocation, "lease keep-alive command needs lease ID as argument")?;
    let session = Session::open(invocation)?;
    session.require_server().map_err(bad_connection)?;
    if invocation.flags.bool("once") {
        let renewal = session.block_on(session.client.renew_lease(id)).map_err(bad_connection)?;
        session.block_on(show_renewal(session.format, renewal))?;
        return require_lease(renewal.ttl.as_secs() > 0);
    }
    session.block_on(renew_until_lost(&session, id))?;
    if session.format.is_simple() {
        print(format!("lease {id:016x} expired or revoked.\n").as_bytes())?;
    }
    require_lease(false)
}

/// Prints each renewal until a server reports that the lease is gone. Fails if no server answers in time.
async fn renew_until_lost(session: &Session, id: i64) -> Result<(), Exit> {
    let unknown = |cause| Exit::new(BAD_CONNECTION, format!("{cause}; the lease may still exist"));
    let lease = match session.client.with_timeout(FIRST_RENEWAL_TIMEOUT).keep_lease(id).await {
        Ok(lease) => lease,
        Err(Error::LeaseNotFound) => return Ok(()),
        Err(Error::DeadlineExceeded) => {
            let endpoints = session.endpoints.join(", ");
            return Err(unknown(format!("no response from {endpoints} to the renewal of lease {id:016x}")));
        }
        Err(error) => return Err(bad_connection(error)),
    };
    let mut renewals = lease.renewals();
    show_renewal(session.format, lease.renewal()).await?;
    while let Some(renewal) = renewals.next().await {
        show_renewal(session.format, renewal).await?;
    }
    match lease.lost().await {
        LeaseLost::Refused(error) => Err(bad_connection(error)),
        LeaseLost::NotRenewed => Err(unknown(session.unanswered_renewals(&lease))),
        LeaseLost::Ended => Ok(()),
    }
}

async fn show_renewal(format: Format, renewal: Renewal) -> Result<(), Exit> {
    let Header { cluster_id, member_id, revision, raft_term } = renewal.header;
    let header = Some(ResponseHeader { cluster_id, member_id, revision, raft_term });
    let response = LeaseKeepAliveResponse { header, id: renewal.id.get(), ttl: renewal.ttl.as_secs() as i64 };
    in_background(move || show(format, &Output::KeepAlive(&response))).await
}

/// Fails if the lease no longer exists, so that scripts notice. The caller has already printed the details.
fn require_lease(exists: bool) -> Result<(), Exit> {
    if exists { Ok(()) } else { Err(Exit::silent(ERROR)) }
}

fn lease_id(invocation: &Invocation, usage_error: &str) -> Result<i64, Exit> {
    invocation.require_args(1, usage_error)?;
    go::parse_int(&invocation.arg(0), 16)
        .map_err(|e| Exit::bad_args(format!("bad lease ID arg ({e}), expecting ID in Hex")))
}

fn bad_connection(error: impl Into<rpc::Error>) -> Exit {
    Exit::new(BAD_CONNECTION, error.into())
}

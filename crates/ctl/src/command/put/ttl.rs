//! Implements `put --ttl`, which attaches the key to a new lease.

use crate::connect::{Session, rpc};
use crate::printer::Output;
use cetera_args::Values;
use cetera_args::exit::Exit;
use cetera_etcd::Code;
use cetera_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest, PutResponse,
};

/// Parses `--ttl`, rounding up to whole seconds.
pub(super) fn seconds(flags: &Values) -> Result<Option<i64>, Exit> {
    if !flags.changed("ttl") {
        return Ok(None);
    }
    if flags.changed("lease") || flags.bool("ignore-lease") {
        return Err(Exit::bad_args(
            "--ttl creates a new lease, so it cannot be combined with --lease or --ignore-lease",
        ));
    }
    let text = flags.text("ttl");
    match flags.amount("ttl") {
        Some(seconds @ 1..) => Ok(Some(seconds)),
        _ => Err(Exit::bad_args(format!(
            "--ttl must be a positive number of seconds or a duration such as 5m, not {text:?}"
        ))),
    }
}

pub(super) fn put(session: &Session, put: PutRequest, ttl: i64) -> Result<PutResponse, Exit> {
    // Reject an unsupported output format before anything changes.
    session.format.text(&Output::Put(&PutResponse::default()))?;
    let id = session.call(&LeaseGrantRequest { ttl, id: 0 })?.id;
    session.block_on(rpc::paced(&session.client, &PutRequest { lease: id, ..put })).map_err(|error| {
        // If the put took effect, or still may, revoking the lease would delete the key early.
        let is_unused = !matches!(error.0.code, Code::DeadlineExceeded | Code::Unavailable | Code::Canceled)
            && session.call(&LeaseTimeToLiveRequest { id, keys: true }).is_ok_and(|lease| lease.keys.is_empty());
        if is_unused && session.call(&LeaseRevokeRequest { id }).is_ok() {
            return error.into();
        }
        Exit::error(format!("{error}; the key may have been written with lease {id:016x}, which expires in {ttl}s"))
    })
}

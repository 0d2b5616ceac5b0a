//! Renders `-w protobuf`: the encoded response.

use super::Output;
use cetera_proto::etcdserverpb::{AuthUserAddResponse, WatchResponse};
use prost::Message;

/// Returns `None` if the output is not a single message.
pub(super) fn bytes(output: &Output<'_>) -> Option<Vec<u8>> {
    Some(match output {
        Output::Get(r) | Output::Values(r) => r.encode_to_vec(),
        Output::Put(r) => r.encode_to_vec(),
        Output::Delete(r) => r.encode_to_vec(),
        Output::Txn(r) => r.encode_to_vec(),
        // Omit the fields that describe the stream rather than the watch.
        Output::Watch(r) => {
            WatchResponse { watch_id: 0, cancel_reason: String::new(), fragment: false, ..(*r).clone() }.encode_to_vec()
        }
        Output::Grant(r) => r.encode_to_vec(),
        Output::KeepAlive(r) => r.encode_to_vec(),
        Output::TimeToLive(r, _) => r.encode_to_vec(),
        Output::Leases(r) => r.encode_to_vec(),
        Output::MemberAdd(r) => r.encode_to_vec(),
        Output::MemberRemove(_, r) => r.encode_to_vec(),
        Output::MemberUpdate(_, r) => r.encode_to_vec(),
        Output::MemberPromote(_, r) => r.encode_to_vec(),
        Output::MemberList(r) => r.encode_to_vec(),
        Output::MoveLeader { response, .. } => response.encode_to_vec(),
        Output::Alarm(r) => r.encode_to_vec(),
        Output::Space(r) => r.encode_to_vec(),
        Output::Changed(_, header) => AuthUserAddResponse { header: **header }.encode_to_vec(),
        Output::AuthStatus(r) => r.encode_to_vec(),
        Output::User(_, r) => r.encode_to_vec(),
        Output::Users(r) => r.encode_to_vec(),
        Output::Role(_, r) => r.encode_to_vec(),
        Output::Roles(r) => r.encode_to_vec(),
        Output::Downgrade(_, r) => r.encode_to_vec(),
        Output::Health(_) | Output::Status(_) | Output::HashKv(_) => return None,
    })
}

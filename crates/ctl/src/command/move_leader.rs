//! Implements `move-leader`.

use super::MAINTENANCE;
use crate::connect::{Session, hint};
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};
use cetera_formats as go;
use cetera_proto::etcdserverpb::{MoveLeaderRequest, StatusRequest};

pub(super) const COMMAND: Command =
    Command::new("move-leader <transferee-member-id>", "Transfers leadership to another etcd cluster member.", run)
        .group(MAINTENANCE);

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "move-leader command needs 1 argument")?;
    let target = go::parse_uint(&invocation.arg(0), 16).map_err(Exit::bad_args)?;
    let session = Session::open(invocation)?;
    // Only the leader can transfer leadership, so find it among the endpoints.
    for endpoint in &session.endpoints {
        let client = session.endpoint_client(endpoint)?;
        let status = session.call_with(&client, &StatusRequest {})?;
        if status.header.is_some_and(|h| h.member_id == status.leader) {
            let response = session.call_with(&client, &MoveLeaderRequest { target_id: target })?;
            return session.show(&Output::MoveLeader { from: status.leader, to: target, response: &response });
        }
    }
    let all = session.endpoints.join(" ");
    Err(hint::needs_leader(Exit::bad_args(format!("no leader endpoint given at [{all}]"))))
}

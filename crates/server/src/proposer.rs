//! Makes blocking proposals on the member's own behalf, such as its attributes and the cluster version.

use std::sync::Arc;
use std::time::Duration;

use cetera_node::event::{Event, Proposal, Reply};
use cetera_proto::etcdserverpb as pb;
use cetera_services::RequestIds;
use cetera_services::status::Error;
use cetera_state::auth::system_header;
use prost::Message as _;

use crate::node_thread::NodeHandle;

/// Proposes entries for this member.
#[derive(Clone)]
pub struct Proposer {
    pub node: NodeHandle,
    pub ids: Arc<RequestIds>,
    pub timeout: Duration,
}

#[derive(Debug, Eq, PartialEq)]
pub enum ProposeError {
    Stopped,
    /// The proposal was rejected or timed out. It may still be applied.
    Failed(String),
}

impl Proposer {
    /// Proposes once, bypassing auth, and waits until the entry is applied locally.
    pub fn propose(&self, mut request: pb::InternalRaftRequest) -> Result<(), ProposeError> {
        let id = self.ids.next_id();
        request.header = Some(system_header(id));
        let bytes = request.encode_to_vec();
        let reply = self
            .node
            .request(|ticket| Event::Propose(vec![Proposal { ticket, id, request: bytes.into() }]), self.timeout);
        match reply {
            Some(Reply::Applied(Ok(_))) => Ok(()),
            _ if self.node.has_ended() => Err(ProposeError::Stopped),
            Some(Reply::Applied(Err(error))) => Err(ProposeError::Failed(error.to_string())),
            Some(Reply::Rejected(rejection)) => Err(ProposeError::Failed(Error::from(rejection).row().1.to_owned())),
            Some(_) | None => Err(ProposeError::Failed(Error::Timeout.row().1.to_owned())),
        }
    }
}

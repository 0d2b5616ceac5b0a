//! Validates learner promotions on the leader and builds their log entry (C-6).

use cetera_node::published::Published;
use cetera_proto::raftpb::{ConfChange, ConfChangeType};
use cetera_state::member::write_promotion;

use crate::access::NodeAccess;
use crate::membership::ClusterView;
use crate::status::Error;

/// Runs the leader's checks before a promotion is proposed. The node separately checks that the learner has caught up.
///
/// # Errors
/// Returns the error that an etcd leader would return.
pub fn may_promote(node: &impl NodeAccess, published: &Published, strict: bool, id: u64) -> Result<(), Error> {
    let others = published.progress.iter().map(|member| (member.member, member.matched));
    let matched: Vec<_> = others.chain([(published.member_id, published.committed_index)]).collect();
    let cluster = ClusterView {
        local_id: published.member_id,
        members: &published.members,
        connected_since_ms: &|member| node.connected_since_ms(member),
        now_ms: node.now_ms(),
        strict,
    };
    cluster.may_promote(id, &matched)
}

pub fn promotion(request_id: u64, member: u64) -> ConfChange {
    let r#type = ConfChangeType::ConfChangeAddNode as i32;
    ConfChange { id: request_id, r#type, node_id: member, context: write_promotion(member).into() }
}

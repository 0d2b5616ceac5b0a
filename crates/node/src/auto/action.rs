//! Defines the membership changes that the leader makes by itself, and encodes them for the log.

use cetera_proto::etcdserverpb::InternalRaftRequest;
use cetera_proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use cetera_proto::raftpb::{ConfChange, ConfChangeType};
use cetera_proto::services::MethodId;
use cetera_state::member::{Member, Membership, write_addition, write_member, write_promotion};

use super::pending::claimed_urls;
use crate::tally::Initiative;

/// Bounds the growth of a cluster whose hosts get a new name at every start.
pub(super) const MEMBERS_MAX: usize = 32;

/// A membership change that the leader makes by itself.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Action {
    Add(Member),
    Update(Member),
    Remove(u64),
    Promote(u64),
    /// Names a learner that an operator added. It then counts as started, so no leader hands out its ID again.
    Claim {
        learner: u64,
        applicant: u64,
        name: String,
    },
}

impl Action {
    /// Describes the change for the audit log.
    pub(crate) fn initiative(&self, membership: &Membership) -> Initiative {
        let listed = |id: u64| membership.get(id).cloned().unwrap_or(Member { id, ..Member::default() });
        let (method, member) = match self {
            Action::Add(member) => (MethodId::MemberAdd, member.clone()),
            Action::Update(member) => (MethodId::MemberUpdate, member.clone()),
            Action::Remove(id) => (MethodId::MemberRemove, listed(*id)),
            Action::Promote(id) => (MethodId::MemberPromote, listed(*id)),
            Action::Claim { learner, name, .. } => {
                (MethodId::MemberUpdate, Member { name: name.clone(), ..listed(*learner) })
            }
        };
        Initiative::Member { method, id: member.id, peer_urls: claimed_urls(&member), name: member.name }
    }

    /// Returns the request for a claim, or `None` for any other action.
    pub(crate) fn request(&self) -> Option<InternalRaftRequest> {
        let Action::Claim { learner, name, .. } = self else { return None };
        let member_attributes = Some(Attributes { name: name.clone(), client_urls: Vec::new() });
        let naming = ClusterMemberAttrSetRequest { member_id: *learner, member_attributes };
        Some(InternalRaftRequest { cluster_member_attr_set: Some(naming.into()), ..Default::default() })
    }

    /// Returns `None` for a claim, which is an ordinary request.
    pub(crate) fn entry(&self, request_id: u64) -> Option<ConfChange> {
        let (kind, node_id, context) = match self {
            // The leader has already applied its limit on learners.
            Action::Add(it) => (ConfChangeType::ConfChangeAddLearnerNode, it.id, write_addition(it, 2 * MEMBERS_MAX)),
            Action::Update(it) => (ConfChangeType::ConfChangeUpdateNode, it.id, write_member(it)),
            Action::Remove(id) => (ConfChangeType::ConfChangeRemoveNode, *id, Vec::new()),
            Action::Promote(id) => (ConfChangeType::ConfChangeAddNode, *id, write_promotion(*id)),
            Action::Claim { .. } => return None,
        };
        Some(ConfChange { id: request_id, r#type: kind as i32, node_id, context: context.into() })
    }
}

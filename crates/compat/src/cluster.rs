//! Implements the cluster membership RPCs.

use crate::Result;
use crate::connection::{Connection, MethodId};
use crate::message::{Around, answers, around};
use crate::pb::etcdserverpb::{
    self, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
};

/// A client for managing cluster membership.
#[derive(Clone)]
pub struct ClusterClient {
    pub(crate) connection: Connection,
}

impl ClusterClient {
    /// Adds a member with the given peer URLs.
    pub async fn member_add(
        &mut self,
        urls: impl Into<Vec<String>>,
        options: Option<MemberAddOptions>,
    ) -> Result<MemberAddResponse> {
        let request = MemberAddRequest { peer_ur_ls: urls.into(), is_learner: options.unwrap_or_default().is_learner };
        Ok(MemberAddResponse(self.connection.write(MethodId::MemberAdd, request).await?))
    }

    /// Removes a member.
    pub async fn member_remove(&mut self, id: u64) -> Result<MemberRemoveResponse> {
        Ok(MemberRemoveResponse(self.connection.write(MethodId::MemberRemove, MemberRemoveRequest { id }).await?))
    }

    /// Updates a member's peer URLs.
    pub async fn member_update(&mut self, id: u64, urls: impl Into<Vec<String>>) -> Result<MemberUpdateResponse> {
        let request = MemberUpdateRequest { id, peer_ur_ls: urls.into() };
        Ok(MemberUpdateResponse(self.connection.write(MethodId::MemberUpdate, request).await?))
    }

    /// Lists all members.
    pub async fn member_list(&mut self) -> Result<MemberListResponse> {
        let request = MemberListRequest { linearizable: false };
        Ok(MemberListResponse(self.connection.read(MethodId::MemberList, request).await?))
    }

    /// Promotes a learner to a voting member.
    pub async fn member_promote(&mut self, id: u64) -> Result<MemberPromoteResponse> {
        Ok(MemberPromoteResponse(self.connection.write(MethodId::MemberPromote, MemberPromoteRequest { id }).await?))
    }
}

/// Options for [`ClusterClient::member_add`].
#[derive(Clone, Debug, Default)]
pub struct MemberAddOptions {
    is_learner: bool,
}

impl MemberAddOptions {
    /// Creates options for a voting member.
    pub const fn new() -> MemberAddOptions {
        MemberAddOptions { is_learner: false }
    }
    /// Adds the member as a non-voting learner.
    pub const fn with_is_learner(mut self) -> MemberAddOptions {
        self.is_learner = true;
        self
    }
}

answers! {
    /// The response to [`ClusterClient::member_add`].
    MemberAddResponse(etcdserverpb::MemberAddResponse);
    /// The response to [`ClusterClient::member_remove`].
    MemberRemoveResponse(etcdserverpb::MemberRemoveResponse);
    /// The response to [`ClusterClient::member_update`].
    MemberUpdateResponse(etcdserverpb::MemberUpdateResponse);
    /// The response to [`ClusterClient::member_list`].
    MemberListResponse(etcdserverpb::MemberListResponse);
    /// The response to [`ClusterClient::member_promote`].
    MemberPromoteResponse(etcdserverpb::MemberPromoteResponse);
}
around! {
    /// A member of the cluster.
    Member(etcdserverpb::Member);
}

impl MemberAddResponse {
    /// Returns the new member.
    pub fn member(&self) -> Option<&Member> {
        self.0.member.as_ref().map(Member::one)
    }
    /// Returns all members, including the new one.
    pub fn member_list(&self) -> &[Member] {
        Member::all(&self.0.members)
    }
}

macro_rules! members {
    ($($answer:ident),*) => {$(
        impl $answer {
            /// Returns the current members.
            pub fn members(&self) -> &[Member] {
                Member::all(&self.0.members)
            }
        }
    )*};
}
members!(MemberRemoveResponse, MemberUpdateResponse, MemberListResponse, MemberPromoteResponse);

impl Member {
    /// Returns the member ID.
    pub const fn id(&self) -> u64 {
        self.0.id
    }
    /// Returns the member's name, which is empty until the member has started.
    pub fn name(&self) -> &str {
        &self.0.name
    }
    /// Returns the member's peer URLs.
    pub fn peer_urls(&self) -> &[String] {
        &self.0.peer_ur_ls
    }
    /// Returns the member's client URLs, which are empty until the member has started.
    pub fn client_urls(&self) -> &[String] {
        &self.0.client_ur_ls
    }
    /// Returns true if the member is a non-voting learner.
    pub const fn is_learner(&self) -> bool {
        self.0.is_learner
    }
}

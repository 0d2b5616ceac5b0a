//! Represents the credentials that an RPC presents and the user that they resolve to.

use std::sync::Arc;

use bytes::Bytes;
use cetera_state::auth::{Account, AuthStore, Identity};

use crate::transport::{CallMetadata, PeerIdentity};

/// The caller of an RPC. It accompanies the RPC from admission to the response.
#[derive(Clone, Debug, Default)]
pub(crate) struct Caller {
    /// Whether the caller is this process, which is exempt from the restrictions on clients.
    pub(crate) is_internal: bool,
    /// Whether the caller is etcd's Go client (W-7).
    pub(crate) is_clientv3: bool,
    pub(crate) client: ClientId,
    /// The connection, if the RPC is a client's Watch stream.
    pub(crate) connection: Option<Arc<PeerIdentity>>,
    /// `None` if the RPC presents no credentials, which avoids an allocation.
    credentials: Option<Arc<Credentials>>,
}

/// Identifies a connection among those that are open, for sharing resources between clients.
#[derive(Copy, Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct ClientId(usize);

#[derive(Clone, Debug)]
struct Credentials {
    /// The token, as sent (G-8).
    token: Option<Bytes>,
    /// The connection's peer, if the client presented a certificate with a common name.
    peer: Option<Arc<PeerIdentity>>,
    /// The user that the token has identified, for an RPC that may outlive it.
    account: Option<Account>,
}

#[derive(Clone, Debug)]
pub(crate) struct User {
    /// Empty for an anonymous caller.
    pub(crate) name: Arc<str>,
    /// The auth revision at which the user was identified. `None` means the current revision.
    pub(crate) auth_revision: Option<u64>,
}

impl User {
    pub(crate) fn identity(&self, auth: &AuthStore) -> Identity<'_> {
        Identity { user: &self.name, revision: self.auth_revision.unwrap_or(auth.revision()) }
    }
}

impl Caller {
    pub(crate) fn new(metadata: CallMetadata) -> Self {
        let CallMetadata { token, peer, is_internal, is_clientv3, .. } = metadata;
        let client = ClientId(peer.as_ref().map_or(0, |peer| Arc::as_ptr(peer).addr()));
        let peer = peer.filter(|peer| peer.common_name.is_some());
        let shows = token.is_some() || peer.is_some();
        let credentials = shows.then(|| Arc::new(Credentials { token, peer, account: None }));
        Caller { is_internal, is_clientv3, client, connection: None, credentials }
    }

    pub(crate) fn internal() -> Caller {
        Caller { is_internal: true, ..Caller::default() }
    }

    pub(crate) fn has_credentials(&self) -> bool {
        self.credentials.is_some()
    }

    pub(crate) fn token(&self) -> Option<&str> {
        Some(token_text(self.credentials.as_ref()?.token.as_deref()?))
    }

    pub(crate) fn account(&self) -> Option<&Account> {
        self.credentials.as_ref()?.account.as_ref()
    }

    /// Does nothing if the caller presents no credentials.
    pub(crate) fn set_account(&mut self, account: Account) {
        if let Some(credentials) = &mut self.credentials {
            Arc::make_mut(credentials).account = Some(account);
        }
    }

    pub(crate) fn common_name(&self) -> Option<&str> {
        self.credentials.as_ref()?.peer.as_ref()?.common_name.as_deref()
    }
}

/// Strips the `Bearer ` prefix (G-8). Invalid UTF-8 becomes the empty string, which matches no token.
pub(crate) fn token_text(token: &[u8]) -> &str {
    let token = std::str::from_utf8(token).unwrap_or_default();
    token.strip_prefix("Bearer ").unwrap_or(token)
}

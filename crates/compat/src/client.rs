//! Defines [`Client`], which combines the per-service clients.

use crate::connection::Connection;
use crate::{
    AlarmAction, AlarmOptions, AlarmResponse, AlarmType, AuthClient, AuthDisableResponse, AuthEnableResponse,
    CampaignResponse, ClusterClient, CompactionOptions, CompactionResponse, ConnectOptions, DefragmentResponse,
    DeleteOptions, DeleteResponse, ElectionClient, GetOptions, GetResponse, HashKvResponse, HashResponse, KvClient,
    LeaderResponse, LeaseClient, LeaseGrantOptions, LeaseGrantResponse, LeaseKeepAliveStream, LeaseKeeper,
    LeaseLeasesResponse, LeaseRevokeResponse, LeaseTimeToLiveOptions, LeaseTimeToLiveResponse, LockClient, LockOptions,
    LockResponse, MaintenanceClient, MemberAddOptions, MemberAddResponse, MemberListResponse, MemberPromoteResponse,
    MemberRemoveResponse, MemberUpdateResponse, MoveLeaderResponse, ObserveStream, Permission, ProclaimOptions,
    ProclaimResponse, PutOptions, PutResponse, ResignOptions, ResignResponse, Result, RoleAddResponse,
    RoleDeleteResponse, RoleGetResponse, RoleGrantPermissionResponse, RoleListResponse, RoleRevokePermissionOptions,
    RoleRevokePermissionResponse, SnapshotStreaming, StatusResponse, Txn, TxnResponse, UnlockResponse, UserAddOptions,
    UserAddResponse, UserChangePasswordResponse, UserDeleteResponse, UserGetResponse, UserGrantRoleResponse,
    UserListResponse, UserRevokeRoleResponse, WatchClient, WatchOptions, WatchStream,
};

/// A handle to an etcd cluster. Clones are cheap and share connections.
#[derive(Clone)]
pub struct Client {
    connection: Connection,
}

impl Client {
    /// Creates a client for the given endpoints. If `options` has credentials, the client logs in immediately;
    /// otherwise it connects on first use.
    ///
    /// # Errors
    /// Fails if an endpoint or certificate is invalid, or if the login fails.
    pub async fn connect<E: AsRef<str>, S: AsRef<[E]>>(
        endpoints: S,
        options: Option<ConnectOptions>,
    ) -> Result<Client> {
        let endpoints: Vec<&str> = endpoints.as_ref().iter().map(AsRef::as_ref).collect();
        Ok(Client { connection: Connection::new(&endpoints, options.unwrap_or_default()).await? })
    }

    /// Adds an endpoint to this client and all its clones.
    pub async fn add_endpoint<E: AsRef<str>>(&self, endpoint: E) -> Result<()> {
        self.connection.add_endpoint(endpoint.as_ref())
    }

    /// Removes an endpoint from this client and all its clones.
    pub async fn remove_endpoint<E: AsRef<str>>(&self, endpoint: E) -> Result<()> {
        self.connection.remove_endpoint(endpoint.as_ref())
    }

    /// Logs in again if the client has credentials. This is unnecessary, because tokens are refreshed automatically.
    pub async fn refresh_token(&self) -> Result<()> {
        self.connection.refresh_token().await
    }

    /// Replaces or clears the credentials of this client and all its clones. If the login fails, nothing changes.
    pub async fn update_user(&mut self, user: Option<(String, String)>) -> Result<()> {
        self.connection.update_user(user).await
    }
}

/// Defines an accessor for each per-service client, and methods on `Client` that forward to it.
macro_rules! parts {
    ($($(#[$doc:meta])* $part:ident $client:ident {
        $($(#[$call_doc:meta])* $name:ident = $call:ident($($arg:ident: $kind:ty),*) -> $answer:ty;)*
    })*) => {$(
        impl Client {
            $(#[$doc])*
            pub fn $part(&self) -> $client {
                $client { connection: self.connection.clone() }
            }
            $(
                $(#[$call_doc])*
                pub async fn $name(&mut self, $($arg: $kind),*) -> Result<$answer> {
                    self.$part().$call($($arg),*).await
                }
            )*
        }
    )*};
}

parts! {
    /// Returns a client for key-value operations.
    kv_client KvClient {
        /// Writes a key.
        put = put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, options: Option<PutOptions>) -> PutResponse;
        /// Reads a key or a range of keys.
        get = get(key: impl Into<Vec<u8>>, options: Option<GetOptions>) -> GetResponse;
        /// Deletes a key or a range of keys.
        delete = delete(key: impl Into<Vec<u8>>, options: Option<DeleteOptions>) -> DeleteResponse;
        /// Discards history before `revision`.
        compact = compact(revision: i64, options: Option<CompactionOptions>) -> CompactionResponse;
        /// Runs a transaction.
        txn = txn(txn: Txn) -> TxnResponse;
    }
    /// Returns a client for watches.
    watch_client WatchClient {
        /// Watches a key or a range of keys. See [`WatchClient::watch`].
        watch = watch(key: impl Into<Vec<u8>>, options: Option<WatchOptions>) -> WatchStream;
    }
    /// Returns a client for leases.
    lease_client LeaseClient {
        /// Grants a lease with a TTL of `ttl` seconds.
        lease_grant = grant(ttl: i64, options: Option<LeaseGrantOptions>) -> LeaseGrantResponse;
        /// Revokes a lease and deletes its keys.
        lease_revoke = revoke(id: i64) -> LeaseRevokeResponse;
        /// Renews a lease once and returns handles for further renewals. See [`LeaseClient::keep_alive`].
        lease_keep_alive = keep_alive(id: i64) -> (LeaseKeeper, LeaseKeepAliveStream);
        /// Returns a lease's remaining TTL.
        lease_time_to_live =
            time_to_live(id: i64, options: Option<LeaseTimeToLiveOptions>) -> LeaseTimeToLiveResponse;
        /// Lists all leases.
        leases = leases() -> LeaseLeasesResponse;
    }
    /// Returns a client for locks.
    lock_client LockClient {
        /// Acquires a lock. See [`LockClient::lock`].
        lock = lock(name: impl Into<Vec<u8>>, options: Option<LockOptions>) -> LockResponse;
        /// Releases the lock identified by `key`.
        unlock = unlock(key: impl Into<Vec<u8>>) -> UnlockResponse;
    }
    /// Returns a client for managing users and roles.
    auth_client AuthClient {
        /// Enables authentication.
        auth_enable = auth_enable() -> AuthEnableResponse;
        /// Disables authentication.
        auth_disable = auth_disable() -> AuthDisableResponse;
        /// Adds a role.
        role_add = role_add(name: impl Into<String>) -> RoleAddResponse;
        /// Deletes a role.
        role_delete = role_delete(name: impl Into<String>) -> RoleDeleteResponse;
        /// Returns a role's permissions.
        role_get = role_get(name: impl Into<String>) -> RoleGetResponse;
        /// Lists all roles.
        role_list = role_list() -> RoleListResponse;
        /// Grants a permission to a role.
        role_grant_permission =
            role_grant_permission(name: impl Into<String>, permission: Permission) -> RoleGrantPermissionResponse;
        /// Revokes a role's permission for exactly this key or range.
        role_revoke_permission = role_revoke_permission(
            name: impl Into<String>,
            key: impl Into<Vec<u8>>,
            options: Option<RoleRevokePermissionOptions>
        ) -> RoleRevokePermissionResponse;
        /// Adds a user.
        user_add = user_add(
            name: impl Into<String>,
            password: impl Into<String>,
            options: Option<UserAddOptions>
        ) -> UserAddResponse;
        /// Returns a user's roles.
        user_get = user_get(name: impl Into<String>) -> UserGetResponse;
        /// Lists all users.
        user_list = user_list() -> UserListResponse;
        /// Deletes a user.
        user_delete = user_delete(name: impl Into<String>) -> UserDeleteResponse;
        /// Changes a user's password.
        user_change_password =
            user_change_password(name: impl Into<String>, password: impl Into<String>) -> UserChangePasswordResponse;
        /// Grants a role to a user.
        user_grant_role = user_grant_role(user: impl Into<String>, role: impl Into<String>) -> UserGrantRoleResponse;
        /// Revokes a role from a user.
        user_revoke_role = user_revoke_role(user: impl Into<String>, role: impl Into<String>) -> UserRevokeRoleResponse;
    }
    /// Returns a client for maintenance operations.
    maintenance_client MaintenanceClient {
        /// Lists, activates or deactivates alarms.
        alarm = alarm(action: AlarmAction, alarm: AlarmType, options: Option<AlarmOptions>) -> AlarmResponse;
        /// Returns a member's status.
        status = status() -> StatusResponse;
        /// Releases a member's unused storage to the file system.
        defragment = defragment() -> DefragmentResponse;
        /// Returns a hash of a member's entire store.
        hash = hash() -> HashResponse;
        /// Returns a hash of a member's keys up to `revision`, or up to the current revision if it is 0.
        hash_kv = hash_kv(revision: i64) -> HashKvResponse;
        /// Streams a snapshot of a member's store.
        snapshot = snapshot() -> SnapshotStreaming;
        /// Transfers leadership to the given member. The request must be sent to the current leader.
        move_leader = move_leader(target_id: u64) -> MoveLeaderResponse;
    }
    /// Returns a client for managing cluster membership.
    cluster_client ClusterClient {
        /// Removes a member.
        member_remove = member_remove(id: u64) -> MemberRemoveResponse;
        /// Updates a member's peer URLs.
        member_update = member_update(id: u64, urls: impl Into<Vec<String>>) -> MemberUpdateResponse;
        /// Promotes a learner to a voting member.
        member_promote = member_promote(id: u64) -> MemberPromoteResponse;
        /// Lists all members.
        member_list = member_list() -> MemberListResponse;
    }
    /// Returns a client for elections.
    election_client ElectionClient {
        /// Waits until this candidate is elected. See [`ElectionClient::campaign`].
        campaign = campaign(name: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, lease: i64) -> CampaignResponse;
        /// Updates the leader's value without a new election.
        proclaim = proclaim(value: impl Into<Vec<u8>>, options: Option<ProclaimOptions>) -> ProclaimResponse;
        /// Returns the current leader's key and value.
        leader = leader(name: impl Into<Vec<u8>>) -> LeaderResponse;
        /// Streams the current leader and later changes. See [`ElectionClient::observe`].
        observe = observe(name: impl Into<Vec<u8>>) -> ObserveStream;
        /// Gives up leadership.
        resign = resign(options: Option<ResignOptions>) -> ResignResponse;
    }
}

impl Client {
    /// Adds a member with the given peer URLs. URLs without a scheme default to `http://`.
    pub async fn member_add<E: AsRef<str>, S: AsRef<[E]>>(
        &mut self,
        urls: S,
        options: Option<MemberAddOptions>,
    ) -> Result<MemberAddResponse> {
        let url = |url: &E| match url.as_ref() {
            url if url.starts_with("http://") || url.starts_with("https://") => url.to_string(),
            url => format!("http://{url}"),
        };
        let urls: Vec<String> = urls.as_ref().iter().map(url).collect();
        self.cluster_client().member_add(urls, options).await
    }
}

//! Implements the authentication, user and role RPCs.

mod permission;

pub use permission::{Permission, PermissionType};

use crate::Result;
use crate::connection::{Connection, MethodId};
use crate::message::answers;
use crate::pb::authpb;
use crate::pb::etcdserverpb::{
    self, AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest,
    AuthRoleGrantPermissionRequest, AuthRoleListRequest, AuthRoleRevokePermissionRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest, AuthUserGrantRoleRequest,
    AuthUserListRequest, AuthUserRevokeRoleRequest, AuthenticateRequest,
};
use crate::range::{Range, ranged};

/// A client for managing users and roles.
#[derive(Clone)]
pub struct AuthClient {
    pub(crate) connection: Connection,
}

impl AuthClient {
    /// Enables authentication.
    pub async fn auth_enable(&mut self) -> Result<AuthEnableResponse> {
        Ok(AuthEnableResponse(self.connection.write(MethodId::AuthEnable, AuthEnableRequest {}).await?))
    }

    /// Disables authentication.
    pub async fn auth_disable(&mut self) -> Result<AuthDisableResponse> {
        Ok(AuthDisableResponse(self.connection.write(MethodId::AuthDisable, AuthDisableRequest {}).await?))
    }

    /// Requests an auth token. The client continues to use its current token.
    pub async fn authenticate(&mut self, name: String, password: String) -> Result<AuthenticateResponse> {
        let request = AuthenticateRequest { name, password };
        Ok(AuthenticateResponse(self.connection.write(MethodId::Authenticate, request).await?))
    }

    /// Adds a role.
    pub async fn role_add(&mut self, name: impl Into<String>) -> Result<RoleAddResponse> {
        let request = AuthRoleAddRequest { name: name.into() };
        Ok(RoleAddResponse(self.connection.write(MethodId::RoleAdd, request).await?))
    }

    /// Deletes a role.
    pub async fn role_delete(&mut self, name: impl Into<String>) -> Result<RoleDeleteResponse> {
        let request = AuthRoleDeleteRequest { role: name.into() };
        Ok(RoleDeleteResponse(self.connection.write(MethodId::RoleDelete, request).await?))
    }

    /// Returns a role's permissions.
    pub async fn role_get(&mut self, name: impl Into<String>) -> Result<RoleGetResponse> {
        let request = AuthRoleGetRequest { role: name.into() };
        Ok(RoleGetResponse(self.connection.read(MethodId::RoleGet, request).await?))
    }

    /// Lists all roles.
    pub async fn role_list(&mut self) -> Result<RoleListResponse> {
        Ok(RoleListResponse(self.connection.read(MethodId::RoleList, AuthRoleListRequest {}).await?))
    }

    /// Grants a permission to a role.
    pub async fn role_grant_permission(
        &mut self,
        name: impl Into<String>,
        permission: Permission,
    ) -> Result<RoleGrantPermissionResponse> {
        let request = AuthRoleGrantPermissionRequest { name: name.into(), perm: Some(permission.into()) };
        Ok(RoleGrantPermissionResponse(self.connection.write(MethodId::RoleGrantPermission, request).await?))
    }

    /// Revokes a role's permission for exactly this key or range.
    pub async fn role_revoke_permission(
        &mut self,
        name: impl Into<String>,
        key: impl Into<Vec<u8>>,
        options: Option<RoleRevokePermissionOptions>,
    ) -> Result<RoleRevokePermissionResponse> {
        let (key, range_end) = options.unwrap_or_default().range.of(key);
        let request = AuthRoleRevokePermissionRequest { role: name.into(), key, range_end };
        Ok(RoleRevokePermissionResponse(self.connection.write(MethodId::RoleRevokePermission, request).await?))
    }

    /// Adds a user.
    pub async fn user_add(
        &mut self,
        name: impl Into<String>,
        password: impl Into<String>,
        options: Option<UserAddOptions>,
    ) -> Result<UserAddResponse> {
        let no_password = options.unwrap_or_default().no_password;
        let request = AuthUserAddRequest {
            name: name.into(),
            password: password.into(),
            options: Some(authpb::UserAddOptions { no_password }),
            hashed_password: String::new(),
        };
        Ok(UserAddResponse(self.connection.write(MethodId::UserAdd, request).await?))
    }

    /// Returns a user's roles.
    pub async fn user_get(&mut self, name: impl Into<String>) -> Result<UserGetResponse> {
        let request = AuthUserGetRequest { name: name.into() };
        Ok(UserGetResponse(self.connection.read(MethodId::UserGet, request).await?))
    }

    /// Lists all users.
    pub async fn user_list(&mut self) -> Result<UserListResponse> {
        Ok(UserListResponse(self.connection.read(MethodId::UserList, AuthUserListRequest {}).await?))
    }

    /// Deletes a user.
    pub async fn user_delete(&mut self, name: impl Into<String>) -> Result<UserDeleteResponse> {
        let request = AuthUserDeleteRequest { name: name.into() };
        Ok(UserDeleteResponse(self.connection.write(MethodId::UserDelete, request).await?))
    }

    /// Changes a user's password.
    pub async fn user_change_password(
        &mut self,
        name: impl Into<String>,
        password: impl Into<String>,
    ) -> Result<UserChangePasswordResponse> {
        let hashed_password = String::new();
        let request = AuthUserChangePasswordRequest { name: name.into(), password: password.into(), hashed_password };
        Ok(UserChangePasswordResponse(self.connection.write(MethodId::UserChangePassword, request).await?))
    }

    /// Grants a role to a user.
    pub async fn user_grant_role(
        &mut self,
        user: impl Into<String>,
        role: impl Into<String>,
    ) -> Result<UserGrantRoleResponse> {
        let request = AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
        Ok(UserGrantRoleResponse(self.connection.write(MethodId::UserGrantRole, request).await?))
    }

    /// Revokes a role from a user.
    pub async fn user_revoke_role(
        &mut self,
        user: impl Into<String>,
        role: impl Into<String>,
    ) -> Result<UserRevokeRoleResponse> {
        let request = AuthUserRevokeRoleRequest { name: user.into(), role: role.into() };
        Ok(UserRevokeRoleResponse(self.connection.write(MethodId::UserRevokeRole, request).await?))
    }
}

/// Options for [`AuthClient::user_add`].
#[derive(Clone, Debug, Default)]
pub struct UserAddOptions {
    no_password: bool,
}

impl UserAddOptions {
    /// Creates options for a user with a password.
    pub const fn new() -> UserAddOptions {
        UserAddOptions { no_password: false }
    }
    /// Creates the user without a password, for client certificate authentication.
    pub const fn with_no_pwd(mut self) -> UserAddOptions {
        self.no_password = true;
        self
    }
}

/// Options for [`AuthClient::role_revoke_permission`].
#[derive(Clone, Debug, Default)]
pub struct RoleRevokePermissionOptions {
    range: Range,
}
ranged!(RoleRevokePermissionOptions, with_range_end);

impl RoleRevokePermissionOptions {
    /// Creates options that select a single key.
    pub const fn new() -> RoleRevokePermissionOptions {
        RoleRevokePermissionOptions { range: Range::One }
    }
}

answers! {
    /// The response to [`AuthClient::auth_enable`].
    AuthEnableResponse(etcdserverpb::AuthEnableResponse);
    /// The response to [`AuthClient::auth_disable`].
    AuthDisableResponse(etcdserverpb::AuthDisableResponse);
    /// The response to [`AuthClient::authenticate`].
    AuthenticateResponse(etcdserverpb::AuthenticateResponse);
    /// The response to [`AuthClient::role_add`].
    RoleAddResponse(etcdserverpb::AuthRoleAddResponse);
    /// The response to [`AuthClient::role_delete`].
    RoleDeleteResponse(etcdserverpb::AuthRoleDeleteResponse);
    /// The response to [`AuthClient::role_get`].
    RoleGetResponse(etcdserverpb::AuthRoleGetResponse);
    /// The response to [`AuthClient::role_list`].
    RoleListResponse(etcdserverpb::AuthRoleListResponse);
    /// The response to [`AuthClient::role_grant_permission`].
    RoleGrantPermissionResponse(etcdserverpb::AuthRoleGrantPermissionResponse);
    /// The response to [`AuthClient::role_revoke_permission`].
    RoleRevokePermissionResponse(etcdserverpb::AuthRoleRevokePermissionResponse);
    /// The response to [`AuthClient::user_add`].
    UserAddResponse(etcdserverpb::AuthUserAddResponse);
    /// The response to [`AuthClient::user_get`].
    UserGetResponse(etcdserverpb::AuthUserGetResponse);
    /// The response to [`AuthClient::user_list`].
    UserListResponse(etcdserverpb::AuthUserListResponse);
    /// The response to [`AuthClient::user_delete`].
    UserDeleteResponse(etcdserverpb::AuthUserDeleteResponse);
    /// The response to [`AuthClient::user_change_password`].
    UserChangePasswordResponse(etcdserverpb::AuthUserChangePasswordResponse);
    /// The response to [`AuthClient::user_grant_role`].
    UserGrantRoleResponse(etcdserverpb::AuthUserGrantRoleResponse);
    /// The response to [`AuthClient::user_revoke_role`].
    UserRevokeRoleResponse(etcdserverpb::AuthUserRevokeRoleResponse);
}

impl AuthenticateResponse {
    /// Returns the auth token.
    pub fn token(&self) -> &str {
        &self.0.token
    }
}

impl RoleGetResponse {
    /// Returns the role's permissions.
    pub fn permissions(&self) -> Vec<Permission> {
        self.0.perm.iter().cloned().map(Permission::from).collect()
    }
}

impl RoleListResponse {
    /// Returns the role names.
    pub fn roles(&self) -> &[String] {
        &self.0.roles
    }
}

impl UserGetResponse {
    /// Returns the names of the user's roles.
    pub fn roles(&self) -> &[String] {
        &self.0.roles
    }
}

impl UserListResponse {
    /// Returns the usernames.
    pub fn users(&self) -> &[String] {
        &self.0.users
    }
}

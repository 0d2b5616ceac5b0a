//! Defines the authentication and authorization errors.

use std::fmt;

/// A rejection that depends only on users and roles. The names follow etcd's error table, which defines their codes and
/// messages.
#[derive(Copy, Clone, Debug, Eq, Hash, PartialEq)]
pub enum AuthError {
    /// the `root` user does not exist.
    RootUserNotExist,
    /// the `root` user does not have the `root` role.
    RootRoleNotExist,
    UserAlreadyExist,
    /// The user name is empty, or the caller is anonymous.
    UserEmpty,
    UserNotFound,
    RoleAlreadyExist,
    RoleNotFound,
    RoleEmpty,
    /// the user name or password is incorrect.
    AuthFailed,
    /// the user can only log in with a certificate, or the request has no valid password hash. This error is not
    /// in etcd's table. It is sent with code Unknown and the message `auth: authentication failed, password was given
    /// for no password user`.
    NoPasswordUser,
    /// a grant without a permission.
    PermissionNotGiven,
    PermissionDenied,
    RoleNotGranted,
    /// the role does not have exactly this permission.
    PermissionNotGranted,
    /// auth is disabled.
    AuthNotEnabled,
    /// the change would remove root access, or its key range is invalid.
    InvalidAuthMgmt,
    /// users or roles changed since the caller was identified.
    AuthOldRevision,
}

impl fmt::Display for AuthError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RootUserNotExist => "the root user does not exist",
            Self::RootRoleNotExist => "the root user does not have the root role",
            Self::UserAlreadyExist => "the user already exists",
            Self::UserEmpty => "no user name given",
            Self::UserNotFound => "user not found",
            Self::RoleAlreadyExist => "the role already exists",
            Self::RoleNotFound => "role not found",
            Self::RoleEmpty => "no role name given",
            Self::AuthFailed => "incorrect user name or password",
            Self::NoPasswordUser => "the user has no password",
            Self::PermissionNotGiven => "no permission given",
            Self::PermissionDenied => "permission denied",
            Self::RoleNotGranted => "the user does not have the role",
            Self::PermissionNotGranted => "the role does not have the permission",
            Self::AuthNotEnabled => "auth is disabled",
            Self::InvalidAuthMgmt => "invalid change to users or roles",
            Self::AuthOldRevision => "users or roles changed after the caller was identified",
        })
    }
}

impl std::error::Error for AuthError {}

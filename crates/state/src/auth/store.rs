//! Holds the tables of users and roles, and the data derived from them: each user's permissions and the fingerprint for
//! the state hash.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};
use cetera_proto::authpb::{self, Permission, UserAddOptions, permission};
use prost::Message;

use super::ROOT;
use super::intervals::Intervals;
use crate::hash::{Kind, fingerprint};
use crate::version::{AUTH_FEATURE_LEVEL, EMPTY_KEY_FEATURE_LEVEL};

/// The auth revision before the first change.
const FIRST_REVISION: u64 = 1;

/// A snapshot of all users and roles.
#[derive(Clone)]
pub struct AuthStore {
    pub(super) enabled: bool,
    /// The auth revision, which counts changes.
    pub(super) revision: u64,
    /// The auth revision at which this store was loaded. It has seen every later change. Apply must not read it.
    pub(super) loaded_at: u64,
    users: BTreeMap<Arc<str>, Arc<User>>,
    roles: BTreeMap<Arc<str>, Arc<Role>>,
    /// Sum of the fingerprints of all users and roles.
    sum: u64,
    /// Whether etcd started the cluster's log. Granting a range then replaces all its duplicates.
    pub(super) from_etcd: bool,
    /// Whether a permission with an empty key grants nothing, as in etcd, whose old releases stored such permissions.
    /// Cetera 0.1.0 grants a range for it in a restored cluster, so the entries that it applied must too.
    ignores_empty_keys: bool,
}

#[derive(Default)]
pub(super) struct User {
    /// The bcrypt hash of the password.
    pub(super) password: Bytes,
    /// An auth revision since which the password has not changed. It is neither stored nor hashed, so it differs
    /// between members and apply must not read it.
    pub(super) password_since: u64,
    /// The auth revision that added the user, or 0 if the store was loaded with it. Apply must not read this either.
    pub(super) added_at: u64,
    /// Whether the user can only log in with a certificate.
    pub(super) no_password: bool,
    /// Sorted.
    pub(super) roles: Vec<String>,
    /// Computed from the roles on first use, and reset when one of them changes.
    key_permissions: OnceLock<KeyPermissions>,
}

#[derive(Default)]
pub(super) struct KeyPermissions {
    pub(super) read: Intervals,
    pub(super) write: Intervals,
}

/// The permissions of a role, sorted by key. A role that etcd wrote may have several for the same range.
pub(super) type Role = Vec<Permission>;

#[derive(Copy, Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("cannot import users and roles: {0}")]
pub struct ImportError(pub &'static str);

/// Omits names and hashes, because the output may be logged.
impl fmt::Debug for AuthStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { enabled, revision, users, roles, .. } = self;
        write!(f, "AuthStore(enabled {enabled}, revision {revision}, {} users, {} roles)", users.len(), roles.len())
    }
}

impl Default for AuthStore {
    fn default() -> Self {
        let (users, roles) = (BTreeMap::new(), BTreeMap::new());
        Self {
            enabled: false,
            revision: FIRST_REVISION,
            loaded_at: FIRST_REVISION,
            users,
            roles,
            sum: 0,
            from_etcd: false,
            ignores_empty_keys: false,
        }
    }
}

impl AuthStore {
    /// Builds a store from the contents of etcd's buckets: `authEnabled`, `authRevision`, users and roles.
    pub fn import(
        enabled: bool,
        revision: u64,
        users: impl IntoIterator<Item = authpb::User>,
        roles: impl IntoIterator<Item = authpb::Role>,
    ) -> Result<AuthStore, ImportError> {
        let revision = revision.max(FIRST_REVISION);
        let mut store = AuthStore { enabled, revision, loaded_at: revision, ..AuthStore::default() };
        for role in roles {
            let name = name(&role.name)?;
            if store.roles.contains_key(name) {
                return Err(ImportError("duplicate role name"));
            }
            store.put_role(name, role.key_permission);
        }
        for user in users {
            let name = name(&user.name)?;
            if store.users.contains_key(name) {
                return Err(ImportError("duplicate user name"));
            }
            let no_password = user.options.is_some_and(|options| options.no_password);
            let mut roles = user.roles;
            roles.sort_unstable();
            store.put_user(name, User { roles, ..User::new(user.password, no_password, store.revision) });
        }
        Ok(store)
    }

    /// Records that etcd started the cluster's log.
    pub(crate) fn inherit(&mut self) {
        self.from_etcd = true;
        self.ignore_empty_keys();
    }

    /// Returns the feature level that these users and roles need. Cetera 0.1.0 would stop at the first login, or
    /// grant access for an empty key.
    pub fn required_feature_level(&self) -> u64 {
        if !self.from_etcd && self.roles.values().any(|role| role.iter().any(|granted| granted.key.is_empty())) {
            EMPTY_KEY_FEATURE_LEVEL
        } else if self.is_pristine() {
            0
        } else {
            AUTH_FEATURE_LEVEL
        }
    }

    pub(crate) fn set_feature_level(&mut self, level: u64) {
        if level >= EMPTY_KEY_FEATURE_LEVEL {
            self.ignore_empty_keys();
        }
    }

    fn ignore_empty_keys(&mut self) {
        self.ignores_empty_keys = true;
        // Reset the cached permissions.
        for user in self.users.values_mut() {
            *user = Arc::new(user.with_roles(user.roles.clone()));
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Returns the auth revision, which counts changes to users and roles.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns all users in etcd's storage format, sorted by name.
    pub fn users(&self) -> impl Iterator<Item = authpb::User> {
        self.users.iter().map(|(name, user)| user.to_etcd(name))
    }

    /// Returns all roles in etcd's storage format, sorted by name.
    pub fn roles(&self) -> impl Iterator<Item = authpb::Role> {
        self.roles.iter().map(|(name, role)| role_to_etcd(name, role))
    }

    /// Returns the size of a user in etcd's storage format, or 0 if it does not exist.
    pub fn user_bytes(&self, name: &str) -> usize {
        self.user(name).map_or(0, |user| user.to_etcd(name).encoded_len())
    }

    /// Returns the size of a role in etcd's storage format, or 0 if it does not exist.
    pub fn role_bytes(&self, name: &str) -> usize {
        self.role(name).map_or(0, |role| role_to_etcd(name, role).encoded_len())
    }

    /// Returns whether the store has never changed. Such a store adds nothing to checkpoints or to the state hash,
    /// which therefore match those of 0.1.0a, which has no auth.
    pub(crate) fn is_pristine(&self) -> bool {
        !self.enabled && self.revision == FIRST_REVISION && self.users.is_empty() && self.roles.is_empty()
    }

    /// Returns the contribution of users and roles to the state hash.
    pub(crate) fn sum(&self) -> u64 {
        if self.is_pristine() {
            return 0;
        }
        self.sum.wrapping_add(fingerprint(Kind::Auth, &[u64::from(self.enabled), self.revision], b""))
    }

    pub fn has_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    pub(super) fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(|user| &**user)
    }

    pub(super) fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name).map(|role| &**role)
    }

    pub(super) fn user_names(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(|name| &**name)
    }

    pub(super) fn role_names(&self) -> impl Iterator<Item = &str> {
        self.roles.keys().map(|name| &**name)
    }

    /// Returns the union of the permissions of a user's roles. The result is cached until one of the roles
    /// changes.
    pub(super) fn key_permissions<'a>(&'a self, user: &'a User) -> &'a KeyPermissions {
        user.key_permissions.get_or_init(|| {
            let granted = |access| {
                let valid =
                    self.granted(user, access).filter(|granted| !(self.ignores_empty_keys && granted.key.is_empty()));
                Intervals::union(valid.map(|granted| (&granted.key, &granted.range_end)))
            };
            KeyPermissions { read: granted(permission::Type::Read), write: granted(permission::Type::Write) }
        })
    }

    /// Returns the permissions of a user's roles that include `access`, role by role.
    pub(super) fn granted<'a>(
        &'a self,
        user: &'a User,
        access: permission::Type,
    ) -> impl Iterator<Item = &'a Permission> {
        let includes = [access as i32, permission::Type::Readwrite as i32];
        let all = user.roles.iter().filter_map(|role| self.role(role)).flatten();
        all.filter(move |granted| includes.contains(&granted.perm_type))
    }

    /// Adds or replaces a user.
    pub(super) fn put_user(&mut self, name: &str, user: User) {
        self.remove_user(name);
        self.sum = self.sum.wrapping_add(user.fingerprint(name));
        self.users.insert(name.into(), Arc::new(user));
    }

    pub(super) fn remove_user(&mut self, name: &str) {
        if let Some(user) = self.users.remove(name) {
            self.sum = self.sum.wrapping_sub(user.fingerprint(name));
        }
    }

    /// Adds or replaces a role, and resets the cached permissions of its users.
    pub(super) fn put_role(&mut self, name: &str, role: Role) {
        self.remove_role(name);
        self.sum = self.sum.wrapping_add(role_fingerprint(name, &role));
        self.roles.insert(name.into(), Arc::new(role));
    }

    /// Removes a role without revoking it from its users.
    pub(super) fn remove_role(&mut self, name: &str) {
        if let Some(role) = self.roles.remove(name) {
            self.sum = self.sum.wrapping_sub(role_fingerprint(name, &role));
        }
        if is_injected(Bug::RightsNotRenewed) {
            return;
        }
        for user in self.users.values_mut().filter(|user| user.has_role(name)) {
            *user = Arc::new(user.with_roles(user.roles.clone()));
        }
    }

    /// Revokes a role from all users who have it.
    pub(super) fn take_from_users(&mut self, role: &str) {
        for (name, user) in self.users.iter_mut().filter(|(_, user)| user.has_role(role)) {
            let changed = user.without_role(role);
            self.sum = self.sum.wrapping_sub(user.fingerprint(name)).wrapping_add(changed.fingerprint(name));
            *user = Arc::new(changed);
        }
    }

    /// Panics if the store is inconsistent. Takes linear time; intended for tests and simulation.
    pub(crate) fn check_invariants(&self) {
        let users = self.users.iter().map(|(name, user)| user.fingerprint(name));
        let roles = self.roles.iter().map(|(name, role)| role_fingerprint(name, role));
        assert_eq!(self.sum, users.chain(roles).fold(0, u64::wrapping_add), "the cached auth fingerprint is stale");
        for (name, user) in &self.users {
            assert!(user.roles.is_sorted_by(|a, b| a < b), "the roles of {name} must be sorted and unique");
            let known = |role: &String| role == ROOT || self.roles.contains_key(&role[..]);
            assert!(user.roles.iter().all(known), "the roles of {name} must exist");
        }
        assert!(
            !self.enabled || self.user(ROOT).is_some_and(|root| root.has_role(ROOT)),
            "auth is enabled without a root user that has the root role"
        );
    }
}

impl User {
    pub(super) fn new(password: Bytes, no_password: bool, password_since: u64) -> User {
        User { password, password_since, no_password, ..User::default() }
    }

    pub(super) fn with_roles(&self, roles: Vec<String>) -> User {
        User {
            roles,
            added_at: self.added_at,
            ..User::new(self.password.clone(), self.no_password, self.password_since)
        }
    }

    pub(super) fn without_role(&self, name: &str) -> User {
        self.with_roles(self.roles.iter().filter(|role| *role != name).cloned().collect())
    }

    pub(super) fn has_role(&self, name: &str) -> bool {
        self.roles.binary_search_by(|role| (**role).cmp(name)).is_ok()
    }

    fn to_etcd(&self, name: &str) -> authpb::User {
        authpb::User {
            name: Bytes::copy_from_slice(name.as_bytes()),
            password: self.password.clone(),
            roles: self.roles.clone(),
            options: Some(UserAddOptions { no_password: self.no_password }),
        }
    }

    fn fingerprint(&self, name: &str) -> u64 {
        fingerprint(Kind::User, &[], &self.to_etcd(name).encode_to_vec())
    }
}

fn role_to_etcd(name: &str, role: &Role) -> authpb::Role {
    authpb::Role { name: Bytes::copy_from_slice(name.as_bytes()), key_permission: role.clone() }
}

fn role_fingerprint(name: &str, role: &Role) -> u64 {
    fingerprint(Kind::Role, &[], &role_to_etcd(name, role).encode_to_vec())
}

fn name(bytes: &Bytes) -> Result<&str, ImportError> {
    std::str::from_utf8(bytes).map_err(|_| ImportError("a name is not UTF-8"))
}

//! Tells a user apart from a later one with the same name, for RPCs that outlive their tokens (W-7, A-23).

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::AuthStore;

/// A user as it existed at one auth revision.
#[derive(Clone)]
pub struct Account {
    name: Arc<str>,
    revision: u64,
    password: Bytes,
}

/// Omits the hash, because the output may be logged.
impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Account({:?}, revision {})", self.name, self.revision)
    }
}

/// What has become of an [`Account`].
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum AccountState {
    Exists,
    /// The user was deleted. Another one may have its name.
    Deleted,
    /// The store was loaded from a later snapshot, in which a user of that name has another password. It may or may not
    /// be the same user.
    Unknown,
}

impl Account {
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }
}

impl AuthStore {
    pub fn account(&self, name: Arc<str>) -> Account {
        let password = self.user(&name).map(|user| user.password.clone()).unwrap_or_default();
        Account { name, revision: self.revision, password }
    }

    pub fn account_state(&self, account: &Account) -> AccountState {
        match self.user(&account.name).filter(|user| user.added_at <= account.revision) {
            None => AccountState::Deleted,
            Some(user) if self.loaded_at > account.revision && user.password != account.password => {
                AccountState::Unknown
            }
            Some(_) => AccountState::Exists,
        }
    }

    /// Returns whether the user still has the account's password. Setting the same one, or recreating the user with it,
    /// counts as a change.
    pub fn has_same_password(&self, account: &Account) -> bool {
        let known_since = account.revision.max(self.loaded_at);
        self.user(&account.name)
            .is_some_and(|user| user.password == account.password && user.password_since <= known_since)
    }
}

//! Checks a stream's permission to watch keys, both for new watchers and after users or roles have changed (W-7).
//!
//! A new watcher needs valid credentials. An existing one needs only the current permissions of the user that created
//! it, so it outlives its token. It does not pass to a later user with the same name.

use std::sync::Arc;

use cetera_state::auth::{Account, AccountState, AuthStore, Requirement};

use crate::access::NodeAccess;
use crate::caller::{Caller, User};
use crate::context::Context;
use crate::status::Error;

/// The client of a watch stream.
pub(super) struct Subscriber {
    pub(super) caller: Caller,
    /// The user that the caller has logged in as. `None` if all its watchers were created while auth was disabled.
    account: Option<Account>,
}

/// The identity of a stream's client after users or roles have changed.
pub(super) enum Standing {
    User(User),
    Deleted,
    /// The stream's credentials identify no user, but a new login may.
    MustLogIn(Error),
}

impl Standing {
    /// Returns the error if the client may not watch these keys.
    pub(super) fn denial(&self, auth: &AuthStore, key: &[u8], range_end: &[u8]) -> Option<Error> {
        match self {
            Standing::User(user) => {
                auth.check(user.identity(auth), Requirement::Read { key, range_end }).err().map(Error::from)
            }
            Standing::Deleted => Some(Error::PermissionDenied),
            Standing::MustLogIn(error) => Some(*error),
        }
    }
}

impl Subscriber {
    pub(super) fn new(caller: Caller) -> Subscriber {
        Subscriber { caller, account: None }
    }

    /// Checks that the client may create a watcher.
    pub(super) fn check_new<N: NodeAccess>(
        &mut self,
        cx: &Context<N>,
        key: &[u8],
        range_end: &[u8],
    ) -> Result<(), Error> {
        if cx.published.auth.is_enabled() {
            self.log_in(cx, Requirement::Read { key, range_end })?;
        }
        Ok(())
    }

    pub(super) fn is_clientv3(&self) -> bool {
        self.caller.is_clientv3
    }

    pub(super) fn has_logged_in(&self) -> bool {
        self.account.is_some()
    }

    /// Returns the auth revision of the client's token, if that is signed.
    pub(super) fn token_revision<N: NodeAccess>(&self, cx: &Context<N>) -> Option<u64> {
        cx.logins.claimed_revision(self.caller.token()?)
    }

    /// Returns the user whose permissions apply to the existing watchers. Call this only while auth is enabled.
    pub(super) fn standing<N: NodeAccess>(&mut self, cx: &Context<N>) -> Standing {
        let auth = &cx.published.auth;
        let name = match self.account.as_ref().map(|account| (account.name(), auth.account_state(account))) {
            None => self.log_in(cx, Requirement::Login),
            Some((name, AccountState::Exists)) => Ok(self.remember(auth, Arc::clone(name))),
            Some((_, AccountState::Unknown)) => Err(Error::InvalidAuthToken),
            Some((_, AccountState::Deleted)) => return Standing::Deleted,
        };
        name.map_or_else(Standing::MustLogIn, |name| Standing::User(User { name, auth_revision: None }))
    }

    /// Identifies the caller, and remembers its user if it has the permission `need`.
    fn log_in<N: NodeAccess>(&mut self, cx: &Context<N>, need: Requirement<'_>) -> Result<Arc<str>, Error> {
        let (auth, user) = (&cx.published.auth, cx.identify(&self.caller)?);
        auth.check(user.identity(auth), need)?;
        Ok(self.remember(auth, user.name))
    }

    fn remember(&mut self, auth: &AuthStore, name: Arc<str>) -> Arc<str> {
        Arc::clone(self.account.insert(auth.account(name)).name())
    }
}

/// Returns the reason for a rejected or canceled watcher, formatted as Go formats a gRPC error.
pub(super) fn rejection(error: Error) -> String {
    let (code, text) = error.row();
    format!("rpc error: code = {code:?} desc = {text}")
}

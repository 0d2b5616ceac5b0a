//! Groups requests by auth token. Members authorize each request with the caller's own token.
//!
//! **Invariant:** watches and keep-alive streams are shared only among callers with the same token, or with none.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use cetera_etcd::Client;
use http::HeaderMap;

use super::renew::Renewals;
use super::watch::Shares;

/// Dead entries are pruned each time the table grows by this many.
const NEW_MAX: usize = 64;

pub(super) struct Caller {
    pub(super) watches: Shares,
    pub(super) renewals: Renewals,
}

pub(super) struct Callers {
    client: Client,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    callers: HashMap<Key, Weak<Caller>>,
    /// The size at which to prune next.
    limit: usize,
}

#[derive(Clone, Eq, Hash, PartialEq)]
struct Key {
    token: Option<String>,
    wants_leader: bool,
}

impl Key {
    fn of(headers: &HeaderMap) -> Key {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        // etcd accepts both headers.
        let token = text("token").or_else(|| text("authorization")).map(str::to_string);
        Key { token, wants_leader: text("hasleader") == Some("true") }
    }
}

impl Callers {
    pub(super) fn new(client: Client) -> Callers {
        Callers { client, known: Mutex::default() }
    }

    pub(super) fn client(&self, headers: &HeaderMap) -> Client {
        self.client_for(&Key::of(headers))
    }

    fn client_for(&self, key: &Key) -> Client {
        let client = match &key.token {
            Some(token) => self.client.with_token_raw(Some(token)),
            None => self.client.clone(),
        };
        if key.wants_leader { client.require_leader() } else { client }
    }

    /// Returns the state shared by streams with the token in `headers`.
    pub(super) fn of(&self, headers: &HeaderMap) -> Arc<Caller> {
        let key = Key::of(headers);
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(caller) = known.callers.get(&key).and_then(Weak::upgrade) {
            return caller;
        }
        if known.callers.len() >= known.limit {
            known.callers.retain(|_, caller| caller.strong_count() > 0);
            known.limit = known.callers.len() + NEW_MAX;
        }
        let client = self.client_for(&key);
        let (watches, renewals) = (Shares::new(client.clone()), Renewals::new(client));
        let caller = Arc::new(Caller { watches, renewals });
        known.callers.insert(key, Arc::downgrade(&caller));
        caller
    }
}

//! Implements leader election, in which the oldest candidate is the leader.

use super::layout::{Layout, directory, leader};
use super::waiter::{Claim, Waiter, own_key};
use super::{Holder, Observer, Session};
use crate::{Client, Compare, Error, Header, IntoBytes, KeyValue, LeaseLost, Put, Txn};
use ::bytes::Bytes;
use std::time::Duration;

/// A leader election.
///
/// The oldest candidate is the leader until it resigns or loses its session, and then the next candidate takes over.
/// Interoperates with Go's `concurrency.Election`.
///
/// ```
/// # cetera_testing::example! { |client|
/// let election = client.election("/scheduler/leader");
/// let leadership = election.campaign("host-7").await?;
/// // This host is now the leader. Any client can look it up:
/// println!("the leader is {}", election.leader().await?.value_str());
/// leadership.resign().await?;
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Election {
    holder: Holder,
    prefix: Bytes,
}

impl Client {
    /// Returns a handle to the election `name`, with a dedicated session. Use [`Election::new`] to share a session.
    pub fn election(&self, name: impl IntoBytes) -> Election {
        Election::new(self, name)
    }
}

impl Election {
    /// Creates a handle to the election `name`.
    ///
    /// Pass `&session` to share a session, or `&client` to use a dedicated one.
    pub fn new(holder: impl Into<Holder>, name: impl IntoBytes) -> Election {
        Election { holder: holder.into(), prefix: directory(name) }
    }

    /// Sets the TTL of the dedicated session, which is how long the leadership outlives a crashed leader.
    ///
    /// The default is [`Session::DEFAULT_TTL`]. A shared session keeps its own TTL.
    #[must_use]
    pub fn with_ttl(self, ttl: Duration) -> Election {
        Election { holder: self.holder.with_ttl(ttl), ..self }
    }

    /// Joins the election and waits to become the leader.
    ///
    /// `proposal` is the value that observers see, typically the candidate's name or address. Transient errors are
    /// retried while the session is alive.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if the session is lost, or [`Error::Unreachable`] if the initial request cannot
    /// reach a server.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Dropping its future withdraws the candidate, and the next call joins at the
    /// back.
    pub async fn campaign(&self, proposal: impl IntoBytes) -> Result<Leadership, Error> {
        let (proposal, session) = (proposal.into_bytes(), self.holder.session().await?);
        let claim = Claim {
            key: own_key(&self.prefix, &session),
            value: proposal.clone(),
            prefix: self.prefix.clone(),
            layout: Layout::Lock,
        };
        let leadership = Leadership { waiter: Waiter::wait_for(&session, claim).await? };
        if leadership.waiter.kv.value != proposal {
            // The session already had a candidate key, with a different value.
            leadership.proclaim(proposal).await?;
        }
        Ok(leadership)
    }

    /// Returns the leader's key and value.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoElected`] if there is no leader.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn leader(&self) -> Result<KeyValue, Error> {
        let found = leader(self.holder.client(), &self.prefix).await?;
        found.into_iter().next().ok_or(Error::NoElected)
    }

    /// Returns a stream of the current leader and of each later change of leader or value.
    pub fn observe(&self) -> Observer {
        Observer::new(self.holder.client().clone(), self.prefix.clone())
    }

    /// Resumes a leadership from its [`Leadership::key`] and [`Leadership::revision`].
    ///
    /// Use this in a process that restarted and kept its lease.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotElected`] if that key is no longer the leader.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn resume(&self, key: impl IntoBytes, revision: i64) -> Result<Leadership, Error> {
        let (key, session) = (key.into_bytes(), self.holder.session().await?);
        let key_lock = session.key_locks().lock(&key).await;
        let tenure = session.tenure(&key);
        let found = leader(session.client(), &self.prefix).await?;
        let header = found.header;
        let leads = |kv: &KeyValue| kv.key == key && kv.create_revision == revision && !tenure.was_released(revision);
        let kv = found.into_iter().find(leads).ok_or(Error::NotElected)?;
        Ok(Leadership { waiter: Waiter::resume(&session, key_lock, tenure, kv, header) })
    }
}

/// A guard that represents the leadership of an [`Election`].
///
/// Dropping it resigns in the background. Call [`Leadership::resign`] to wait for the resignation.
///
/// ```
/// # cetera_testing::example! { |client|
/// let leadership = client.election("/scheduler/leader").campaign("host-7").await?;
/// tokio::select! {
///     reason = leadership.lost() => println!("leadership lost: {reason}"),
///     () = work() => leadership.resign().await?,
/// }
/// # async fn work() {}
/// # }
/// ```
#[derive(Debug)]
#[must_use = "dropping this value resigns the leadership"]
pub struct Leadership {
    waiter: Waiter,
}

impl Leadership {
    /// Changes the leader's value without a new election.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotElected`] if the leadership was lost.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](crate#cancel-safety).
    pub async fn proclaim(&self, proposal: impl IntoBytes) -> Result<Header, Error> {
        let put = Put::new(self.key(), proposal).lease(self.session());
        let response = self.session().client().execute(Txn::new().when(self.is_leader()).then(put)).await?;
        if response.succeeded { Ok(response.header) } else { Err(Error::NotElected) }
    }

    /// Resigns and waits until the next candidate can take over. If the request fails, it is retried in the background.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if the leadership was already lost.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the release completes in the background, but its result is lost.
    pub async fn resign(self) -> Result<(), Error> {
        self.waiter.leave().await
    }

    /// Waits until the session is lost or the key is deleted, and returns the reason.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LeaseLost {
        self.waiter.lost().await
    }

    /// Returns a transaction condition that is true while this candidate is the leader.
    pub fn is_leader(&self) -> Compare {
        self.waiter.exists()
    }

    /// Returns the leader's key.
    pub fn key(&self) -> &Bytes {
        &self.waiter.kv.key
    }

    /// Returns the creation revision of the leader's key. It increases with each leader, so it can serve as a fencing
    /// token.
    pub fn revision(&self) -> i64 {
        self.waiter.kv.create_revision
    }

    /// Returns the header of the response that confirmed the leadership.
    pub fn header(&self) -> Header {
        self.waiter.header
    }

    /// Returns the leader's session.
    pub fn session(&self) -> &Session {
        &self.waiter.session
    }
}

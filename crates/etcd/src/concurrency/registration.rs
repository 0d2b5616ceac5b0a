//! Keeps a key present for as long as its owner is running.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::bytes::Bytes;
use tokio::task::JoinSet;
use tracing::{debug, info, warn};

use super::ownership::gone;
use super::wait::commit_idempotent;
use crate::sync::lock;
use crate::time::sleep;
use crate::{Client, Error, IntoBytes, Lease, Put, Txn};

/// The minimum interval between attempts to write the key.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The delay after the server has rejected the write.
const REJECTION_DELAY: Duration = Duration::from_secs(5);

impl Client {
    /// Writes a key that exists while the returned value is alive, and for up to `ttl` after a crash.
    ///
    /// If the lease is lost or the key is deleted, the client writes the key again as soon as it can.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let registration = client.register("/workers/7", "ready", std::time::Duration::from_secs(10)).await?;
    /// // …
    /// registration.deregister().await?;
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the error of the first write. Later errors are logged and retried.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If its future is dropped, the key is deleted in the background.
    pub async fn register(
        &self,
        key: impl IntoBytes,
        value: impl IntoBytes,
        ttl: Duration,
    ) -> Result<Registration, Error> {
        let (key, value) = (key.into_bytes(), value.into_bytes());
        let entry = Arc::new(Entry { client: self.clone(), key, value, ttl, state: Mutex::default() });
        let mut registration = Registration { entry: Arc::clone(&entry), task: JoinSet::new() };
        let lease = entry.write().await?;
        registration.task.spawn(entry.maintain(lease));
        Ok(registration)
    }
}

/// A key that survives the loss of its lease, created by [`Client::register`].
///
/// Dropping it deletes the key in the background.
#[derive(Debug)]
#[must_use = "dropping the registration deletes its key"]
pub struct Registration {
    entry: Arc<Entry>,
    task: JoinSet<()>,
}

impl Registration {
    /// Returns `false` from when the client notices that the key or its lease is gone until it has written it again.
    pub fn is_registered(&self) -> bool {
        let state = lock(&self.entry.state);
        state.is_written && state.lease.as_ref().is_some_and(|lease| lease.is_alive())
    }

    /// Deletes the key, unless another client has overwritten it, and waits for confirmation.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. The renewals stop when its future is first polled. If it is then dropped, the
    /// keys may remain until the lease expires.
    pub async fn deregister(mut self) -> Result<(), Error> {
        self.task.shutdown().await;
        let Some(lease) = lock(&self.entry.state).lease.clone() else { return Ok(()) };
        lease.revoke().await
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut state = lock(&self.entry.state);
        state.is_dropped = true;
        if let Some(lease) = state.lease.take() {
            lease.revoke_in_background();
        }
    }
}

#[derive(Debug)]
struct Entry {
    client: Client,
    key: Bytes,
    value: Bytes,
    ttl: Duration,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The lease of the latest write, which may still be in flight.
    lease: Option<Arc<Lease>>,
    is_written: bool,
    is_dropped: bool,
}

impl Entry {
    async fn maintain(self: Arc<Entry>, mut lease: Arc<Lease>) {
        let key = &self.key;
        loop {
            let mut delay = sleep(RETRY_DELAY);
            tokio::select! {
                _ = lease.lost() => {}
                // Overwriting does not count, or two owners of one key would take it from each other forever.
                Ok(()) = gone(&self.client, lease.subscribe(), key, |_| true) => {}
            }
            lock(&self.state).is_written = false;
            warn!(?key, "registration lost; registering again");
            lease = loop {
                delay.await;
                delay = sleep(RETRY_DELAY);
                match self.write().await {
                    Ok(lease) => break lease,
                    Err(error) if error.is_transient() || error == Error::LeaseNotFound => {
                        debug!(?key, %error, "failed to register; retrying");
                    }
                    Err(error) => {
                        warn!(?key, %error, "failed to register; retrying");
                        delay = sleep(REJECTION_DELAY);
                    }
                }
            };
            info!(?key, "registered again");
        }
    }

    /// Writes the key, with a new lease if necessary.
    async fn write(&self) -> Result<Arc<Lease>, Error> {
        let current = lock(&self.state).lease.clone();
        let lease = match current.filter(|lease| lease.is_alive()) {
            Some(lease) => lease,
            None => Arc::new(self.client.lease(self.ttl).await?),
        };
        match &mut *lock(&self.state) {
            State { is_dropped: true, .. } => return Err(Error::Canceled),
            state => state.lease = Some(Arc::clone(&lease)),
        }
        let put = Txn::new().then(Put::new(&self.key, &self.value).lease(&*lease));
        let written = commit_idempotent(&self.client, &put, &mut false).await;
        if written == Err(Error::LeaseNotFound) {
            lease.report_ended();
        }
        lock(&self.state).is_written = written.is_ok();
        written.map(|_| lease)
    }
}

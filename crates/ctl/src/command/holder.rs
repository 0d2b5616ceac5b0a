//! Acquires, holds and releases a lock or a leadership for `lock` and `elect`, and explains its loss.

use crate::connect::{Session, in_background, rpc, show};
use crate::job::signals::{Signals, exit_by};
use crate::printer::Output;
use bytes::Bytes;
use cetera_args::exit::Exit;
use cetera_args::warn_always;
use cetera_etcd::{Error, LeaseLost, concurrency};
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// After a signal, how long the holder tries to delete its key before it leaves that to the lease.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a holder reads its key after it has been denied a watch.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// etcdctl catches these signals even if its parent ignores them, so `kill -INT` works on a script's background job.
const ETCDCTL_SIGNALS: [Signal; 2] = [Signal::INT, Signal::TERM];

/// The words for the thing that is held.
pub(super) struct Subject {
    pub(super) name: &'static str,
    /// etcdctl's error for a lease that is gone.
    pub(super) expired: &'static str,
}

pub(super) struct Holder<'a> {
    session: &'a Session,
    subject: &'static Subject,
    pub(super) lease: concurrency::Session,
    pub(super) signals: Signals,
}

impl<'a> Holder<'a> {
    pub(super) async fn new(session: &'a Session, subject: &'static Subject, ttl: Duration) -> Result<Self, Exit> {
        let client = session.without_timeout();
        let lease = rpc::pace(|| concurrency::Session::with_ttl(&client, ttl)).await.map_err(rpc::Error::from)?;
        // Until now, signals have their default effect, which also ends the wait for an unreachable server.
        Ok(Holder { session, subject, lease, signals: Signals::catch(&ETCDCTL_SIGNALS)? })
    }

    /// Waits for `acquiring`. After a signal, leaves the queue and fails.
    pub(super) async fn acquire<T>(&mut self, acquiring: impl Future<Output = Result<T, Error>>) -> Result<T, Exit> {
        let acquired = tokio::select! {
            acquired = acquiring => Some(acquired),
            _ = self.signals.first() => None,
        };
        match acquired.filter(|_| self.signals.received().is_none()) {
            Some(Ok(guard)) => Ok(guard),
            Some(Err(Error::LeaseLost)) => Err(match self.diagnose().await {
                Loss::Lease(LeaseLost::Ended) => rpc::concurrency_error(Error::LeaseLost),
                loss => Exit::error(format!("stopped waiting for the {}: {}", self.subject.name, self.cause(&loss))),
            }),
            Some(Err(error)) => Err(rpc::concurrency_error(error)),
            None => {
                // The canceled attempt deletes its key in the background. If that fails, the lease expires.
                let _ = timeout(RELEASE_TIMEOUT, self.lease.settled()).await;
                Err(Exit::error("context canceled"))
            }
        }
    }

    /// Prints the held key and waits for a signal. Fails if the key is lost first.
    pub(super) async fn hold(&mut self, key: &Bytes, lost: impl Future<Output = LeaseLost>) -> Result<(), Exit> {
        let (lease, format) = (&self.lease, self.session.format);
        let announce = async {
            let held = rpc::get(lease.client(), key.clone()).await?;
            if !held.kvs.is_empty() {
                in_background(move || show(format, &Output::Get(&held))).await?;
            }
            std::future::pending().await
        };
        let loss = tokio::select! {
            failed = announce => return failed,
            _ = self.signals.first() => return Ok(()),
            loss = Loss::wait(lease, key, lost) => loss,
        };
        Err(Exit::error(match loss {
            Loss::Lease(LeaseLost::Ended) => self.subject.expired.to_owned(),
            loss => self.describe(&loss),
        }))
    }

    /// Waits for `releasing`. Fails with [`Unreleased::Lost`] if the key was no longer held.
    pub(super) async fn release(
        &mut self,
        releasing: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Unreleased> {
        let was_alive = self.lease.is_alive();
        let released = tokio::select! {
            released = releasing => released,
            () = async { self.signals.first().await; sleep(RELEASE_TIMEOUT).await } => Err(Error::DeadlineExceeded),
        };
        let no_response = || format!("no response from {}", self.session.endpoints.join(", "));
        let cause = match released {
            Ok(()) => return Ok(()),
            Err(Error::LeaseLost) => match self.diagnose().await {
                Loss::Lease(LeaseLost::NotRenewed) if was_alive => no_response(),
                loss => return Err(Unreleased::Lost(self.describe(&loss))),
            },
            Err(Error::DeadlineExceeded) => no_response(),
            Err(error) => rpc::Error::from(error).to_string(),
        };
        let name = self.subject.name;
        Err(Unreleased::Failed(format!("cannot release the {name}: {cause}; it ends when its lease runs out")))
    }

    /// Succeeds after the signals on which etcdctl succeeds. Any other signal takes its default effect.
    pub(super) fn finish(mut self) -> Result<(), Exit> {
        self.signals.received().filter(|signal| !ETCDCTL_SIGNALS.contains(signal)).map(exit_by).map_or(Ok(()), Err)
    }

    /// Describes the loss of the held key.
    pub(super) fn describe(&self, loss: &Loss) -> String {
        let verb = if matches!(loss, Loss::Key | Loss::Lease(LeaseLost::Ended)) { "lost" } else { "presumed lost" };
        format!("{} {verb}: {}", self.subject.name, self.cause(loss))
    }

    fn cause(&self, loss: &Loss) -> String {
        let lease = self.lease.lease();
        match loss {
            Loss::Key => "its key was deleted".to_owned(),
            Loss::Lease(LeaseLost::Ended) => format!("lease {:016x} expired or was revoked", lease.id().get()),
            Loss::Lease(LeaseLost::NotRenewed) => self.session.unanswered_renewals(lease),
            Loss::Lease(refused) => refused.to_string(),
        }
    }

    /// Finds the reason for [`Error::LeaseLost`].
    async fn diagnose(&self) -> Loss {
        if !self.lease.is_alive() {
            return Loss::Lease(self.lease.lost().await);
        }
        // The key is gone, and the next renewal, which would show whether the lease is too, may be seconds away.
        match rpc::quietly(self.session.client.time_to_live(&self.lease)).await {
            Err(Error::LeaseNotFound) => Loss::Lease(LeaseLost::Ended),
            _ => Loss::Key,
        }
    }
}

/// Lets the lease expire instead of revoking it, as etcdctl does.
impl Drop for Holder<'_> {
    fn drop(&mut self) {
        self.lease.clone().orphan();
    }
}

/// The reason that a release did not succeed, with its message.
pub(super) enum Unreleased {
    Lost(String),
    Failed(String),
}

impl From<Unreleased> for Exit {
    fn from((Unreleased::Lost(text) | Unreleased::Failed(text)): Unreleased) -> Exit {
        Exit::error(text)
    }
}

/// The reason that a key is no longer held.
pub(super) enum Loss {
    Key,
    Lease(LeaseLost),
}

impl Loss {
    /// Waits for `lost`, which watches the `key` that `lease` holds.
    pub(super) async fn wait(lease: &concurrency::Session, key: &Bytes, lost: impl Future<Output = LeaseLost>) -> Loss {
        match lost.await {
            LeaseLost::Ended if lease.is_alive() => Loss::Key,
            // The user still holds a key that it may not read, and the permission may come back.
            LeaseLost::Refused(error) if lease.is_alive() => {
                let text =
                    format!("cannot watch the held key ({error}); a deletion is noticed only while it is readable");
                tokio::task::spawn_blocking(move || warn_always(text));
                tokio::select! {
                    biased;
                    reason = lease.lost() => Loss::Lease(reason),
                    () = poll_until_deleted(lease, key) => Loss::Key,
                }
            }
            reason => Loss::Lease(reason),
        }
    }
}

async fn poll_until_deleted(lease: &concurrency::Session, key: &Bytes) {
    let read = async || lease.client().get(key).keys_only().await;
    while !rpc::quietly(read()).await.is_ok_and(|found| found.iter().next().is_none()) {
        sleep(POLL_INTERVAL).await;
    }
}

//! Detects that the key behind a guard is gone, whether its lease ended or another client deleted it.

use std::sync::Mutex;
use std::time::Duration;

use ::bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{debug, warn};

use super::Session;
use super::wait::{back_off, deletion};
use crate::client::State;
use crate::sync::lock;
use crate::time::sleep;
use crate::{Client, Error, KeyValue, LeaseId, LeaseLost};

/// The longest time by which checking the lease delays the report of a deleted key.
const LEASE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay after an unexpected error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Watches one key, starting with the first call to [`Ownership::lost`].
///
/// The watch runs in a task, so it makes progress even if a `select!` loop keeps canceling that call.
#[derive(Debug, Default)]
pub(super) struct Ownership(Mutex<Option<Watching>>);

#[derive(Debug)]
struct Watching {
    loss: watch::Receiver<Option<Loss>>,
    _task: JoinSet<()>,
}

#[derive(Clone, Debug)]
enum Loss {
    Key,
    Lease,
    Permission(Error),
}

impl Ownership {
    /// Waits until the session is lost or the key that was created at the revision `created` is gone.
    pub(super) async fn lost(&self, session: &Session, key: &Bytes, created: i64) -> LeaseLost {
        let mut loss = self.watch(session, key, created);
        let loss = tokio::select! {
            biased;
            reason = session.lost() => return reason,
            Some(loss) = async { loss.wait_for(Option::is_some).await.ok()?.clone() } => loss,
        };
        match loss {
            Loss::Key => {}
            // A recipe with a dedicated session must replace it before the next attempt.
            Loss::Lease => session.lease().report_ended(),
            Loss::Permission(error) => return LeaseLost::Refused(error),
        }
        LeaseLost::Ended
    }

    /// Returns the result of the watch. Starts it on the first call, and again if its runtime has shut down.
    fn watch(&self, session: &Session, key: &Bytes, created: i64) -> watch::Receiver<Option<Loss>> {
        let mut watching = lock(&self.0);
        watching.take_if(|Watching { loss, .. }| loss.has_changed().is_err() && loss.borrow().is_none());
        let start = || {
            let ((sender, loss), mut task, lease) = (watch::channel(None), JoinSet::new(), session.lease());
            let lost = watch_key(session.client().clone(), lease.id(), lease.subscribe(), key.clone(), created);
            let runtime = Handle::try_current().unwrap_or_else(|_| lease.runtime.clone());
            task.spawn_on(async move { drop(sender.send_replace(Some(lost.await))) }, &runtime);
            Watching { loss, _task: task }
        };
        watching.get_or_insert_with(start).loss.clone()
    }
}

async fn watch_key(client: Client, lease: LeaseId, state: watch::Receiver<State>, key: Bytes, created: i64) -> Loss {
    if let Err(error) = gone(&client, state, &key, |kv| kv.create_revision == created).await {
        return Loss::Permission(error);
    }
    if client.with_timeout(LEASE_CHECK_TIMEOUT).time_to_live(lease).await == Err(Error::LeaseNotFound) {
        return Loss::Lease;
    }
    warn!(?key, "a held key was deleted");
    Loss::Key
}

/// Waits until `key` is missing or fails `is_same`. Retries every error except a denied permission.
///
/// A watch without events can miss a restore, so this reads the key again whenever the key's `lease` reconnects.
pub(super) async fn gone(
    client: &Client,
    mut lease: watch::Receiver<State>,
    key: &Bytes,
    is_same: impl Fn(&KeyValue) -> bool,
) -> Result<(), Error> {
    loop {
        let connections = lease.borrow().connections;
        let reconnected = async { lease.wait_for(|lease| lease.connections != connections).await.is_ok() };
        let waited = match client.get(key).keys_only().await {
            Ok(found) if !found.iter().any(&is_same) => return Ok(()),
            Ok(found) => tokio::select! {
                deleted = deletion(client, key, found.revision()) => deleted,
                true = reconnected => Ok(()),
            },
            Err(error) => Err(error),
        };
        let Err(error) = waited else { continue };
        match back_off(error).await {
            Ok(()) => {}
            Err(error @ Error::PermissionDenied) => return Err(error),
            Err(error) => {
                debug!(?key, %error, "failed to watch a held key; retrying");
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

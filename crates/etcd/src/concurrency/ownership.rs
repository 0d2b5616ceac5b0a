//! Detects that the key behind a guard is gone, whether its lease ended or another client deleted it.

use std::sync::OnceLock;
use std::time::Duration;

use ::bytes::Bytes;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::Session;
use super::wait::{back_off, deletion};
use crate::{Client, Error, KeyValue, LeaseId, LeaseLost};

/// The longest time by which checking the lease delays the report of a deleted key.
const LEASE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay after an unexpected error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Watches one key, starting with the first call to [`Ownership::lost`].
///
/// The watch runs in a task, so it makes progress even if a `select!` loop keeps canceling that call.
#[derive(Debug, Default)]
pub(super) struct Ownership(OnceLock<(watch::Receiver<Option<Loss>>, JoinSet<()>)>);

#[derive(Clone, Debug)]
enum Loss {
    Key,
    Lease,
    Permission(Error),
}

impl Ownership {
    /// Waits until the session is lost or the key that was created at the revision `created` is gone.
    pub(super) async fn lost(&self, session: &Session, key: &Bytes, created: i64) -> LeaseLost {
        let (loss, _) = self.0.get_or_init(|| {
            let ((sender, loss), mut task) = (watch::channel(None), JoinSet::new());
            let watching = watch_key(session.client().clone(), session.into(), key.clone(), created);
            task.spawn_on(async move { drop(sender.send_replace(Some(watching.await))) }, &session.lease().runtime);
            (loss, task)
        });
        let mut loss = loss.clone();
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
}

async fn watch_key(client: Client, lease: LeaseId, key: Bytes, created: i64) -> Loss {
    if let Err(error) = gone(&client, &key, |kv| kv.create_revision == created).await {
        return Loss::Permission(error);
    }
    if client.with_timeout(LEASE_CHECK_TIMEOUT).time_to_live(lease).await == Err(Error::LeaseNotFound) {
        return Loss::Lease;
    }
    warn!(?key, "a held key was deleted");
    Loss::Key
}

/// Waits until `key` is missing or fails `is_same`. Retries every error except a denied permission.
pub(super) async fn gone(client: &Client, key: &Bytes, is_same: impl Fn(&KeyValue) -> bool) -> Result<(), Error> {
    loop {
        let waited = match client.get(key).keys_only().await {
            Ok(found) if !found.iter().any(&is_same) => return Ok(()),
            Ok(found) => deletion(client, key, found.revision()).await,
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

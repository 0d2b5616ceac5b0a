//! Holds the result of a connection's probes, which `probe.rs` runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Instant;

use ::bytes::Bytes;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::sync::lock;

/// The result of probing one connection.
#[derive(Debug, Default)]
pub(crate) struct Health {
    pub(super) stalled: watch::Sender<bool>,
    /// The start time and the task of the latest probe.
    pub(super) probe: Mutex<Option<(Instant, AbortHandle)>>,
    pub(super) is_learner: AtomicBool,
    pub(super) is_proxy: OnceLock<bool>,
    /// A key that the client has permission to read, if one is known.
    pub(crate) readable_key: Mutex<Option<Bytes>>,
}

impl Health {
    pub(crate) fn is_stalled(&self) -> bool {
        *self.stalled.borrow()
    }

    /// Waits until the connection is stalled.
    pub(crate) async fn stalled(&self) {
        // `self` owns the sender, so the channel cannot be closed.
        let _ = self.stalled.subscribe().wait_for(|&stalled| stalled).await;
    }

    /// Returns whether the endpoint is a gRPC proxy, once a probe has found out.
    pub(crate) fn is_proxy(&self) -> Option<bool> {
        self.is_proxy.get().copied()
    }

    /// Returns `true` if the latest probe has completed, and was not rejected by a learner.
    pub(crate) fn has_responded(&self) -> bool {
        !self.is_learner.load(Ordering::Relaxed)
            && lock(&self.probe).as_ref().is_some_and(|(_, task)| task.is_finished())
    }
}

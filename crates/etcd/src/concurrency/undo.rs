//! Keeps a dequeue from overtaking the item that a canceled one is still returning.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::watch;

use crate::time::timeout;

/// The longest wait, so that a request to a stalled member does not stop the consumer.
const MAX_WAIT: Duration = Duration::from_secs(20);

/// The unfinished requests of a queue handle whose callers are gone.
#[derive(Debug, Default)]
pub(super) struct Undos(watch::Sender<()>);

/// Held by a request until its item has been delivered or returned.
#[derive(Clone, Default)]
pub(super) struct Ticket(Arc<OnceLock<watch::Receiver<()>>>);

/// Held by the caller of a request. Once it is dropped, other calls wait for the request's [`Ticket`].
pub(super) struct Caller<'a>(&'a Undos, Ticket);

impl Undos {
    pub(super) fn begin(&self) -> (Caller<'_>, Ticket) {
        let ticket = Ticket::default();
        (Caller(self, ticket.clone()), ticket)
    }

    pub(super) async fn finished(&self) {
        let _ = timeout(MAX_WAIT, self.0.closed()).await;
    }
}

impl Drop for Caller<'_> {
    fn drop(&mut self) {
        let Caller(Undos(undos), Ticket(ticket)) = self;
        ticket.get_or_init(|| undos.subscribe());
    }
}

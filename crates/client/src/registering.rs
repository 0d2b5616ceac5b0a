//! Tracks watches that the server has not yet registered.
//!
//! [`Client::watch`](crate::Client::watch) returns immediately. Later writes from the same client wait until the watch
//! is registered, so that it cannot miss them.

use crate::Error;
use cetera_etcd::raw::RawWatcher;
use cetera_etcd::time::timeout;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Waker};
use std::time::Duration;

type Created = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The pending watch registrations.
#[derive(Default)]
pub(crate) struct Registering(Mutex<Vec<Created>>);

impl Registering {
    fn take(&self) -> Vec<Created> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn add(&self, watcher: &RawWatcher) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() == all.capacity() {
            // A client that never writes would otherwise remember every watch.
            all.retain_mut(|created| created.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        }
        all.push(Box::pin(watcher.created()));
    }

    /// Waits until every pending watch has been registered, has ended, or has been dropped.
    pub(crate) async fn wait(&self, limit: Option<Duration>) -> Result<(), Error> {
        let all = self.take();
        if all.is_empty() {
            return Ok(());
        }
        let wait = async {
            for created in all {
                created.await;
            }
        };
        match limit {
            Some(limit) => timeout(limit, wait).await.map_err(|_| Error::deadline()),
            None => {
                wait.await;
                Ok(())
            }
        }
    }
}

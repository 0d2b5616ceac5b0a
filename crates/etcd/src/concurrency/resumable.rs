//! Lets a call continue where a canceled one stopped, so that it makes progress in a `select!` loop.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use std::{fmt, future, mem, thread};

use tokio::runtime::Handle;

use crate::sync::lock;
use crate::time::sleep_until;

/// How long a canceled call is kept.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
/// The most canceled calls that are kept.
const MAX_SUSPENDED: usize = 1024;

type Call<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The canceled calls of a handle and its clones. They are not polled, so they send no requests until they resume.
pub(super) struct Resumable<T>(Arc<Mutex<Suspended<T>>>);

struct Suspended<T> {
    /// The calls and their deadlines, oldest first.
    calls: VecDeque<(Instant, Call<T>)>,
    has_timer: bool,
}

impl<T: 'static> Resumable<T> {
    /// Continues a canceled call, or else runs the one that `start` returns. That call must not own a clone of `self`.
    pub(super) async fn run<F: Future<Output = T> + Send + 'static>(&self, start: impl FnOnce() -> F) -> T {
        let mut running = Running { owner: self, call: self.take() };
        let output = running.call.get_or_insert_with(|| Box::pin(start())).await;
        running.call = None;
        output
    }

    /// Returns the output of a canceled call if it is ready, and otherwise drops that call.
    pub(super) async fn take_ready(&self) -> Option<T> {
        let mut call = self.take()?;
        let poll = |cx: &mut Context<'_>| match call.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => Poll::Ready(None),
        };
        future::poll_fn(poll).await
    }

    fn take(&self) -> Option<Call<T>> {
        lock(&self.0).calls.pop_back().map(|(_, call)| call)
    }

    fn suspend(&self, call: Call<T>) {
        let Ok(runtime) = Handle::try_current() else { return };
        let mut suspended = lock(&self.0);
        if suspended.calls.len() >= MAX_SUSPENDED {
            return;
        }
        suspended.calls.push_back((Instant::now() + GRACE_PERIOD, call));
        if !mem::replace(&mut suspended.has_timer, true) {
            // A runtime that is shutting down drops the timer at once.
            drop(suspended);
            runtime.spawn(Timer(Arc::downgrade(&self.0)).run());
        }
    }
}

impl<T> Default for Resumable<T> {
    fn default() -> Resumable<T> {
        Resumable(Arc::new(Mutex::new(Suspended { calls: VecDeque::new(), has_timer: false })))
    }
}

impl<T> Clone for Resumable<T> {
    fn clone(&self) -> Resumable<T> {
        Resumable(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Resumable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resumable").finish_non_exhaustive()
    }
}

/// Suspends an unfinished call when it is dropped.
struct Running<'a, T: 'static> {
    owner: &'a Resumable<T>,
    call: Option<Call<T>>,
}

impl<T> Drop for Running<'_, T> {
    fn drop(&mut self) {
        if let Some(call) = self.call.take().filter(|_| !thread::panicking()) {
            self.owner.suspend(call);
        }
    }
}

/// Drops each suspended call at its deadline, and all of them if the runtime shuts down.
struct Timer<T>(Weak<Mutex<Suspended<T>>>);

impl<T> Timer<T> {
    async fn run(mut self) {
        while let Some(deadline) = self.expire() {
            sleep_until(deadline).await;
        }
        self.0 = Weak::new();
    }

    /// Drops the calls that are due, and returns the next deadline.
    fn expire(&self) -> Option<Instant> {
        let (shared, now) = (self.0.upgrade()?, Instant::now());
        let mut suspended = lock(&shared);
        let due = suspended.calls.partition_point(|(deadline, _)| *deadline <= now);
        let expired: Vec<_> = suspended.calls.drain(..due).collect();
        let next = suspended.calls.front().map(|(deadline, _)| *deadline);
        suspended.has_timer = next.is_some();
        // The next call must find either a suspended call or its undo.
        drop((expired, suspended));
        next
    }
}

impl<T> Drop for Timer<T> {
    fn drop(&mut self) {
        if let Some(shared) = self.0.upgrade() {
            let _calls = mem::replace(&mut *lock(&shared), Suspended { calls: VecDeque::new(), has_timer: false });
        }
    }
}

//! Implements a complete worker: concurrent handlers, retries, a dead-letter queue and graceful shutdown.

use std::fmt::{self, Display};
use std::future::{pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use ::bytes::Bytes;
use tokio::task::JoinSet;
use tracing::warn;

use super::dequeue::Dequeue;
use super::{Job, WorkQueue};
use crate::concurrency::layout::directory;
use crate::time::sleep;
use crate::{Error, IntoBytes};

/// The retry delay stops doubling at this value.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// How often [`Run::until_empty`] counts the items.
const EMPTY_CHECK_INTERVAL: Duration = Duration::from_millis(500);

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type Handler = Arc<dyn Fn(Arc<Job>) -> Boxed<Result<(), String>> + Send + Sync>;

impl WorkQueue {
    /// Returns a worker that calls `handler` for each job, in a task of its own. Await the worker to run it.
    ///
    /// If the handler returns `Ok`, the job is acknowledged. If it returns an error or panics, the item is delivered
    /// again after a [delay](Run::retry_delay), and after its [last attempt](Run::max_attempts), it moves to the
    /// [dead-letter queue](Run::dead_letter). [`Job::fail_permanently`] moves it there at once. Failures are logged as
    /// `tracing` warnings.
    ///
    /// A handler keeps running through an outage, and the worker then renews its claim if the cluster still has it.
    /// Otherwise, the item may be delivered again while the handler runs. To stop the handler instead, select on
    /// [`Job::lost`]. To fence its writes, use [`Job::is_owner`].
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// # async fn send_mail(_: &[u8]) -> std::io::Result<()> { Ok(()) }
    /// # let stop_requested = async {};
    /// let queue = client.work_queue("/mail");
    /// queue
    ///     .run(|job| async move { send_mail(&job.item().value).await })
    ///     .concurrency(8)
    ///     .shutdown_on(stop_requested)
    ///     .await?;
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The worker survives what [`WorkQueue::dequeue`] survives. After any other error from a dequeue, such as a denied
    /// permission, it waits for the running handlers and returns that error.
    ///
    /// # Cancel safety
    ///
    /// Dropping the worker's future aborts the running handlers, and their items are delivered again once no task holds
    /// their jobs. Use [`Run::shutdown_on`] to let them finish.
    pub fn run<F, E>(&self, handler: impl Fn(Arc<Job>) -> F + Send + Sync + 'static) -> Run
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        let handler: Handler = Arc::new(move |job| {
            let handling = handler(job);
            Box::pin(async move { handling.await.map_err(|error| error.to_string()) })
        });
        let dead_letter = self.backlog.dead_letter();
        let policy = Policy { handler, retry_delay: Duration::from_secs(1), max_attempts: 5, dead_letter };
        Run { queue: self.clone(), policy, concurrency: 1, until_empty: false, shutdown: Box::pin(pending()) }
    }
}

/// A worker and its settings, created by [`WorkQueue::run`].
#[must_use = "a worker does nothing unless awaited"]
pub struct Run {
    queue: WorkQueue,
    policy: Policy,
    concurrency: usize,
    until_empty: bool,
    shutdown: Boxed<()>,
}

struct Policy {
    handler: Handler,
    retry_delay: Duration,
    max_attempts: u32,
    /// The directory of the dead-letter queue.
    dead_letter: Bytes,
}

impl Run {
    /// Sets how many jobs may run at once. The default is 1. An item that waits for a retry does not count.
    pub fn concurrency(self, concurrency: usize) -> Run {
        Run { concurrency, ..self }
    }

    /// Sets the delay after an item's first failure. The default is one second.
    ///
    /// The delay doubles with each further attempt, but not beyond five minutes.
    pub fn retry_delay(mut self, delay: Duration) -> Run {
        self.policy.retry_delay = delay;
        self
    }

    /// Sets how often an item is [delivered](Job::deliveries) before it moves to the dead-letter queue. The default is
    /// 5.
    ///
    /// Deliveries to any worker count, so an item that crashes its workers is set aside too.
    pub fn max_attempts(mut self, attempts: u32) -> Run {
        self.policy.max_attempts = attempts;
        self
    }

    /// Names the work queue that receives an item after its last attempt. The default is `NAME/dead`.
    ///
    /// The move is atomic. If it fails, the item stays where it is, and the move is retried after the delay.
    pub fn dead_letter(mut self, name: impl IntoBytes) -> Run {
        self.policy.dead_letter = directory(name);
        self
    }

    /// Drains the worker when `signal` completes: it takes no more jobs, and returns when its current ones finish.
    #[doc(alias = "drain")]
    pub fn shutdown_on(self, signal: impl Future + Send + 'static) -> Run {
        Run { shutdown: Box::pin(async { drop(signal.await) }), ..self }
    }

    /// Also drains the worker when the queue has no items left, not even claimed ones or ones that wait for a retry.
    pub fn until_empty(self) -> Run {
        Run { until_empty: true, ..self }
    }

    async fn work(self) -> Result<(), Error> {
        let Run { queue, policy, concurrency, until_empty, shutdown } = self;
        let backlog = &queue.backlog;
        let emptied = async {
            while queue.backlog().await != Ok(0) {
                sleep(EMPTY_CHECK_INTERVAL).await;
            }
        };
        let mut shutdown = pin!(async {
            tokio::select! {
                () = shutdown => {}
                () = emptied, if until_empty => {}
            }
        });
        if concurrency == 0 || policy.max_attempts == 0 {
            return Err(Error::Invalid("the concurrency and the number of attempts must be at least 1".to_string()));
        }
        if policy.dead_letter == backlog.directory {
            return Err(Error::Invalid("a queue cannot be its own dead-letter queue".to_string()));
        }
        let (policy, mut running, mut result) = (Arc::new(policy), JoinSet::new(), Ok(()));
        let mut is_stopping = false;
        while !is_stopping && result.is_ok() {
            while running.try_join_next().is_some() {}
            let dequeue = Dequeue::new(backlog);
            let is_claiming = Arc::clone(&dequeue.is_claiming);
            let taking = async {
                if running.len() >= concurrency {
                    running.join_next().await;
                }
                dequeue.next().await
            };
            // A claim in flight counts as a delivery, so its job still runs.
            let stopped = poll_fn(|cx| {
                is_stopping = is_stopping || shutdown.as_mut().poll(cx).is_ready();
                if is_stopping && !is_claiming.load(Ordering::Relaxed) { Poll::Ready(()) } else { Poll::Pending }
            });
            let taken = tokio::select! {
                biased;
                () = stopped => break,
                taken = taking => taken,
            };
            result = taken.map(|job| drop(running.spawn(Arc::clone(&policy).process(job))));
        }
        while running.join_next().await.is_some() {}
        result
    }
}

impl IntoFuture for Run {
    type Output = Result<(), Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.work())
    }
}

impl fmt::Debug for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Run")
            .field("queue", &self.queue)
            .field("concurrency", &self.concurrency)
            .finish_non_exhaustive()
    }
}

impl Policy {
    async fn process(self: Arc<Policy>, mut job: Job) {
        job.dead_letter = self.dead_letter.clone();
        let job = Arc::new(job);
        tokio::select! {
            () = self.attempt(&job) => {}
            never = job.keep_claim() => match never {},
        }
        // The handler may have passed the job to another task, which must not keep the claim.
        job.finish(false);
    }

    async fn attempt(&self, job: &Arc<Job>) {
        let (key, attempt, last) = (&job.item().key, job.deliveries(), i64::from(self.max_attempts));
        if attempt <= last {
            match self.handle(job).await {
                Ok(()) if job.has_failed() => {}
                Ok(()) => {
                    if let Err(error) = job.remove(None).await {
                        warn!(?key, %error, "failed to acknowledge a job; it may run again");
                    }
                    return;
                }
                Err(error) => warn!(?key, attempt, ?error, "a job failed"),
            }
        }
        if job.is_finished() {
            return;
        }
        if attempt >= last || job.has_failed() {
            match job.fail_permanently().await {
                Ok(()) => return,
                Err(error) => warn!(?key, %error, "failed to move an item to the dead-letter queue"),
            }
        }
        if let Err(error) = job.postpone(delay_after(attempt, self.retry_delay)).await {
            warn!(?key, %error, "failed to delay the retry of a job");
        }
    }

    /// Runs the handler, and converts a panic to an error.
    async fn handle(&self, job: &Arc<Job>) -> Result<(), String> {
        let mut handling = pin!(async { (self.handler)(Arc::clone(job)).await });
        poll_fn(|cx| {
            let polled = catch_unwind(AssertUnwindSafe(|| handling.as_mut().poll(cx)));
            polled.unwrap_or_else(|_| Poll::Ready(Err("the handler panicked".to_string())))
        })
        .await
    }
}

fn delay_after(attempt: i64, first: Duration) -> Duration {
    first.saturating_mul(1 << (attempt - 1).clamp(0, 31)).min(MAX_RETRY_DELAY).max(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retry_delay_doubles_up_to_a_limit() {
        let seconds = |attempt, first| delay_after(attempt, Duration::from_secs(first)).as_secs();
        assert_eq!([1, 2, 3, 10, i64::MAX].map(|attempt| seconds(attempt, 1)), [1, 2, 4, 300, 300]);
        assert_eq!((seconds(3, 0), seconds(3, 3600)), (0, 3600));
    }
}

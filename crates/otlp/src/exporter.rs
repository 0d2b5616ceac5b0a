//! Runs the thread that sends batches of spans to the collector, one at a time.
//!
//! At startup and after a failure, the exporter sends an empty batch if it has no other. The warning about an absent
//! collector therefore appears and clears without sampled requests.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_log as log;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::collector::{Collector, Failure};
use crate::environment;
use crate::messages::Resource;
use crate::queue::Queue;

/// How long a span waits for its batch to fill.
const BATCH_DELAY: Duration = Duration::from_secs(1);
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A batch is dropped after failing for this long, in case it is the cause.
const RETRY_PERIOD: Duration = Duration::from_secs(60);
/// The longest that the remaining spans may delay a shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A running exporter. Dropping it sends the remaining spans, for at most a second.
pub struct Exporter {
    queue: Arc<Queue>,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Exporter {
    /// Starts exporting to `address`, with a queue of `bytes_max`.
    ///
    /// # Errors
    /// Fails if the thread cannot start. As in etcd, an invalid address only makes the exports fail.
    pub fn start(address: &str, service_name: &str, instance_id: &str, bytes_max: usize) -> io::Result<Exporter> {
        let queue = Arc::new(Queue::new(bytes_max));
        let mut task = Task {
            queue: Arc::clone(&queue),
            collector: Collector::new(address),
            resource: environment::resource(service_name, instance_id),
            backoff: BACKOFF_MIN,
            warned_at: None,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let thread = thread::Builder::new().name("cetera-traces".into()).spawn(move || {
            let deadline = async {
                let _ = stopped.await;
                sleep(FLUSH_TIMEOUT).await;
            };
            runtime.block_on(async {
                tokio::select! {
                    () = task.run() => {}
                    () = deadline => {}
                }
            });
            // A name lookup may still be running.
            runtime.shutdown_background();
        })?;
        Ok(Exporter { queue, thread: Some((stop, thread)) })
    }

    pub fn queue(&self) -> Arc<Queue> {
        Arc::clone(&self.queue)
    }
}

impl Drop for Exporter {
    fn drop(&mut self) {
        self.queue.close();
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

struct Task {
    queue: Arc<Queue>,
    collector: Collector,
    resource: Resource,
    backoff: Duration,
    warned_at: Option<Instant>,
}

impl Task {
    async fn run(&mut self) {
        loop {
            let batch = self.queue.take();
            let spans = batch.spans;
            if spans == 0 && self.queue.lock().is_closed {
                return;
            }
            self.deliver(batch.into_request(&self.resource).into(), spans).await;
            if !self.queue.lock().is_failing {
                self.queue.wait_for(1).await;
                let _ = timeout(BATCH_DELAY, self.queue.wait_for(2)).await;
            }
        }
    }

    /// Sends a request until the collector accepts it, or its spans must be dropped.
    async fn deliver(&mut self, request: Bytes, spans: u64) {
        let began = Instant::now();
        loop {
            let result = self.collector.export(request.clone()).await;
            self.queue.lock().is_failing = result.is_err();
            let Failure { message, is_transient } = match result {
                Ok(partial) => {
                    self.backoff = BACKOFF_MIN;
                    if partial.rejected_spans > 0 {
                        self.queue.lock().count_dropped(spans.min(partial.rejected_spans as u64));
                        self.warn(&format!("the collector rejected some spans: {}", partial.error_message));
                    }
                    return;
                }
                Err(failure) => failure,
            };
            self.warn(&message);
            let retries = is_transient && spans > 0 && began.elapsed() < RETRY_PERIOD && !self.queue.lock().is_closed;
            self.queue.lock().count_dropped(if retries { 0 } else { spans });
            // Only a shutdown ends the pause early.
            let _ = timeout(self.backoff, self.queue.wait_for(usize::MAX)).await;
            self.backoff = (2 * self.backoff).min(BACKOFF_MAX);
            if !retries {
                return;
            }
        }
    }

    fn warn(&mut self, error: &str) {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            let hint = "check the collector and --distributed-tracing-address";
            log::warning!("failed to export traces", "error" = error, "hint" = hint);
        }
    }
}

//! Creates `tonic` channels that balance requests across the instances of a service.

mod monitor;
mod sigpipe;

use super::{Instance, Service, ServiceChange, ServiceChanges};
use crate::time::sleep;
use monitor::{Health, Monitor};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::mpsc::Sender;
use tonic::transport::channel::Change;
use tonic::transport::{Channel, Endpoint};
use tracing::debug;

/// The capacity of the queue of endpoint changes, which `tonic` reads only when it sends a request.
const MAX_WAITING_CHANGES: usize = 1024;
/// The delay before reloading the instances after an error.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Service {
    /// Returns a `tonic` channel that balances requests across the current and future instances of the service.
    ///
    /// Requests skip an instance that refuses connections, and fail if all instances do. To notice a crash at once, the
    /// channel keeps one extra, idle connection to each instance. Requests that are in flight during a crash fail.
    ///
    /// Requests wait while there are no instances. Requires the `tonic` feature and must be called within a Tokio
    /// runtime.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// # struct GreeterClient;
    /// # impl GreeterClient { fn new(_: tonic::transport::Channel) -> GreeterClient { GreeterClient } }
    /// let greeter = GreeterClient::new(client.service("greeter").channel());
    /// # }
    /// ```
    ///
    /// Addresses without a scheme use `http://`. On Linux and macOS, the channel never kills the process with SIGPIPE.
    /// If you restore that signal's default action, do so before you create the channel.
    pub fn channel(&self) -> Channel {
        self.channel_with(|instance| {
            let address = &instance.address;
            let url = if address.contains("://") { address.clone() } else { format!("http://{address}") };
            Endpoint::from_shared(url).ok()
        })
    }

    /// Works like [`Service::channel`], but builds each endpoint with a closure.
    ///
    /// Use this to configure TLS, or timeouts for instances that hang. Return `None` to skip an instance.
    ///
    /// In a Linux program that does not ignore SIGPIPE, the channel replaces the endpoint's executor with Tokio's.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// use std::time::Duration;
    /// use tonic::transport::Endpoint;
    ///
    /// let channel = client.service("greeter").channel_with(|instance| {
    ///     let endpoint = Endpoint::from_shared(format!("http://{}", instance.address)).ok()?;
    ///     (instance.metadata["zone"] == "a").then(|| endpoint.timeout(Duration::from_secs(2)))
    /// });
    /// # }
    /// ```
    pub fn channel_with(&self, endpoint: impl FnMut(&Instance) -> Option<Endpoint> + Send + 'static) -> Channel {
        let (channel, instances) = Channel::balance_channel_with_executor(MAX_WAITING_CHANGES, sigpipe::Executor);
        tokio::spawn(feed(self.changes(), instances, endpoint));
        channel
    }
}

/// Keeps the channel's endpoints equal to the usable instances, until the channel is dropped.
async fn feed(
    mut changes: ServiceChanges,
    channel: Sender<Change<u64, Endpoint>>,
    mut endpoint: impl FnMut(&Instance) -> Option<Endpoint>,
) {
    let protect = |it: Endpoint| if sigpipe::is_delivered() { it.executor(sigpipe::Executor) } else { it };
    let health_changed = Arc::new(Notify::new());
    let mut monitors: HashMap<String, Monitor> = HashMap::new();
    let mut offered = HashSet::new();
    loop {
        tokio::select! {
            () = channel.closed() => return,
            () = health_changed.notified() => {}
            change = changes.try_next() => match change {
                Ok(Some(ServiceChange::Insert(instance))) => match endpoint(&instance).map(protect) {
                    Some(endpoint) => drop(monitors.insert(instance.id, Monitor::start(endpoint, &health_changed))),
                    None => drop(monitors.remove(&instance.id)),
                },
                Ok(Some(ServiceChange::Remove(id))) => drop(monitors.remove(&id)),
                ended => {
                    debug!(?ended, "instance watch failed; keeping the current instances");
                    sleep(RETRY_DELAY).await;
                    changes.restart();
                }
            }
        }
        // If every instance is down, requests should fail with a connection error instead of waiting.
        let all_down = monitors.values().all(|monitor| matches!(monitor.health(), Health::Down(_)));
        let usable = monitors.values().filter_map(|monitor| match monitor.health() {
            Health::Up(period) => Some((period, &monitor.endpoint)),
            Health::Down(period) if all_down => Some((period, &monitor.endpoint)),
            Health::Down(_) | Health::Unknown => None,
        });
        let usable: HashMap<u64, &Endpoint> = usable.collect();
        let mut updates: Vec<_> =
            offered.extract_if(|period| !usable.contains_key(period)).map(Change::Remove).collect();
        let added = usable.into_iter().filter(|(period, _)| offered.insert(*period));
        updates.extend(added.map(|(period, endpoint)| Change::Insert(period, endpoint.clone())));
        for update in updates {
            if channel.send(update).await.is_err() {
                return;
            }
        }
    }
}

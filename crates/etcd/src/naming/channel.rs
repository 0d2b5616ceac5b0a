//! Creates `tonic` channels that balance requests across the instances of a service.

use super::{Instance, Service, ServiceChange, ServiceChanges};
use std::time::Duration;
use tokio::sync::mpsc::Sender;
use tokio::time::sleep;
use tonic::transport::channel::Change;
use tonic::transport::{Channel, Endpoint};
use tracing::debug;

/// The capacity of the queue of endpoint changes.
const MAX_WAITING_CHANGES: usize = 64;
/// The delay before reloading the instances after an error.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Service {
    /// Returns a `tonic` channel that balances requests across the current and future instances of the service.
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
    /// Addresses without a scheme use `http://`.
    pub fn channel(&self) -> Channel {
        self.channel_with(|instance| {
            let address = &instance.address;
            let url = if address.contains("://") { address.clone() } else { format!("http://{address}") };
            Endpoint::from_shared(url).ok()
        })
    }

    /// Works like [`Service::channel`], but builds each endpoint with a closure.
    ///
    /// Use this to configure TLS or timeouts. Return `None` to skip an instance.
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
        let (channel, instances) = Channel::balance_channel(MAX_WAITING_CHANGES);
        tokio::spawn(feed(self.changes(), instances, endpoint));
        channel
    }
}

/// Forwards instance changes to the channel until the channel is dropped.
async fn feed(
    mut changes: ServiceChanges,
    instances: Sender<Change<String, Endpoint>>,
    mut endpoint: impl FnMut(&Instance) -> Option<Endpoint>,
) {
    loop {
        let change = tokio::select! {
            change = changes.try_next() => change,
            () = instances.closed() => return,
        };
        let change = match change {
            Ok(Some(ServiceChange::Insert(instance))) => match endpoint(&instance) {
                Some(endpoint) => Change::Insert(instance.id, endpoint),
                None => Change::Remove(instance.id),
            },
            Ok(Some(ServiceChange::Remove(id))) => Change::Remove(id),
            ended => {
                debug!(?ended, "instance watch failed; keeping the current instances");
                sleep(RETRY_DELAY).await;
                changes.restart();
                continue;
            }
        };
        if instances.send(change).await.is_err() {
            return;
        }
    }
}

//! Defines the handle of a running member.

use std::fmt;
use std::time::Duration;

use cetera_config::{Config, Url};
use cetera_etcd::{Client, EmbeddedEndpoint, finish_releases};
use cetera_server::embedded::{Embedded, Report, Setup};
use tokio::sync::watch;

use crate::Error;

/// How long [`Member::shutdown`] leaves the releases of dropped guards to the program's runtime.
const RELEASE_GRACE: Duration = Duration::from_secs(1);

/// A running member, created by [`Options::start`](crate::Options::start).
///
/// Dropping the handle stops the member without transferring leadership or finishing the requests in flight, and blocks
/// until its ports and data directory are free. No acknowledged write is lost, and dropped guards get up to two seconds
/// to release their keys. Otherwise, its clients see a crash: their watches wait for the member to start again. Prefer
/// [`Member::shutdown`].
#[must_use = "dropping the handle stops the member"]
pub struct Member {
    embedded: Embedded,
    state: watch::Receiver<State>,
}

#[derive(Default)]
struct State {
    /// The endpoint and its client. Set once the member is ready.
    local: Option<(String, Client)>,
    /// Every endpoint that the member has had.
    endpoints: Vec<EmbeddedEndpoint>,
    /// The first fatal error.
    error: Option<Error>,
    is_stopped: bool,
}

impl State {
    fn update(&mut self, report: Report) {
        match report {
            Report::Ready(Some(url)) if self.local.as_ref().is_none_or(|(known, _)| *known != url) => {
                self.endpoints.push(EmbeddedEndpoint::open(&url));
                match Client::new(url.as_str()) {
                    Ok(client) => self.local = Some((url, client)),
                    Err(error) => self.fail(Error::Failed(error.to_string())),
                }
            }
            Report::Ready(_) | Report::Stopping { .. } => {}
            Report::Failed(failure) => self.fail(Error::of(failure)),
            Report::Stopped => self.is_stopped = true,
        }
    }

    fn fail(&mut self, error: Error) {
        self.error.get_or_insert(error);
    }
}

/// Ends the streams of a member's clients when it is dropped.
struct EndStreams(watch::Receiver<State>);

impl Drop for EndStreams {
    fn drop(&mut self) {
        self.0.borrow().endpoints.iter().for_each(EmbeddedEndpoint::shut_down);
    }
}

impl Member {
    pub(crate) async fn start(config: Config) -> Result<Member, Error> {
        let (sender, state) = watch::channel(State::default());
        // A host has many names, so only ports are compared. A false match merely waits for another client's releases.
        let suffix = |url: &Url| if url.is_unix() { url.host.clone() } else { format!(":{}", url.port) };
        let mut suffixes: Vec<String> = config.listen_client.iter().map(suffix).collect();
        suffixes.extend(config.advertise_client.iter().cloned());
        let setup = Setup { config, machine: None, has_local_socket: true };
        let embedded = Embedded::spawn(setup, move |report| {
            if let Report::Stopping { is_graceful } = report {
                let local = sender.borrow().local.as_ref().map(|(url, _)| url.clone());
                let is_own =
                    |url: &str| local.iter().chain(&suffixes).any(|it| url.trim_end_matches('/').ends_with(it));
                finish_releases(is_own, if is_graceful { RELEASE_GRACE } else { Duration::ZERO });
            }
            sender.send_modify(|state| state.update(report));
        });
        let member = Member { embedded: embedded.map_err(Error::Failed)?, state };
        let error = member.wait_until(|state| state.local.is_some() || state.error.is_some()).await;
        error.map_or(Ok(member), Err)
    }

    /// Returns a client that sends its requests to this member, without using a network port.
    ///
    /// The clients of one member share a connection.
    pub fn client(&self) -> Client {
        self.local().1
    }

    /// Returns the URL of the member's Unix socket, which only the process's user can open.
    ///
    /// Pass it to [`Client::builder`] for a client with other settings, such as a password.
    pub fn endpoint(&self) -> String {
        self.local().0
    }

    /// Waits until the member can no longer accept writes, and returns the reason.
    ///
    /// After a disk failure, the member may still serve reads until it is shut down. If its data directory was deleted,
    /// it may hold the last copy of the data: call [`Member::client`] again for a working connection, and save a
    /// snapshot.
    ///
    /// A lost quorum, a full disk or an exceeded quota is not fatal, because the member recovers once it is resolved.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Every call returns the same error.
    pub async fn failed(&self) -> Error {
        let error = self.wait_until(|state| state.error.is_some()).await;
        error.expect("the wait ends only with an error")
    }

    /// Transfers leadership, lets the requests in flight finish, and stops the member.
    ///
    /// Dropped guards, sessions and registrations first get up to three seconds to release their keys, and canceled
    /// dequeues to return their items. The keys of live guards remain until their leases expire.
    ///
    /// When this returns, the ports and the data directory are free. For the clients of [`Member::endpoint`], watches
    /// and other streams end with an error, and leases count as lost. Those clients work again if this process starts a
    /// member at the same endpoint. The member remains part of its cluster.
    ///
    /// # Errors
    ///
    /// Returns the member's fatal error, if it has had one. The member is stopped in any case.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future blocks until the member has stopped. That takes the server's request timeout, seven seconds
    /// by default, if it blocks the runtime of a connected client.
    pub async fn shutdown(self) -> Result<(), Error> {
        let _streams = EndStreams(self.state.clone());
        self.embedded.shut_down();
        self.wait_until(|state| state.is_stopped).await.map_or(Ok(()), Err)
    }

    /// Waits for a state, and returns the member's fatal error at that point.
    async fn wait_until(&self, holds: impl FnMut(&State) -> bool) -> Option<Error> {
        match self.state.clone().wait_for(holds).await {
            Ok(state) => state.error.clone(),
            Err(_) => Some(Error::Failed("the member stopped unexpectedly".to_owned())),
        }
    }

    fn local(&self) -> (String, Client) {
        self.state.borrow().local.clone().expect("the handle is returned only once the member is ready")
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("endpoint", &self.endpoint()).finish_non_exhaustive()
    }
}

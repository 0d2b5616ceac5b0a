//! Ends a client's streams and waits when its only endpoint is an embedded member that has shut down.
//!
//! They would otherwise reconnect forever. Single requests are unaffected, because they time out, and because they
//! succeed if the member starts again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::watch;

use super::Client;
use crate::sync::lock;
use crate::transport::balancer::Balancer;
use crate::{Code, Error};

/// The Unix sockets that a client or an embedded member of this process uses, by URL.
static SOCKETS: Mutex<BTreeMap<String, Weak<LocalSocket>>> = Mutex::new(BTreeMap::new());

pub(super) struct LocalSocket {
    url: String,
    /// Only a shutdown notifies the receivers, so they notice it even if the member has started again.
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    starts: u64,
    is_shut_down: bool,
}

impl LocalSocket {
    /// Returns the balancer's only endpoint, if that is a Unix socket.
    pub(super) fn of(balancer: &Balancer) -> Option<Arc<LocalSocket>> {
        match &balancer.endpoints()[..] {
            [url] if url.starts_with("unix:") => Some(LocalSocket::at(url)),
            _ => None,
        }
    }

    fn at(url: &str) -> Arc<LocalSocket> {
        let mut sockets = lock(&SOCKETS);
        sockets.get(url).and_then(Weak::upgrade).unwrap_or_else(|| {
            let socket = Arc::new(LocalSocket { url: url.to_owned(), state: watch::Sender::new(State::default()) });
            sockets.retain(|_, socket| socket.strong_count() > 0);
            sockets.insert(url.to_owned(), Arc::downgrade(&socket));
            socket
        })
    }
}

/// The socket of a running embedded member. Only `cetera-embed` uses this.
pub struct EmbeddedEndpoint {
    socket: Arc<LocalSocket>,
    start: u64,
}

impl EmbeddedEndpoint {
    /// Records that a member serves at `url`.
    pub fn open(url: &str) -> EmbeddedEndpoint {
        let (socket, mut start) = (LocalSocket::at(url), 0);
        socket.state.send_if_modified(|state| {
            start = state.starts + 1;
            *state = State { starts: start, is_shut_down: false };
            false
        });
        EmbeddedEndpoint { socket, start }
    }

    /// Ends the streams of the member's clients, unless another member has already taken over the socket.
    pub fn shut_down(&self) {
        self.socket.state.send_if_modified(|state| {
            state.is_shut_down |= state.starts == self.start;
            state.is_shut_down
        });
    }
}

/// Observes the shutdown of a client's embedded member. It does not keep the client's connections open.
#[derive(Clone)]
pub(crate) struct Shutdown(Option<(Arc<LocalSocket>, watch::Receiver<State>, Weak<Balancer>)>);

impl Client {
    /// Starts observing. An earlier shutdown counts unless the member has started again.
    pub(crate) fn shutdown(&self) -> Shutdown {
        Shutdown(self.core.local_socket.clone().map(|socket| {
            let state = socket.state.subscribe();
            (socket, state, Arc::downgrade(&self.core.balancer))
        }))
    }
}

impl Shutdown {
    /// Awaits `work`, or fails with a permanent error at the shutdown.
    pub(crate) async fn or<T>(self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            Some(()) = self.wait() => {
                let message = "the embedded member has shut down".to_owned();
                Err(Error::Status { code: Code::FailedPrecondition, message })
            }
        }
    }

    /// Returns `None` if the client does not depend on an embedded member.
    async fn wait(self) -> Option<()> {
        let (socket, mut state, balancer) = self.0?;
        if !state.borrow().is_shut_down {
            state.changed().await.ok()?;
        }
        // The client may have been given other endpoints since it was created.
        (balancer.upgrade()?.endpoints() == [socket.url.as_str()]).then_some(())
    }
}

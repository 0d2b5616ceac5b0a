//! Defines the client's configuration.

use crate::Status;
#[cfg(feature = "tls")]
use crate::tls::Tls;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A timeout of a century or more means no limit. Adding it to the current time could overflow.
const UNLIMITED: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// The callback type of [`ClientBuilder::on_failed_attempt`](crate::ClientBuilder::on_failed_attempt).
pub type Listener = Arc<dyn Fn(&FailedAttempt<'_>) + Send + Sync>;

/// A failed attempt, as reported to [`ClientBuilder::on_failed_attempt`](crate::ClientBuilder::on_failed_attempt).
#[derive(Debug)]
#[non_exhaustive]
pub struct FailedAttempt<'a> {
    /// The endpoint of the attempt. Empty if the request's timeout expired.
    pub endpoint: &'a str,
    /// The RPC, as `/service/method`.
    pub method: &'static str,
    /// The number of the attempt, starting at 0.
    pub attempt: u32,
    /// The error.
    pub status: &'a Status,
}

/// The settings of a client.
#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) dial_timeout: Duration,
    /// How long a request waits for any connection. `None` waits indefinitely.
    pub(crate) connection_wait: Option<Duration>,
    /// Whether a request stops waiting once a connection attempt has failed at every endpoint.
    pub(crate) fail_fast: bool,
    pub(crate) keep_alive_time: Duration,
    pub(crate) keep_alive_timeout: Duration,
    pub(crate) timeout: Option<Duration>,
    pub(crate) max_send_bytes: usize,
    pub(crate) max_receive_bytes: usize,
    /// The flow control window per stream, which bounds the memory used by a slow reader.
    pub(crate) stream_window_bytes: u32,
    pub(crate) user: Option<(String, String)>,
    pub(crate) token: Option<String>,
    #[cfg(feature = "tls")]
    pub(crate) tls: Option<Tls>,
    pub(crate) on_failed_attempt: Option<Listener>,
    /// How often to sync the endpoints. `None` disables syncing.
    pub(crate) sync_interval: Option<Duration>,
}

/// Omits credentials.
impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Config");
        fields.field("timeout", &self.timeout);
        #[cfg(feature = "tls")]
        fields.field("tls", &self.tls);
        fields.finish_non_exhaustive()
    }
}

/// Returns when a timeout that starts now expires, or `None` if there is no limit.
pub(crate) fn deadline_after(timeout: Option<Duration>) -> Option<Instant> {
    timeout.filter(|&timeout| timeout < UNLIMITED).map(|timeout| Instant::now() + timeout)
}

/// One or more addresses: a string, a comma-separated string, or a list of strings.
pub trait Endpoints {
    /// Returns the individual addresses.
    fn addresses(self) -> Vec<String>;
}

fn split(text: &str) -> impl Iterator<Item = String> {
    text.split(',').map(str::trim).filter(|address| !address.is_empty()).map(str::to_string)
}

impl Endpoints for &str {
    fn addresses(self) -> Vec<String> {
        split(self).collect()
    }
}
impl Endpoints for String {
    fn addresses(self) -> Vec<String> {
        split(&self).collect()
    }
}
impl Endpoints for &String {
    fn addresses(self) -> Vec<String> {
        split(self).collect()
    }
}
impl<S: AsRef<str>, const N: usize> Endpoints for [S; N] {
    fn addresses(self) -> Vec<String> {
        self.iter().flat_map(|s| split(s.as_ref())).collect()
    }
}
impl<S: AsRef<str>> Endpoints for Vec<S> {
    fn addresses(self) -> Vec<String> {
        self.iter().flat_map(|s| split(s.as_ref())).collect()
    }
}
impl<S: AsRef<str>> Endpoints for &[S] {
    fn addresses(self) -> Vec<String> {
        self.iter().flat_map(|s| split(s.as_ref())).collect()
    }
}
impl<S: AsRef<str>> Endpoints for &Vec<S> {
    fn addresses(self) -> Vec<String> {
        self.as_slice().addresses()
    }
}

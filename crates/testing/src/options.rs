//! Defines the server options and the state that persists across restarts.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use cetera_server::bootstrap::Machine;
use cetera_server::embedded::{self, Embedded, Report, Setup};
use cetera_storage::vfs::Vfs;

use crate::files::Files;
use crate::memory::Memory;
use crate::port::Port;
use crate::{Error, Server};

/// Small segments are quick to create, and tests rarely fill one. An oversized record gets a larger segment.
const WAL_SEGMENT_BYTES: u64 = 1 << 20;
const LOG_SEGMENT_BYTES: u64 = 4 << 20;
/// The data directory in the in-memory file system.
const MEMORY_DIRECTORY: &str = "/memory";
/// Flags that this crate controls and callers cannot set.
const OWN_FLAGS: [&str; 8] = [
    "data-dir",
    "wal-dir",
    "listen-client-urls",
    "listen-client-http-urls",
    "listen-peer-urls",
    "advertise-client-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
];

/// A builder for a [`Server`]. The defaults match [`Server::start`].
///
/// ```
/// # fn main() -> Result<(), cetera_testing::Error> {
/// let server = cetera_testing::Options::new().flag("max-txn-ops", "16").start()?;
/// # drop(server);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Options {
    directory: Option<PathBuf>,
    port: u16,
    flags: Vec<(String, String)>,
}

impl Options {
    /// Creates the default options: in-memory storage and a free port.
    pub fn new() -> Options {
        Options::default()
    }

    /// Stores data in `directory`. See [`Server::on`].
    pub fn directory(self, directory: impl AsRef<Path>) -> Options {
        Options { directory: Some(directory.as_ref().to_owned()), ..self }
    }

    /// Listens on the given port of 127.0.0.1. 0 selects a free port.
    pub fn port(self, port: u16) -> Options {
        Options { port, ..self }
    }

    /// Sets an etcd server flag, named without its leading dashes: `flag("quota-backend-bytes", "1000000")`.
    ///
    /// Set `cert-file` and `key-file` to enable TLS.
    pub fn flag(mut self, name: impl Into<String>, value: impl Into<String>) -> Options {
        self.flags.push((name.into(), value.into()));
        self
    }

    /// Starts the server and waits until it is ready for requests.
    ///
    /// # Errors
    /// Fails if the port is in use, the directory is unusable, or a flag is unknown or has an invalid value. Flags that
    /// set the server's directories or URLs are also rejected.
    pub fn start(self) -> Result<Server, Error> {
        if let Some((name, _)) = self.flags.iter().find(|(name, _)| OWN_FLAGS.contains(&name.as_str())) {
            return Err(Error::new(format!(
                "--{name} cannot be set: use Options::directory and Options::port instead"
            )));
        }
        let port = Port::take(self.port).map_err(|error| Error::io(&format!("127.0.0.1:{}", self.port), error))?;
        let (vfs, directory): (Arc<dyn Vfs>, PathBuf) = match self.directory {
            None => (Arc::<Memory>::default(), MEMORY_DIRECTORY.into()),
            // The working directory may change before a restart.
            Some(directory) => {
                (Arc::new(Files), std::path::absolute(directory).map_err(|e| Error::io("invalid directory", e))?)
            }
        };
        let machine = Machine {
            vfs,
            cores: 1,
            wal_segment_bytes: WAL_SEGMENT_BYTES,
            log_segment_bytes: LOG_SEGMENT_BYTES,
            checkpoint_log_bytes: None,
        };
        Server::run(Place { port, machine, directory, flags: self.flags })
    }
}

/// The state that persists across restarts.
pub(crate) struct Place {
    port: Port,
    machine: Machine,
    directory: PathBuf,
    flags: Vec<(String, String)>,
}

impl Place {
    pub(crate) fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.port.number())
    }

    /// Starts a member and waits until it is serving.
    pub(crate) fn start(&self) -> Result<Embedded, Error> {
        let endpoint = self.endpoint();
        let scheme = if self.flags.iter().any(|(name, _)| name == "cert-file") { "https" } else { "http" };
        let mut flags: Vec<_> = self.flags.iter().map(|(name, value)| format!("--{name}={value}").into()).collect();
        for name in ["listen-client-urls", "advertise-client-urls"] {
            flags.push(format!("--{name}={scheme}://{endpoint}").into());
        }
        flags.push(format!("--initial-advertise-peer-urls=http://{endpoint}").into());
        let mut config = embedded::read_config(&flags).map_err(Error::new)?;
        config.data_dir.clone_from(&self.directory);
        let (sender, first_report) = mpsc::sync_channel(1);
        let setup = Setup { config, machine: Some(self.machine.clone()), has_local_socket: false };
        let member = Embedded::spawn(setup, move |report| drop(sender.try_send(report))).map_err(Error::new)?;
        match first_report.recv() {
            Ok(Report::Ready(_)) => Ok(member),
            Ok(Report::Failed(failure)) => Err(Error::new(failure)),
            Ok(Report::Stopping { .. } | Report::Stopped) | Err(_) => {
                Err(Error::new("the server exited during startup"))
            }
        }
    }
}

//! Runs an etcd-compatible server inside a test.
//!
//! [`Server::start`] starts a real Cetera member in the test's process, on a free port and with in-memory storage.
//! Startup takes milliseconds, and dropping the handle releases the server's threads, port and memory. Each test can
//! therefore have its own server, even when tests run in parallel.
//!
//! ```
//! use cetera_etcd::Client;
//!
//! // Add `#[tokio::test]` to make this a test.
//! # #[tokio::main(flavor = "current_thread")]
//! async fn data_survives_a_restart() -> Result<(), Box<dyn std::error::Error>> {
//!     let server = cetera_testing::Server::start()?;
//!     let client = Client::new(server.endpoint())?;
//!     client.put("greeting", "hello").await?;
//!
//!     // Simulate an outage.
//!     server.stop();
//!     server.restart()?;
//!     assert_eq!(client.get("greeting").await?.kvs[0].value, "hello");
//!     Ok(())
//! }
//! # data_survives_a_restart().expect("the example runs");
//! ```
//!
//! Add this crate as a dev-dependency with `cargo add --dev --path`. Any etcd client, in any language, can connect to
//! [`Server::endpoint`].
//!
//! The methods block for a few milliseconds. They can be called from synchronous tests and from any async runtime. The
//! server does not install signal handlers, change resource limits or exit the process, and its sockets never raise
//! SIGPIPE.
//!
//! # Logging
//!
//! The server prints nothing unless `CETERA_TESTING_LOG` is set to `debug`, `info`, `warn` or `error`. Logs are
//! captured with the output of the test that started the server, so `cargo test` shows them if that test fails.
//!
//! # Limitations
//!
//! The server is a single-member cluster that other members cannot join. All servers in a process share their metrics.
//! To run a durable member or a cluster inside a program, use `cetera-embed`.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod error;
mod example;
mod files;
mod log;
mod memory;
mod options;
mod port;

use std::fmt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cetera_server::embedded::Embedded;
pub use error::Error;
pub use options::Options;

use options::Place;

/// An in-process server, which shuts down when dropped.
pub struct Server {
    place: Place,
    endpoint: String,
    /// `None` while the server is stopped.
    member: Mutex<Option<Embedded>>,
}

impl Server {
    /// Starts a server with in-memory storage on a free port.
    ///
    /// # Errors
    /// Fails if the process runs out of threads or file descriptors.
    pub fn start() -> Result<Server, Error> {
        Options::new().start()
    }

    /// Starts a server on a free port and stores its data in `directory`, creating the directory if necessary.
    ///
    /// A later server, in any process, or the `cetera` binary can reopen the directory. Writes are not fsynced, so the
    /// data survives a process crash but not a power failure.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let temporary = tempfile::tempdir()?;
    /// # let directory = temporary.path().join("data");
    /// drop(cetera_testing::Server::on(&directory)?);
    /// let server = cetera_testing::Server::on(&directory)?;
    /// # drop(server);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the directory is in use by another server, contains unrelated data, or is not writable.
    pub fn on(directory: impl AsRef<Path>) -> Result<Server, Error> {
        Options::new().directory(directory).start()
    }

    fn run(place: Place) -> Result<Server, Error> {
        log::prepare();
        let member = place.start()?;
        Ok(Server { endpoint: place.endpoint(), place, member: Mutex::new(Some(member)) })
    }

    /// Returns the address that clients connect to, such as `127.0.0.1:40001`.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Stops the server as if its process had been killed: open connections break and new ones are refused.
    ///
    /// The server keeps its data and, on Linux, its port reservation. Does nothing if the server is already stopped.
    pub fn stop(&self) {
        *self.member() = None;
    }

    /// Restarts the server with the same port and data, stopping it first if it is running.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Options::start`]. The server then remains stopped.
    pub fn restart(&self) -> Result<(), Error> {
        let mut member = self.member();
        *member = None;
        *member = Some(self.place.start()?);
        Ok(())
    }

    fn member(&self) -> MutexGuard<'_, Option<Embedded>> {
        self.member.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

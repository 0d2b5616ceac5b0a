//! Runs a durable, etcd-compatible Cetera member inside a program, alone or in a cluster.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let data_dir = tempfile::tempdir()?;
//! let member = cetera_embed::Options::new(&data_dir).start().await?;
//! let client = member.client();
//! client.put("greeting", "hello").await?;
//! member.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! This member opens no network port. [`Options::cluster`] replicates its data, and [`Options::client_url`] admits
//! other programs, such as `etcdctl`. [`Member::failed`] reports a fatal error.
//!
//! # Logging
//!
//! Members log through the global [`tracing`] subscriber, with the target `cetera`. The field `caller` has the source
//! location, and `details` has the event's values as a JSON object. The subscriber runs on the member's threads, so a
//! subscriber that blocks delays requests and heartbeats.
//!
//! # Effects on the process
//!
//! A member runs on its own threads. It never exits the process, ignores the `ETCD_*` variables, and leaves resource
//! limits, the allocator and the panic hook alone. A panic on one of its threads is a fatal error of that member,
//! unless the program is built with `panic = "abort"`.
//!
//! Its only signal handler is for SIGBUS, so that an unreadable page of a memory-mapped data file does not kill the
//! process. The handler passes every other SIGBUS to the previous one. If the program has its own handler, install that
//! before starting a member. Its sockets never raise SIGPIPE.
//!
//! Each of its listeners can use at least half of the file descriptors that the rest of the process leaves free.
//!
//! All members in a process share their metrics' counters and histograms. This crate does not support Windows.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod error;
mod log;
mod member;
mod options;

pub use cetera_etcd::{self as etcd, Client};
pub use error::Error;
pub use member::Member;
pub use options::Options;

//! Provides distributed locks, leader election, software transactional memory, barriers and queues.
//!
//! ```
//! # cetera_testing::example! { |client|
//! let lock = client.mutex("/cron/lock/job9").lock().await?;
//! // Only one client at a time runs this section.
//! lock.unlock().await?;
//! # }
//! ```
//!
//! These recipes use the same keys as Go's `concurrency` and `recipe` packages, so Rust and Go programs can share
//! locks, elections and queues, except [`WorkQueue`]. A recipe stores its keys under `name/`. Do not store other keys
//! there. Unlike in Go, nested names such as `/mail` and `/mail/dead` are independent.
//!
//! # Sessions
//!
//! Locks, election candidates and double barrier participants are tied to the lease of a [`Session`]. Pass `&session`
//! to a constructor to share a session, or `&client` to give the recipe its own session, which is replaced if it is
//! lost. Tasks that share a session still exclude each other.
//!
//! # Cancel safety
//!
//! Dropping a future, for example in a timeout or `select!`, removes it from the wait queue, even if the request that
//! creates its key is still in flight. The next call joins at the back, so [pin the future](crate#cancel-safety) to
//! wait in a loop.
//!
//! Dropping a guard releases it in the background. To wait for the release, await `unlock`, `resign` or `leave`.
//! When the process exits, it [waits up to two seconds](crate::disable_exit_handler) for background releases. A guard
//! that is never dropped, as in a crash or a call to [`std::process::exit`], is released when its lease expires.
//!
//! # Restores
//!
//! Restoring the cluster from a backup brings back the keys that were held at the time. A session deletes those that it
//! has since released, and the keys of ended sessions expire with their leases. A guard that was acquired after the
//! backup has lost its key: its `lost` method completes, and its transaction condition is false.

mod barrier;
mod double_barrier;
mod election;
mod holder;
mod key_lock;
mod layout;
mod ledger;
mod mutex;
mod observer;
mod ownership;
mod priority_queue;
mod queue;
mod registration;
mod resumable;
mod rw_lock;
mod session;
mod stm;
mod undo;
mod wait;
mod waiter;
mod work_queue;

pub use barrier::Barrier;
pub use double_barrier::{BarrierGuard, DoubleBarrier};
pub use election::{Election, Leadership};
pub use holder::Holder;
#[doc(hidden)]
pub use layout::is_waiter;
pub use mutex::{Guard, Mutex};
pub use observer::Observer;
pub use priority_queue::PriorityQueue;
pub use queue::Queue;
pub use registration::Registration;
pub use rw_lock::RwLock;
pub use session::Session;
pub use stm::{Attempt, Committed, Isolation, Stm};
#[cfg(feature = "serde")]
pub(crate) use wait::random;
pub use work_queue::{Job, Run, WorkQueue};

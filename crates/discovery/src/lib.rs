//! Who belongs to a cluster, where no flag tells it: [`srv`] asks DNS, [`token`] a registry that the first members share.
//!
//! Both only ask. What is done with an answer, and what of it is told in a log, is up to who asks.

#![forbid(unsafe_code)]

#[cfg(any(test, feature = "fault-hooks"))]
pub mod name_server;
pub mod srv;
pub mod token;

//! Tests the Rust clients against Cetera and etcd processes, which can be paused, killed and restored.

/// Declares a test against each server for functions of the form `async fn(Implementation) -> Outcome`.
macro_rules! on_both_servers {
    ($($(#[$slow:meta])? $test:ident),* $(,)?) => {$(
        mod $test {
            use crate::clients::setup::run;
            use crate::programs::Implementation;

            #[test]
            $(#[$slow])?
            fn cetera() {
                run(super::$test(Implementation::Cetera));
            }

            #[test]
            #[ignore = "needs etcd: run ./scripts/test --long"]
            fn etcd() {
                run(super::$test(Implementation::Etcd));
            }
        }
    )*};
}

mod attempts;
#[path = "../../etcd/tests/common/mod.rs"]
mod common;
mod cron;
mod exit;
mod failover;
mod jobs;
mod leases;
mod locks;
mod model;
mod order;
mod ownership;
mod queues;
mod relay;
mod restore;
mod services;
mod setup;
mod streams;
mod values;
mod watches;

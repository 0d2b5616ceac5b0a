//! Tests the commands and conveniences that etcdctl lacks, against both Cetera and etcd.

/// Defines two tests for each function that takes a [`store::Store`]: one with Cetera and one with etcd.
macro_rules! with_both_servers {
    ($($name:ident),* $(,)?) => {$(
        mod $name {
            #[test]
            fn cetera() {
                super::$name(&crate::command_line::store::Store::start(crate::command_line::CETERA.as_ref()));
            }

            #[test]
            #[ignore = "needs REAL_ETCD"]
            fn etcd() {
                super::$name(&crate::command_line::store::Store::start(&cetera_testbed::etcd::etcd_program("etcd")));
            }
        }
    )*};
}

#[cfg(feature = "backup")]
mod awkward;
mod completion;
mod endpoints;
#[cfg(all(target_os = "linux", feature = "backup"))]
mod examples;
mod hints;
mod input;
mod jobs;
mod offline;
mod prompt;
mod reading;
mod secrets;
mod settings;
mod store;
mod terminal;
mod top;
mod usage;
mod values;
mod writing;

const CETERA: &str = env!("CARGO_BIN_EXE_cetera");

//! Provides shared code for the test and benchmark tools: server processes ([`process`]), RPCs without retries
//! ([`calls`], [`grpc`]) and argument parsing ([`args`]).
//!
//! It works with any server that accepts etcd's flags.

pub mod args;
pub mod calls;
pub mod grpc;
pub mod process;

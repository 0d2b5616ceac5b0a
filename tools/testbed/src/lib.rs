//! Provides the code that tests, benchmarks and the chaos tools share. [`process`] launches any server that accepts
//! etcd's flags, and [`Cluster`] runs clusters of them.

pub mod calls;
pub mod cli;
pub mod cluster;
pub mod etcd;
pub mod grpc;
pub mod heap;
pub mod host;
pub mod process;
pub mod s3;
pub mod seaweedfs;
pub mod shell;
pub mod terminal;
pub mod volume;
pub mod wait;

pub use cluster::{Client, Cluster, Member};

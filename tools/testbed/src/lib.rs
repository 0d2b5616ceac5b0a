//! What programs that test or measure servers have in common: a server as a process of its own ([`process`]), calls to it as
//! they are, repeated by nobody ([`calls`], [`grpc`]), and command lines ([`cli`]).
//!
//! It works with any server that accepts etcd's flags.

pub mod calls;
pub mod cli;
pub mod grpc;
pub mod process;
pub mod seaweedfs;
pub mod terminal;

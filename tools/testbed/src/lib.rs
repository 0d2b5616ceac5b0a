//! What programs that test or measure servers have in common: a server as a process of its own ([`process`]), calls to it as
//! they are, repeated by nobody ([`calls`], [`grpc`]), and command lines ([`args`]).
//!
//! All of it works with any program that understands etcd's flags.

pub mod args;
pub mod calls;
pub mod grpc;
pub mod process;

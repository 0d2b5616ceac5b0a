// @generated from the rustdoc JSON of the release. Do not edit.

//! Pins the API of `cetera_testing` as released at 15e4bcb. Nothing here runs; a compile error means a breaking change.

#![allow(deprecated, non_snake_case, unused, unused_qualifications, clippy::all)]

#[rustfmt::skip]
mod api {
use cetera_testing::*;
use std::{fmt::Debug, hash::Hash};

/// `x.has_type::<T>()` compiles only if `x` is exactly a `&T`, without coercion.
trait HasType { fn has_type<T: Same<Self> + ?Sized>(&self) {} }
impl<T: ?Sized> HasType for T {}
trait Same<T: ?Sized> {}
impl<T: ?Sized> Same<T> for T {}

fn Error_1(x: &Error) { match x { Error { .. } => { } } }
fn Error_2() where Error: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn Options_1(x: &Options) { match x { Options { .. } => { } } }
fn Options_2() where Options: Clone + Debug + Default + Send + Sync + Unpin {  }
fn Options_directory_1(a0: Options, a1: impl AsRef<std::path::Path>) -> Options { <Options>::directory(a0, a1) }
fn Options_flag_1(a0: Options, a1: impl Into<String>, a2: impl Into<String>) -> Options { <Options>::flag(a0, a1, a2) }
fn Options_new_1() -> Options { <Options>::new() }
fn Options_port_1(a0: Options, a1: u16) -> Options { <Options>::port(a0, a1) }
fn Options_start_1(a0: Options) -> Result<Server, Error> { <Options>::start(a0) }
fn Server_1(x: &Server) { match x { Server { .. } => { } } }
fn Server_2() where Server: Debug + Send + Sync + Unpin {  }
fn Server_endpoint_1<'this>(a0: &'this Server) -> &'this str { <Server>::endpoint(a0) }
fn Server_on_1(a0: impl AsRef<std::path::Path>) -> Result<Server, Error> { <Server>::on(a0) }
fn Server_restart_1(a0: &Server) -> Result<(), Error> { <Server>::restart(a0) }
fn Server_start_1() -> Result<Server, Error> { <Server>::start() }
fn Server_stop_1(a0: &Server) -> () { <Server>::stop(a0) }
}

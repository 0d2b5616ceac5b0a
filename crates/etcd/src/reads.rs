//! Reads large ranges at a consistent revision and follows later changes.

pub(crate) mod key_values;
pub(crate) mod list_watch;
pub(crate) mod mirror;
pub(crate) mod pages;

//! Re-exports Go's text formats, and adds etcdctl's rules for splitting a line into arguments.

mod argify;

pub(crate) use argify::argify;
pub(crate) use cetera_go::*;

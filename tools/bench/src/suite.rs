//! Runs the long benchmarks: [`kubernetes`](crate::kubernetes), [`scale`](crate::scale) and
//! [`overload`](crate::overload).
//!
//! Each consists of parts that take up to several minutes. A failed part is recorded and does not stop the others, the
//! results are saved after every part, and a later run of selected parts replaces only their results.

pub mod chart;
pub mod members;
pub mod results;
pub mod run;

//! Defines the collections that a transaction accepts as operations.
//!
//! The first release accepted any iterator of [`Op`], and calls such as `and_then([])` rely on that for type inference.
//! Arrays of one request type are also accepted. The trait's type parameter keeps the two sets of impls from
//! overlapping; the compiler infers it, so callers never name it.

use super::{Delete, Get, Op, Put, Txn};

/// Selects the impl for iterators of [`Op`].
#[derive(Debug)]
pub enum OfAnyKind {}
/// Selects the impls for arrays of one request type.
#[derive(Debug)]
pub enum OfOneKind {}

/// A collection of transaction operations.
pub trait Operations<How> {
    /// Returns the operations in order.
    fn operations(self) -> impl Iterator<Item = Op>;
}

impl<T: IntoIterator<Item = Op>> Operations<OfAnyKind> for T {
    fn operations(self) -> impl Iterator<Item = Op> {
        self.into_iter()
    }
}

/// Implements the trait for each nonzero array length. An impl for length 0 would make `[]` ambiguous.
macro_rules! of_one_kind {
    ($op:ident: $($len:literal)*) => {$(
        impl Operations<OfOneKind> for [$op; $len] {
            fn operations(self) -> impl Iterator<Item = Op> {
                self.into_iter().map(Op::$op)
            }
        }
    )*};
    ($($op:ident),*) => {$(of_one_kind!($op: 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16);)*};
}
of_one_kind!(Get, Put, Delete, Txn);

//! Reports the pairs that a put or a delete replaced, for `prev_kv`.

use cetera_mvcc::{Location, Selection};

use super::{Source, WriteContext};
use crate::error::Failure;
use crate::response::Builder;
use crate::wire;

pub(super) enum Previous {
    /// Pairs that are in memory and small enough to be read during apply.
    Inline(Vec<Location>),
    Deferred(Selection),
}

impl Previous {
    pub(super) const NONE: Previous = Previous::Inline(Vec::new());

    /// Appends the pairs as the repeated field `field`.
    pub(super) fn write(self, w: &WriteContext<'_>, field: u8, out: &mut Builder) -> Result<(), Failure> {
        match self {
            Previous::Deferred(selection) => out.defer_pairs(field, selection),
            Previous::Inline(locations) => {
                for location in locations {
                    wire::bytes_field(&mut out.bytes, field.into(), &w.payload(location)?);
                }
            }
        }
        Ok(())
    }
}

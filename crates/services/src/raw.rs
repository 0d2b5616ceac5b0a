//! Reads the lists in a request one element at a time. Decoding a list can take a hundred times its encoded size, which
//! a request must not cost before it has been checked.
//!
//! Invariant: a well-formed request yields exactly the elements that `prost` decodes, even if it repeats fields.

use bytes::{Buf as _, Bytes};
use cetera_proto::etcdserverpb::{Compare, RequestOp, request_op::Request};
use prost::Message as _;
use prost::encoding::{self, DecodeContext, WireType};

/// `prost` rejects deeper transactions.
const DEPTH_MAX: u32 = 50;
/// The field of `RequestOp` that holds a transaction. The other requests have lower numbers.
const NESTED: u32 = 4;

/// Calls `visit` with the number and value of each length-delimited field. Returns `None` if the message is malformed.
pub(crate) fn fields(mut message: Bytes, mut visit: impl FnMut(u32, Bytes) -> Option<()>) -> Option<()> {
    while message.has_remaining() {
        if let (number, Some(value)) = take_field(&mut message)? {
            visit(number, value)?;
        }
    }
    Some(())
}

/// Consumes a field. Returns its number and, if it is length-delimited, its value.
fn take_field(message: &mut Bytes) -> Option<(u32, Option<Bytes>)> {
    let (number, wire_type) = encoding::decode_key(message).ok()?;
    if wire_type != WireType::LengthDelimited {
        encoding::skip_field(wire_type, number, message, DecodeContext::default()).ok()?;
        return Some((number, None));
    }
    let len = usize::try_from(encoding::decode_varint(message).ok()?).ok()?;
    (len <= message.len()).then(|| (number, Some(message.split_to(len))))
}

/// An encoded transaction.
pub(crate) struct RawTxn {
    /// At depth 0, the message. Below that, the end of a `RequestOp`, whose transaction fields are merged.
    encoded: Bytes,
    depth: u32,
}

pub(crate) enum Element {
    Compare(Compare),
    /// An operation, and whether it is in the success branch.
    Op(bool, Op),
}

pub(crate) enum Op {
    /// Any request except a transaction.
    Leaf(Option<Request>),
    Nested(RawTxn),
}

impl RawTxn {
    pub(crate) fn new(encoded: Bytes) -> RawTxn {
        RawTxn { encoded, depth: 0 }
    }

    /// Visits the elements of this level. Returns `None` if one is malformed.
    pub(crate) fn elements(self, visit: &mut dyn FnMut(Element) -> Option<()>) -> Option<()> {
        let mut element = |number, value| match number {
            1 => visit(Element::Compare(Compare::decode(value).ok()?)),
            2 | 3 => visit(Element::Op(number == 2, op(value, self.depth)?)),
            _ => Some(()),
        };
        match self.depth {
            0 => fields(self.encoded, element),
            _ => {
                fields(self.encoded, |number, txn| if number == NESTED { fields(txn, &mut element) } else { Some(()) })
            }
        }
    }

    /// Visits the reads and writes at every depth, each with whether it is below the outermost success branch.
    pub(crate) fn leaves(self, visit: &mut dyn FnMut(bool, Request)) -> Option<()> {
        self.elements(&mut |element| {
            match element {
                Element::Op(is_success, Op::Leaf(Some(request))) => visit(is_success, request),
                Element::Op(is_success, Op::Nested(txn)) => txn.leaves(&mut |_, request| visit(is_success, request))?,
                Element::Op(_, Op::Leaf(None)) | Element::Compare(_) => {}
            }
            Some(())
        })
    }
}

/// Reads a `RequestOp`, in which a request of another type replaces the ones before it.
fn op(encoded: Bytes, depth: u32) -> Option<Op> {
    let (mut kind, mut start, mut rest) = (0, 0, encoded.clone());
    while rest.has_remaining() {
        let offset = encoded.len() - rest.len();
        let (number, _) = take_field(&mut rest)?;
        if number <= NESTED && number != kind {
            (kind, start) = (number, offset);
        }
    }
    let encoded = encoded.slice(start..);
    match kind {
        NESTED => (depth < DEPTH_MAX).then_some(Op::Nested(RawTxn { encoded, depth: depth + 1 })),
        _ => Some(Op::Leaf(RequestOp::decode(encoded).ok()?.request)),
    }
}

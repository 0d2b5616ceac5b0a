//! Rejects a long transaction without decoding it, with the error that it would get if it were decoded.

use bytes::Bytes;
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_state::auth::Requirement;
use cetera_state::{ApplyError, quota, validate};

use crate::access::NodeAccess;
use crate::calls::Call;
use crate::context::Context;
use crate::raw::{Element, Op, RawTxn};
use crate::service::CallResult;
use crate::status::{Error, malformed_request};

/// A transaction with more elements needs a login before it is decoded. The login then precedes the check for duplicate
/// keys, which needs all keys at once.
const ANONYMOUS_ELEMENTS_MAX: usize = 4_096;

/// Returns `None` if the transaction must be decoded.
pub(crate) fn screen<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: &Bytes) -> Option<CallResult> {
    let Some(shape) = Shape::of(RawTxn::new(body.clone())) else { return Some(Err(malformed_request())) };
    if let Some(result) = cx.reject_growth(call, shape.cost) {
        return Some(result);
    }
    let checked = shape.validate(cx.settings.max_txn_ops).map_err(Error::from).and_then(|()| {
        if shape.elements <= ANONYMOUS_ELEMENTS_MAX {
            return Ok(());
        }
        let login = cx.check(&call.caller, Requirement::Login);
        // A write is measured after its token has been checked, and before its user is.
        let is_too_large = shape.is_write && body.len() > cx.settings.max_request_bytes;
        if is_too_large && matches!(login, Ok(()) | Err(Error::UserEmpty)) {
            Err(Error::RequestTooLarge)
        } else {
            login
        }
    });
    checked.err().map(|error| Err(error.into()))
}

/// What the checks need to know about a sequence of operations.
#[derive(Default)]
struct Shape {
    /// The first error, apart from the number of operations.
    error: Option<ApplyError>,
    /// The lowest `--max-txn-ops` with which validation gets as far as `error`, or else to the end.
    ops_needed: usize,
    cost: u64,
    elements: usize,
    is_write: bool,
}

impl Shape {
    fn of(txn: RawTxn) -> Option<Shape> {
        let (mut compares, mut has_empty_key) = (0, false);
        let (mut counts, mut branches) = ([0, 0], [Shape::default(), Shape::default()]);
        txn.elements(&mut |element| {
            match element {
                Element::Compare(compare) => {
                    compares += 1;
                    has_empty_key |= compare.key.is_empty();
                }
                Element::Op(is_success, op) => {
                    counts[usize::from(!is_success)] += 1;
                    branches[usize::from(!is_success)].append(Shape::of_op(op)?);
                }
            }
            Some(())
        })?;
        let [mut shape, failure] = branches;
        let cost = shape.cost.max(failure.cost);
        shape.append(failure);
        if has_empty_key {
            (shape.error, shape.ops_needed) = (Some(ApplyError::EmptyKey), 0);
        }
        shape.ops_needed += compares.max(counts[0]).max(counts[1]);
        shape.elements += compares + counts[0] + counts[1];
        Some(Shape { cost, ..shape })
    }

    fn of_op(op: Op) -> Option<Shape> {
        let (checked, cost, is_write) = match op {
            Op::Nested(txn) => return Some(Shape { is_write: true, ..Shape::of(txn)? }),
            Op::Leaf(Some(Request::RequestRange(range))) => (validate::range(&range), 0, false),
            Op::Leaf(Some(Request::RequestPut(put))) => (validate::put(&put), quota::put(&put), true),
            Op::Leaf(Some(Request::RequestDeleteRange(delete))) => (validate::delete_range(&delete), 0, true),
            Op::Leaf(Some(Request::RequestTxn(_)) | None) => (Err(ApplyError::KeyNotFound), 0, true),
        };
        Some(Shape { error: checked.err(), cost, is_write, ..Shape::default() })
    }

    fn append(&mut self, next: Shape) {
        if self.error.is_none() {
            (self.error, self.ops_needed) = (next.error, self.ops_needed.max(next.ops_needed));
        }
        self.cost += next.cost;
        self.elements += next.elements;
        self.is_write |= next.is_write;
    }

    fn validate(&self, max_txn_ops: usize) -> Result<(), ApplyError> {
        if self.ops_needed > max_txn_ops { Err(ApplyError::TooManyOps) } else { self.error.map_or(Ok(()), Err) }
    }
}

#[cfg(test)]
mod tests {
    use cetera_proto::etcdserverpb::TxnRequest;
    use cetera_rng::Rng;
    use cetera_state::validate::RequestLimits;
    use prost::Message as _;

    use super::*;

    fn field(number: u64, value: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        prost::encoding::bytes::encode(number as u32, &value.to_vec(), &mut out);
        out
    }

    fn keyed(rng: &mut Rng, number: u32) -> Vec<u8> {
        if rng.chance(4) { Vec::new() } else { field(number.into(), &rng.next_u64().to_be_bytes()) }
    }

    /// Generates a transaction whose operations may have no request or several, and unknown fields.
    fn txn(rng: &mut Rng, depth: u32) -> Vec<u8> {
        let mut out = Vec::new();
        for _ in 0..rng.below(5) {
            let number = 1 + rng.below(4);
            let mut value = if number == 1 { keyed(rng, 3) } else { Vec::new() };
            for _ in 0..u64::from(number > 1 && rng.chance(98)) * (1 + rng.below(3)) {
                let kind = 1 + rng.below(if depth < 3 { 5 } else { 3 });
                value.extend(field(kind, &if kind == 4 { txn(rng, depth + 1) } else { keyed(rng, 1) }));
            }
            out.extend(field(number, &value));
        }
        out
    }

    fn flatten(txn: TxnRequest, branch: Option<bool>, out: &mut Vec<(bool, Request)>) {
        for (is_success, ops) in [(true, txn.success), (false, txn.failure)] {
            for request in ops.into_iter().filter_map(|op| op.request) {
                match request {
                    Request::RequestTxn(nested) => flatten(nested, branch.or(Some(is_success)), out),
                    leaf => out.push((branch.unwrap_or(is_success), leaf)),
                }
            }
        }
    }

    #[test]
    fn reading_element_by_element_agrees_with_decoding() {
        let mut outcomes = std::collections::BTreeSet::new();
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let (body, max_txn_ops) = (Bytes::from(txn(&mut rng, 0)), rng.below(10) as usize);
            let decoded = TxnRequest::decode(body.clone()).unwrap();
            let shape = Shape::of(RawTxn::new(body.clone())).unwrap();
            let checked = validate::txn(&decoded, &RequestLimits { max_txn_ops });
            assert_eq!(shape.validate(max_txn_ops), checked, "seed {seed}");
            assert_eq!((shape.cost, shape.is_write), (quota::txn(&decoded), !cetera_state::is_read_only(&decoded)));
            outcomes.insert(format!("{checked:?}"));

            let (mut leaves, mut expected) = (Vec::new(), Vec::new());
            RawTxn::new(body).leaves(&mut |is_success, request| leaves.push((is_success, request))).unwrap();
            flatten(decoded, None, &mut expected);
            [&mut leaves, &mut expected].into_iter().for_each(|it| it.sort_by_key(|leaf| format!("{leaf:?}")));
            assert_eq!(leaves, expected, "seed {seed}");
        }
        assert_eq!(outcomes.len(), 4, "{outcomes:?}");
    }
}

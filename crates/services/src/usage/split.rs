//! Divides the bytes of a transaction's response among its operations. It reads only the field headers, so it also
//! works on a response that is sent in parts.

use cetera_proto::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};
use cetera_proto::wire::{bytes_key, int_key};

/// The fields of `TxnResponse`.
const SUCCEEDED: u8 = int_key(2);
const RESPONSES: u8 = bytes_key(3);

enum Op {
    /// The index of the key that is charged.
    Key(Option<usize>),
    Nested(Box<Level>),
}

/// A transaction whose response is being read.
struct Level {
    /// The remaining operations on failure and on success, last first.
    branches: [Vec<Op>; 2],
    succeeded: bool,
    /// The offset at which its response ends.
    end: usize,
}

pub(super) struct Split {
    levels: Vec<Level>,
    /// The transaction whose response is the next field.
    entering: Option<Box<Level>>,
    offset: usize,
    /// The key of the current field, the part of its varint that has been read, and that part's width in bits.
    field: Option<(u8, usize, u32)>,
    /// The remaining length of a field's value, and the key that is charged with it.
    value: (usize, Option<usize>),
}

impl Level {
    fn new(txn: &TxnRequest, index_of: &dyn Fn(&[u8]) -> Option<usize>) -> Level {
        let op = |op: &RequestOp| match &op.request {
            Some(Request::RequestRange(range)) => Op::Key(index_of(&range.key)),
            Some(Request::RequestPut(put)) => Op::Key(index_of(&put.key)),
            Some(Request::RequestDeleteRange(delete)) => Op::Key(index_of(&delete.key)),
            Some(Request::RequestTxn(nested)) => Op::Nested(Box::new(Level::new(nested, index_of))),
            None => Op::Key(None),
        };
        let branches = [&txn.failure, &txn.success].map(|ops| ops.iter().rev().map(op).collect());
        Level { branches, succeeded: false, end: usize::MAX }
    }
}

impl Split {
    pub(super) fn new(txn: &TxnRequest, index_of: &dyn Fn(&[u8]) -> Option<usize>) -> Split {
        Split { levels: vec![Level::new(txn, index_of)], entering: None, offset: 0, field: None, value: (0, None) }
    }

    /// Reads the next bytes of a response that starts with `prefix_bytes` of framing. Calls `charge` with the index of
    /// a key and a number of bytes.
    pub(super) fn read(&mut self, mut data: &[u8], prefix_bytes: usize, mut charge: impl FnMut(usize, usize)) {
        if self.offset == 0 {
            self.value = (prefix_bytes, None);
        }
        while let Some(&byte) = data.first() {
            let len = self.value.0.clamp(1, data.len());
            (data, self.offset) = (&data[len..], self.offset + len);
            if self.value.0 > 0 {
                self.value.0 -= len;
                self.value.1.into_iter().for_each(|index| charge(index, len));
            } else if let Some((key, low, bits)) = self.field.take() {
                let number = low | usize::from(byte & 0x7f).wrapping_shl(bits);
                if byte < 0x80 { self.begin(key, number) } else { self.field = Some((key, number, bits + 7)) }
            } else {
                self.field = Some((byte, 0, 0));
            }
        }
    }

    /// Handles a field whose varint, which is its value or its length, has been read.
    fn begin(&mut self, key: u8, number: usize) {
        if let Some(level) = self.entering.take() {
            return self.levels.push(Level { end: self.offset.saturating_add(number), ..*level });
        }
        self.levels.retain(|level| level.end >= self.offset);
        let Some(level) = self.levels.last_mut() else { return };
        if key == SUCCEEDED {
            level.succeeded = number != 0;
            return;
        }
        match level.branches[usize::from(level.succeeded)].pop_if(|_| key == RESPONSES) {
            Some(Op::Nested(nested)) => self.entering = Some(nested),
            Some(Op::Key(index)) => self.value = (number, index),
            None => self.value = (number, None),
        }
    }
}

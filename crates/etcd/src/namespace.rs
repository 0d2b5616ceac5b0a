//! Adds a prefix to the keys in requests and strips it from the keys in responses.

use crate::bytes::{OPEN, prefix_end};
use crate::{Error, KeyValue, Op, OpResponse};
use ::bytes::{Bytes, BytesMut};
use cetera_proto::etcdserverpb::TxnRequest;
use cetera_proto::etcdserverpb::request_op::Request;
use std::fmt;

/// A key prefix that is applied transparently. See [`Client::namespace`](crate::Client::namespace).
#[derive(Clone, Default, Eq, PartialEq)]
pub struct Namespace(Bytes);

impl fmt::Debug for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Namespace {
    /// Creates a namespace for the keys that start with `prefix`.
    pub fn new(prefix: Bytes) -> Namespace {
        Namespace(prefix)
    }

    pub(crate) fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// Returns a namespace nested in this one.
    pub(crate) fn join(&self, prefix: &Bytes) -> Namespace {
        Namespace(self.prefix_key(prefix))
    }

    /// Returns `true` if the prefix is empty, so that keys are unchanged.
    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns this namespace relative to `outer`, which must contain it.
    pub(crate) fn within(&self, outer: &Namespace) -> Namespace {
        Namespace(self.0.slice(outer.0.len()..))
    }

    /// Returns `key` with the prefix added.
    pub fn prefix_key(&self, key: &Bytes) -> Bytes {
        if self.is_root() {
            return key.clone();
        }
        let mut full = BytesMut::with_capacity(self.0.len() + key.len());
        full.extend_from_slice(&self.0);
        full.extend_from_slice(key);
        full.freeze()
    }

    /// Adds the prefix to a key or a key range.
    ///
    /// # Errors
    ///
    /// Returns [`Error::EmptyKey`] if `key` is empty. The server would accept the prefixed key, so the check happens
    /// here.
    pub fn prefix_range(&self, key: &mut Bytes, end: &mut Bytes) -> Result<(), Error> {
        if self.is_root() {
            return Ok(());
        }
        if key.is_empty() {
            return Err(Error::EmptyKey);
        }
        *key = self.prefix_key(key);
        if *end == OPEN {
            *end = prefix_end(&self.0);
        } else if !end.is_empty() {
            *end = self.prefix_key(end);
        }
        Ok(())
    }

    /// Adds the prefix to all keys in an operation.
    pub(crate) fn prefix_op(&self, op: &mut Op) -> Result<(), Error> {
        if self.is_root() {
            return Ok(());
        }
        match op {
            Op::Get(get) => self.prefix_range(&mut get.request.key, &mut get.request.range_end),
            Op::Put(put) => self.prefix_range(&mut put.request.key, &mut Bytes::new()),
            Op::Delete(delete) => self.prefix_range(&mut delete.request.key, &mut delete.request.range_end),
            Op::Txn(txn) => self.prefix_txn(&mut txn.request),
        }
    }

    /// Adds the prefix to all keys in a transaction.
    ///
    /// # Errors
    ///
    /// See [`Namespace::prefix_range`].
    pub fn prefix_txn(&self, txn: &mut TxnRequest) -> Result<(), Error> {
        for compare in &mut txn.compare {
            self.prefix_range(&mut compare.key, &mut compare.range_end)?;
        }
        for op in txn.success.iter_mut().chain(&mut txn.failure) {
            match &mut op.request {
                Some(Request::RequestRange(get)) => self.prefix_range(&mut get.key, &mut get.range_end)?,
                Some(Request::RequestPut(put)) => self.prefix_range(&mut put.key, &mut Bytes::new())?,
                Some(Request::RequestDeleteRange(delete)) => {
                    self.prefix_range(&mut delete.key, &mut delete.range_end)?
                }
                Some(Request::RequestTxn(txn)) => self.prefix_txn(txn)?,
                None => {}
            }
        }
        Ok(())
    }

    /// Returns `key` without the prefix, or `None` if it is outside the namespace.
    pub fn strip_key(&self, key: &Bytes) -> Option<Bytes> {
        key.starts_with(&self.0).then(|| key.slice(self.0.len()..))
    }

    /// Strips the prefix from a key-value pair.
    pub(crate) fn strip_kv(&self, kv: &mut KeyValue) {
        if let Some(key) = self.strip_key(&kv.key) {
            kv.key = key;
        }
        if let Some(previous) = &mut kv.previous {
            self.strip_kv(previous);
        }
    }

    /// Strips the prefix from all keys in a response.
    pub(crate) fn strip_response(&self, response: &mut OpResponse) {
        if self.is_root() {
            return;
        }
        match response {
            OpResponse::Get(get) => get.kvs.iter_mut().for_each(|kv| self.strip_kv(kv)),
            OpResponse::Put(put) => put.previous.iter_mut().for_each(|kv| self.strip_kv(kv)),
            OpResponse::Delete(delete) => delete.previous.iter_mut().for_each(|kv| self.strip_kv(kv)),
            OpResponse::Txn(txn) => txn.responses.iter_mut().for_each(|response| self.strip_response(response)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(prefix: &'static [u8], key: &'static [u8], end: &'static [u8]) -> (Bytes, Bytes) {
        let (mut key, mut end) = (Bytes::from_static(key), Bytes::from_static(end));
        Namespace(Bytes::from_static(prefix)).prefix_range(&mut key, &mut end).expect("a key");
        (key, end)
    }

    #[test]
    fn ranges_stay_inside() {
        assert_eq!(range(b"pfx/", b"a", b""), ("pfx/a".into(), "".into()));
        assert_eq!(range(b"pfx/", b"abc", b"def"), ("pfx/abc".into(), "pfx/def".into()));
        assert_eq!(range(b"pfx/", b"abc", b"\0"), ("pfx/abc".into(), "pfx0".into()));
        assert_eq!(range(b"\xff\xff", b"abc", b"\0"), (b"\xff\xffabc"[..].into(), "\0".into()));
        // In Go, this range includes the key `b`, which is outside the namespace.
        assert_eq!(range(b"a\xff", b"abc", b"\0"), (b"a\xffabc"[..].into(), "b".into()));
    }

    #[test]
    fn empty_keys_are_rejected_in_a_namespace() {
        let namespace = Namespace::default().join(&"a/".into()).join(&"b/".into());
        assert_eq!(namespace, Namespace("a/b/".into()));
        assert_eq!(namespace.prefix_range(&mut Bytes::new(), &mut Bytes::new()), Err(Error::EmptyKey));
        assert_eq!(Namespace::default().prefix_range(&mut Bytes::new(), &mut Bytes::new()), Ok(()));
        assert_eq!(namespace.strip_key(&"a/b/c".into()), Some("c".into()));
        assert_eq!(namespace.strip_key(&"a/c".into()), None);
    }
}

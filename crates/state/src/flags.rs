//! Defines the flags that etcd's apply rules read, in the form in which they are logged with an entry.
//!
//! An etcd member decides a learner addition (C-3) and a short lease grant (L-2) with its own flags, so the outcome
//! changes if the entry is applied again with other flags. While a cluster is migrating, the first Cetera member that
//! logs an entry therefore annotates it with its flags. Apply reads only that annotation, never the member's flags.

use bytes::Bytes;
use prost::Message;

#[derive(Copy, Clone, Eq, Message, PartialEq)]
pub struct EtcdFlags {
    /// `--max-learners`, or `None` if the entry was logged by 0.1.0 and its outcome is unknown.
    #[prost(uint64, optional, tag = "1")]
    pub max_learners: Option<u64>,
    /// The minimum lease TTL in seconds. See [`crate::lease::lease_ttl_min`].
    #[prost(int64, tag = "2")]
    pub lease_ttl_min: i64,
}

impl EtcdFlags {
    /// The flags' default values.
    pub const DEFAULT: EtcdFlags = EtcdFlags { max_learners: Some(1), lease_ttl_min: 2 };

    /// Returns these flags with a learner limit that accepts or rejects any addition.
    pub fn deciding(self, accepts: bool) -> EtcdFlags {
        EtcdFlags { max_learners: Some(if accepts { u64::MAX } else { 0 }), ..self }
    }

    /// Returns whether the learner limit is one that [`EtcdFlags::deciding`] sets.
    pub(crate) fn is_decisive(self) -> bool {
        matches!(self.max_learners, Some(0 | u64::MAX))
    }

    pub fn annotation(self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Reads an annotation. An empty one has no learner limit and the default minimum TTL.
    pub fn of(annotation: &[u8]) -> EtcdFlags {
        let flags = Self::decode(annotation).ok().filter(|_| !annotation.is_empty());
        flags.unwrap_or(EtcdFlags { max_learners: None, ..Self::DEFAULT })
    }
}

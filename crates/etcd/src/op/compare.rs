//! Builds transaction conditions.

use crate::bytes::all_with_prefix;
use crate::{IntoBytes, LeaseId};
use ::bytes::Bytes;
use cetera_proto::etcdserverpb;
use cetera_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};

/// A condition of a [`Txn`](crate::Txn).
///
/// ```
/// use cetera_etcd::Compare;
///
/// let untouched = Compare::mod_revision("config").eq(17);
/// let not_taken = Compare::missing("/cron/lock/job9");
/// let all_old = Compare::version("/cron/jobs/").lt(2).prefix();
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Compare(pub(crate) etcdserverpb::Compare);

impl Compare {
    /// Compares the revision at which a key was created, which is 0 for a missing key.
    pub fn create_revision(key: impl IntoBytes) -> Comparable<i64> {
        Comparable::new(key, CompareTarget::Create, TargetUnion::CreateRevision)
    }
    /// Compares the revision at which a key was last modified, which is 0 for a missing key.
    pub fn mod_revision(key: impl IntoBytes) -> Comparable<i64> {
        Comparable::new(key, CompareTarget::Mod, TargetUnion::ModRevision)
    }
    /// Compares the number of writes since a key was created, which is 0 for a missing key.
    pub fn version(key: impl IntoBytes) -> Comparable<i64> {
        Comparable::new(key, CompareTarget::Version, TargetUnion::Version)
    }
    /// Compares the lease attached to a key.
    pub fn lease(key: impl IntoBytes) -> Comparable<LeaseId> {
        Comparable::new(key, CompareTarget::Lease, |id: LeaseId| TargetUnion::Lease(id.get()))
    }
    /// Compares the value of a key. The condition is always false for a missing key.
    pub fn value(key: impl IntoBytes) -> Comparable<Bytes> {
        Comparable::new(key, CompareTarget::Value, TargetUnion::Value)
    }
    /// Requires that the key exists.
    pub fn exists(key: impl IntoBytes) -> Compare {
        Compare::version(key).gt(0)
    }
    /// Requires that the key does not exist.
    pub fn missing(key: impl IntoBytes) -> Compare {
        Compare::version(key).eq(0)
    }

    /// Applies the condition to every key in the range `[key, end)`.
    pub fn range(mut self, end: impl IntoBytes) -> Compare {
        self.0.range_end = end.into_bytes();
        self
    }
    /// Applies the condition to every key that starts with the given key.
    pub fn prefix(mut self) -> Compare {
        all_with_prefix(&mut self.0.key, &mut self.0.range_end);
        self
    }
}

/// The left-hand side of a condition. Call `eq`, `ne`, `gt` or `lt` to get a [`Compare`].
#[derive(Debug)]
#[must_use = "call `eq`, `ne`, `gt` or `lt` to build a condition"]
pub struct Comparable<T> {
    key: Bytes,
    target: CompareTarget,
    union: fn(T) -> TargetUnion,
}

impl<T> Comparable<T> {
    fn new(key: impl IntoBytes, target: CompareTarget, union: fn(T) -> TargetUnion) -> Comparable<T> {
        Comparable { key: key.into_bytes(), target, union }
    }

    fn with(self, result: CompareResult, value: T) -> Compare {
        Compare(etcdserverpb::Compare {
            result: result as i32,
            target: self.target as i32,
            key: self.key,
            target_union: Some((self.union)(value)),
            range_end: Bytes::new(),
        })
    }
}

macro_rules! comparisons {
    ($held:ty, $given:ty, $take:expr) => {
        impl Comparable<$held> {
            /// Requires that the field equals `value`.
            pub fn eq(self, value: $given) -> Compare {
                self.with(CompareResult::Equal, $take(value))
            }
            /// Requires that the field does not equal `value`.
            pub fn ne(self, value: $given) -> Compare {
                self.with(CompareResult::NotEqual, $take(value))
            }
            /// Requires that the field is greater than `value`.
            pub fn gt(self, value: $given) -> Compare {
                self.with(CompareResult::Greater, $take(value))
            }
            /// Requires that the field is less than `value`.
            pub fn lt(self, value: $given) -> Compare {
                self.with(CompareResult::Less, $take(value))
            }
        }
    };
}
comparisons!(i64, i64, std::convert::identity);
comparisons!(LeaseId, impl Into<LeaseId>, Into::into);
comparisons!(Bytes, impl IntoBytes, IntoBytes::into_bytes);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_map_to_protobuf() {
        let Compare(c) = Compare::create_revision("a").gt(7);
        assert_eq!((c.result(), c.target()), (CompareResult::Greater, CompareTarget::Create));
        assert_eq!((&c.key[..], c.target_union), (&b"a"[..], Some(TargetUnion::CreateRevision(7))));
        let Compare(c) = Compare::value("dir/").ne("x").prefix();
        assert_eq!(
            (c.result(), c.target(), &c.range_end[..]),
            (CompareResult::NotEqual, CompareTarget::Value, &b"dir0"[..])
        );
    }
}

//! Derives the key and value of each stored object from its number.
//!
//! Each run of [`PER_LIST`] numbers holds the objects of one resource in one namespace, in key order. A lister can
//! therefore compute where the next page starts without decoding a response.

use crate::rng::Rng;

/// The resource types, which have equal shares of the objects.
pub(super) const RESOURCES: [&str; 8] =
    ["configmaps", "deployments", "endpointslices", "events", "jobs", "pods", "replicasets", "secrets"];
/// The objects of one resource in one namespace.
pub(super) const PER_LIST: usize = 2_500;
/// The shortest value.
pub(super) const MIN_VALUE_BYTES: usize = 1_024;
/// The longest value.
pub(super) const MAX_VALUE_BYTES: usize = 4_096;
/// An upper bound on the length of a key.
pub(super) const MAX_KEY_BYTES: usize = 100;
/// The random bytes that values are cut from.
const POOL_BYTES: usize = 1 << 20;

/// Returns the prefix of all objects of a resource.
pub(super) fn resource_prefix(resource: &str) -> String {
    format!("/registry/{resource}/")
}

/// Returns the prefix of the list that contains an object.
pub(super) fn list_prefix(object: usize) -> String {
    let list = object / PER_LIST;
    let (resource, namespace) = (RESOURCES[list % RESOURCES.len()], list / RESOURCES.len());
    format!("{}team-payments-{namespace:04}/", resource_prefix(resource))
}

/// Returns the end of the range of a prefix that ends with a slash.
pub(super) fn prefix_end(prefix: &str) -> Vec<u8> {
    format!("{}0", prefix.trim_end_matches('/')).into_bytes()
}

/// Returns an object's key. Groups of 50 share a workload name and a template hash, as the pods of a deployment do.
pub(super) fn key(object: usize) -> Vec<u8> {
    let (workload, replica) = (object % PER_LIST / 50, object % 50);
    let (template, suffix) = (hash(object / 50) >> 24, hash(object) >> 52);
    format!("{}checkout-service-{workload:02}-{template:010x}-{replica:02}{suffix:03x}", list_prefix(object))
        .into_bytes()
}

fn hash(number: usize) -> u64 {
    Rng::new(number as u64).next_u64()
}

/// Supplies incompressible values.
#[derive(Debug)]
pub(super) struct Values(Vec<u8>);

impl Values {
    pub(super) fn new() -> Values {
        let mut rng = Rng::new(1);
        Values((0..POOL_BYTES / 8).flat_map(|_| rng.next_u64().to_le_bytes()).collect())
    }

    /// Returns an object's value. Lengths are uniformly distributed.
    pub(super) fn of(&self, object: usize) -> &[u8] {
        let mut rng = Rng::new(object as u64);
        let len = rng.within(MIN_VALUE_BYTES as u64, MAX_VALUE_BYTES as u64 + 1) as usize;
        &self.0[rng.below((POOL_BYTES - len) as u64) as usize..][..len]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_holds_its_objects_in_key_order() {
        let first = 10 * PER_LIST;
        let prefix = list_prefix(first);
        assert_eq!(prefix, "/registry/endpointslices/team-payments-0001/");
        let range = prefix.clone().into_bytes()..prefix_end(&prefix);
        let keys: Vec<_> = (first..first + PER_LIST).map(key).collect();
        assert!(keys.is_sorted_by(|a, b| a < b));
        assert!(keys.iter().all(|key| range.contains(key) && key.len() <= MAX_KEY_BYTES));
        assert!(!range.contains(&key(first - 1)) && !range.contains(&key(first + PER_LIST)));
    }
}

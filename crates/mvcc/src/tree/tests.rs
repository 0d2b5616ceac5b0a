//! Tests the tree against a `BTreeMap`, and its entries against a model of etcd's key index.

mod entries;
mod model;

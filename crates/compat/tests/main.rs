//! Tests the replacement for `etcd-client`.

mod locks;
mod watches;

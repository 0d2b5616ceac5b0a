//! Tests `etcdctl` against servers.

mod real_etcd;
mod scripts;
mod snapshot;

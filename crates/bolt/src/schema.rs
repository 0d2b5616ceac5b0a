//! Defines the contents of etcd's buckets (etcd `server/storage/schema`).
//!
//! | Bucket | Key | Value | Type |
//! | --- | --- | --- | --- |
//! | `key` | revision | encoded key-value pair | [`Record`] |
//! | `lease` | ID | lease | [`Lease`] |
//! | `meta` | field name | applied index, compactions, Raft configuration | [`Meta`] |
//! | `members`, `members_removed` | ID in hex | JSON; `removed` | [`Member`], [`Removed`] |
//! | `cluster` | field name | versions | [`Cluster`] |
//! | `alarm` | alarm | empty | [`AlarmMember`] |
//! | `auth`, `authUsers`, `authRoles` | field name; name | settings, users, roles | [`Auth`], [`User`], [`Role`] |
//! | `ceteraLimits`, which etcd ignores | prefix or client | limit | [`Limit`] |
//!
//! Records are streamed one at a time. All other buckets fit in memory, in [`Tables`].

mod facts;
pub(crate) mod record;
mod row;
pub(crate) mod tables;
#[cfg(test)]
mod tests;

pub use self::{
    facts::{Auth, Cluster, Meta},
    record::Records,
    row::{Removed, Row},
    tables::Tables,
};
pub use cetera_proto::{
    authpb::{Role, User},
    ceterapb::Limit,
    etcdserverpb::AlarmMember,
    leasepb::Lease,
};
pub use cetera_state::member::Member;
pub use cetera_storage::revlog::Record;

pub const KEY: &str = "key";

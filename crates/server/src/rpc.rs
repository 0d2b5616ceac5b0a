//! Connects `cetera-services` to this process's node, clocks, metrics and log.

mod access;
pub(crate) mod promote;

pub use cetera_services::{NodeAccess, RequestIds, RpcServices, Settings, status, watch};

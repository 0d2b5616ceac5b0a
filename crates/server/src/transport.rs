//! Re-exports the interface between frontends and services from `cetera-services`.

pub use cetera_services::transport::*;

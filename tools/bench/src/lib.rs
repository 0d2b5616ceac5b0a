//! Measurements of a whole server: side by side with another one, one member and three; the store's gate.
//!
//! Starts servers as processes of their own, loads them over loopback and looks at what came back, at their processor
//! time and memory, and at the files they leave. Never looks inside the server: everything here also runs against etcd.

pub mod cluster;
pub mod compare;
pub mod files;
pub mod gate;
pub mod load;
pub mod logins;
pub mod machine;
pub mod serving;
pub mod side_by_side;
pub mod users;

pub use cetera_rng as rng;

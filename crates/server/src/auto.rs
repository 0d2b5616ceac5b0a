//! Performs the I/O of `--initial-cluster-state=auto`. [`cetera_node::auto`] makes the decisions.

mod application;
pub(crate) mod directory;
mod lobby;
pub(crate) mod monitor;

pub(crate) use self::application::Application;
pub(crate) use self::lobby::Lobby;

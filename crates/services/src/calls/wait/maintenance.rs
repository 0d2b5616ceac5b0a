//! Defines the wait states of Maintenance RPCs.

use cetera_state::version::Version;

use crate::calls::Call;

#[derive(Debug)]
pub(crate) enum Wait {
    /// The read confirmation for a Downgrade.
    Downgrade(Box<Downgrade>),
    /// The log entry that enables or cancels a downgrade.
    DowngradeSet,
    Transfer,
    /// The exported state for a snapshot.
    Snapshot,
}

#[derive(Debug)]
pub(crate) struct Downgrade {
    pub(crate) call: Call,
    pub(crate) action: Action,
}

#[derive(Copy, Clone, Debug)]
pub(crate) enum Action {
    Validate(Version),
    Enable(Version),
    Cancel,
}

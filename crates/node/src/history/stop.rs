//! Describes why a member's data must not be served. [`crate::standing`] makes that decision.

use super::History;

/// The reason that a member neither serves nor archives.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Stop {
    pub cause: Cause,
    /// The newer history, or the member's own if its log was reverted.
    pub newer: History,
    /// Describes both sides in sentences. Any client can read them, so they contain no addresses.
    pub explanation: String,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Cause {
    /// Most voters lack a committed entry. This ends if a member that has it starts.
    Outdated,
    /// The cluster grew after this member's data was copied, and the member has not served since.
    Outgrown,
    /// The cluster has continued without this data.
    Superseded,
}

impl Stop {
    /// Returns [`Stop::remedy`], or a remedy that saves the data first if the member has lost its directory.
    pub fn remedy_for(&self, is_directory_lost: bool) -> &'static str {
        if !is_directory_lost {
            return self.remedy();
        }
        "It has lost its data directory, so its open files may be the last copy of this data. Run `etcdctl snapshot \
         save` against it before you stop it. Then either restore that snapshot, or replace the member."
    }

    /// Says how to continue with either side.
    pub fn remedy(&self) -> &'static str {
        match self.cause {
            Cause::Outdated if self.explanation == crate::lost_log::NO_REPAIR => {
                "Stop all members, run `cetera util snapshot salvage DATA_DIR FILE` on each, and restore the file with \
                 the highest revision, or a backup if that is as new. Do not use force-new-cluster."
            }
            Cause::Outdated => {
                "Start a member that has the newer data, or restore the backup. To continue without the newer writes, \
                 use force-new-cluster on one member."
            }
            Cause::Outgrown | Cause::Superseded => {
                "It keeps its data, but does not serve it. To continue with the newer data, mount that volume, or move \
                 this directory aside and replace the member. If no other member has that data, restore the backup. To \
                 continue with this data, stop the other cluster, and use force-new-cluster on one member."
            }
        }
    }
}

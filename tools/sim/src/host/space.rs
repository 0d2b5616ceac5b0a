//! Simulates other programs that fill a machine's disk, and the restart of a member that has halted for lack of space.

use cetera_services::NodeAccess as _;

use super::Host;
use crate::core::Core;

/// The capacity of a disk without a limit.
const UNBOUNDED: u64 = 1 << 40;
/// The interval at which a halted member looks for space.
const PROBE_US: u64 = 1_000_000;

#[derive(Default)]
pub(crate) struct Space {
    /// The number of active faults that fill the disk.
    fills: u32,
    /// The disk has been filled since the process started.
    pub(super) was_filled: bool,
    /// The member has started on this disk, so it must be able to start again without space.
    pub(super) has_directory: bool,
    /// Another program keeps taking the space that the member frees.
    pub(crate) is_contested: bool,
    /// The volume is small enough for the member itself to fill it.
    pub(crate) is_finite: bool,
    pub(crate) failed_rewrites: u64,
    probe_us: u64,
}

impl Space {
    pub(super) fn started(&mut self) {
        self.was_filled = self.fills > 0;
    }
}

impl Host {
    /// Leaves only `free_bytes` on the disk, until [`Host::free_disk`].
    pub(crate) fn fill_disk(&mut self, free_bytes: u64) {
        self.space.fills += 1;
        self.space.was_filled = true;
        self.disk.set_capacity(self.disk.used_bytes() + free_bytes);
    }

    pub(crate) fn free_disk(&mut self) {
        self.space.fills -= 1;
        if self.space.fills == 0 {
            self.disk.set_capacity(UNBOUNDED);
        }
    }

    /// Runs periodically while the process does.
    pub(super) fn space_tick(&mut self, core: &mut Core) {
        if self.space.is_contested {
            self.disk.set_capacity(self.disk.used_bytes());
        }
        let Some(process) = self.process.as_ref().filter(|_| core.now_us >= self.space.probe_us) else { return };
        self.space.probe_us = core.now_us + PROBE_US;
        if process.log.can_reopen(process.access.published().facts.can_reopen) {
            core.trace.say(core.now_us, &self.name(), || "has space again, and restarts itself".to_owned());
            self.kill(core);
            self.start(core);
        }
    }
}

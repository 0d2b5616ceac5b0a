//! Injects disk faults.

use std::time::Duration;

use cetera_rng::Rng;
use tokio::time::sleep;

use super::{Harness, millis};
use crate::kind::Kind;

/// The percentage of slow and stalled disks that end in a crash.
pub(super) const CRASH_PERCENT: u64 = 35;

/// Returns the hooks that delay each sync and each write.
///
/// A write is delayed before it reaches the file, so a member that is killed meanwhile loses it, as in a power loss.
pub(super) fn delays(sync: Duration, write: Duration) -> [(&'static str, i64); 2] {
    [("sync_delay_us", sync.as_micros() as i64), ("write_delay_us", write.as_micros() as i64)]
}

impl Harness {
    /// Makes disk operations fail through the server's hooks.
    pub(super) async fn fail_disk(&self, kind: Kind, member: usize, rng: &mut Rng) -> Result<bool, String> {
        match kind {
            Kind::FailedSync => self.fail_and_restart(member, "sync_error", rng).await,
            Kind::FailedWrite => self.fail_and_restart(member, "write_error", rng).await,
            _ => {
                let duration = millis(rng, 5, 2_500);
                self.inject_hooks(&[member], &[("space_error", libc::ENOSPC.into())], duration, false).await
            }
        }
    }

    /// Slows or stalls the disks of `member` and any number of others. They then recover, or their members crash.
    pub(super) async fn delay_disks(&self, kind: Kind, member: usize, rng: &mut Rng) -> Result<bool, String> {
        let members = self.pick_disks(member, rng);
        let duration = millis(rng, 200, 5_000);
        let faults = if kind == Kind::StalledDisk {
            // The first write outlasts the fault.
            delays(Duration::ZERO, duration + Duration::from_millis(200))
        } else {
            let sync = [1, 20, 200, 1_500][rng.within(0, 4) as usize];
            let write = [0, 0, 2, 20][rng.within(0, 4) as usize];
            delays(Duration::from_millis(sync), Duration::from_millis(write))
        };
        self.inject_hooks(&members, &faults, duration, false).await?;
        if rng.chance(CRASH_PERCENT) {
            self.kill_several(&members, rng).await?;
        }
        Ok(true)
    }

    /// Picks `member` and between none and all of the other members that have fault hooks.
    pub(super) fn pick_disks(&self, member: usize, rng: &mut Rng) -> Vec<usize> {
        let mut members = self.pick_members(rng, self.members.len(), self.members.len());
        members.retain(|other| *other != member && !self.members[*other].is_etcd());
        members.truncate(rng.within(0, members.len() as u64 + 1) as usize);
        members.push(member);
        members
    }

    /// Fills the disk for a while.
    pub(super) async fn fill(&self, member: usize, rng: &mut Rng) -> Result<bool, String> {
        let member = &self.members[member];
        let Some(disk) = &member.disk else { return Ok(false) };
        let leave = [0, 0, 100 << 10, 1 << 20, 6 << 20][rng.within(0, 5) as usize];
        member.begin_disk_fault(false);
        for _ in 0..rng.within(1, 50) {
            disk.fill(leave)?;
            sleep(millis(rng, 20, 200)).await;
        }
        disk.free()?;
        member.end_disk_fault();
        Ok(true)
    }

    async fn inject_hooks(
        &self,
        members: &[usize],
        faults: &[(&'static str, i64)],
        duration: Duration,
        is_fatal: bool,
    ) -> Result<bool, String> {
        for member in members.iter().map(|member| &self.members[*member]) {
            member.begin_disk_fault(is_fatal);
            member.hooks.set(faults)?;
        }
        sleep(duration).await;
        let undone: Vec<_> = faults.iter().map(|(name, _)| (*name, 0)).collect();
        for member in members.iter().map(|member| &self.members[*member]) {
            member.hooks.set(&undone)?;
            member.end_disk_fault();
        }
        Ok(true)
    }

    /// Fails disk operations for a while, and then restarts the member.
    async fn fail_and_restart(&self, member: usize, fault: &'static str, rng: &mut Rng) -> Result<bool, String> {
        self.inject_hooks(&[member], &[(fault, libc::EIO.into())], millis(rng, 4, 600), true).await?;
        sleep(millis(rng, 0, 1_000)).await;
        if self.members[member].needs_restart() {
            self.kill(member, rng, 0).await?;
        }
        Ok(true)
    }
}

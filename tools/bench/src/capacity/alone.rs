//! Takes one member through updates, compactions, lists and a kill.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{Capacity, UPDATED_ONE_IN, list, write};
use crate::files::disk_bytes;
use crate::operations::LARGE_VALUE_BYTES;
use crate::rng::Rng;
use crate::store::model::{Keys, SharedModel};
use crate::store::{compact_all, drop_page_cache};
use crate::suite::members::{Member, Members, megabytes};
use crate::suite::results::Figures;
use crate::usage::Usage;

/// Rounds of updates, each followed by a compaction. On a store of 32 GB, they span three checkpoints.
const ROUNDS: u64 = 8;
/// A member that reads and writes less than this in two seconds has finished its background work.
const QUIET_BYTES: u64 = 1 << 20;

impl Capacity {
    pub(super) async fn alone(
        &self,
        members: &Members,
        model: &SharedModel,
        figures: &mut Figures,
    ) -> Result<(), String> {
        let (member, address) = (members.first(), members.address());
        let updated_keys = self.large_keys.div_ceil(UPDATED_ONE_IN);
        let round_bytes = updated_keys * LARGE_VALUE_BYTES as u64;
        let update = || write(&address, model, Keys::Each((0..self.large_keys).step_by(UPDATED_ONE_IN as usize)));
        let segments_mb = || megabytes(disk_bytes(&member.launch.data_dir.join("member/log")));

        let (before, started) = (settled(member).await?, Instant::now());
        figures.set("memory_mb", megabytes(before.anonymous_bytes));
        figures.set("segments_before_updates_mb", segments_mb());
        for _ in 0..ROUNDS {
            update().complete().await?;
            compact_all(&address, true).await?;
        }
        figures.set("updated_mb", megabytes(ROUNDS * round_bytes));
        figures.set("update_mb_s", megabytes(ROUNDS * round_bytes) / started.elapsed().as_secs_f64());
        let written = settled(member).await?.written_bytes - before.written_bytes;
        figures.set("written_per_updated_byte", written as f64 / (ROUNDS * round_bytes) as f64);
        figures.set("segments_after_updates_mb", segments_mb());
        figures.set("peak_memory_mb", megabytes(member.take_peak()));

        update().complete().await?;
        let puts = write(&address, model, Keys::Random(self.large_keys, Rng::new(1)));
        sleep(Duration::from_millis(200)).await;
        member.kill()?;
        let garbage_bytes = round_bytes + puts.meter().done * LARGE_VALUE_BYTES as u64;
        puts.abandon().await;
        // The pages that a process has mapped cannot be dropped while it runs.
        figures.set("page_cache_dropped", u8::from(self.drops_cache && drop_page_cache()).into());
        figures.set("restart_s", member.start().await?.as_secs_f64());

        let before = settled(member).await?;
        _ = self.drops_cache && drop_page_cache();
        compact_all(&address, true).await?;
        let read = settled(member).await?.read_bytes - before.read_bytes;
        figures.set("read_per_garbage_byte", read as f64 / garbage_bytes as f64);

        for name in ["cold", "warm"] {
            let before = member.usage()?;
            list(&address, model, updated_keys).await?;
            let after = member.usage()?;
            let cpu_us = (after.cpu - before.cpu).as_secs_f64() * 1e6;
            figures.set(format!("{name}_list_cpu_us_key"), cpu_us / updated_keys as f64);
            figures.set(format!("{name}_list_read_mb"), megabytes(after.read_bytes - before.read_bytes));
        }
        let started = Instant::now();
        self.verify(&address, model).await?;
        figures.set("scan_s", started.elapsed().as_secs_f64());
        Ok(())
    }
}

/// Waits until the member has stopped using its disk, and returns its usage.
async fn settled(member: &Member) -> Result<Usage, String> {
    let bytes = |usage: Usage| usage.read_bytes + usage.written_bytes;
    loop {
        let before = member.usage()?;
        sleep(Duration::from_secs(2)).await;
        let after = member.usage()?;
        if bytes(after) - bytes(before) < QUIET_BYTES {
            return Ok(after);
        }
    }
}

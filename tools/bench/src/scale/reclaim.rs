//! Measures how much memory a server releases after all its keys are deleted and compacted.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::cpu::LONG_NAMES;
use crate::load::{batches, wire};
use crate::operations::VALUE_BYTES;
use crate::rpc;
use crate::suite::members::{Members, SAMPLE_INTERVAL, megabytes};
use crate::suite::results::Figures;
use crate::usage::Usage;

/// Replaces the usual cap, to leave room for etcd with ten million keys.
pub(super) const MEMORY_CAP: u64 = 14_000_000_000;

/// Loads, deletes and compacts `keys` keys, and then samples memory for `seconds`.
pub(super) async fn run(members: &Members, keys: u64, seconds: u64, figures: &mut Figures) -> Result<(), String> {
    let (member, address) = (members.first(), members.address());
    figures.set("keys", keys as f64);
    figures.set("seconds", seconds as f64);
    batches::fill(&address, LONG_NAMES, keys, 1, VALUE_BYTES).await?;
    set_memory(figures, "full", member.usage()?);
    let started = Instant::now();
    delete_all(&address).await?;
    figures.set("delete_s", started.elapsed().as_secs_f64());
    set_memory(figures, "deleted", member.usage()?);

    // A compaction keeps the tombstones of its own revision, so compact at a later one.
    let mut put = Vec::new();
    wire::put(&mut put, b"other", b"");
    let revision = wire::header_revision(&rpc::call(&address, wire::PUT, &put).await?);
    rpc::compact(&address, revision, false).await?;
    let mut resident = Vec::new();
    for _ in 0..seconds {
        sleep(Duration::from_secs(1)).await;
        resident.push(megabytes(member.usage()?.resident_bytes));
    }
    figures.set_series("resident_mb_by_second", resident);
    set_memory(figures, "compacted", member.usage()?);
    Ok(())
}

async fn delete_all(address: &str) -> Result<(), String> {
    let (mut delete, mut count) = (Vec::new(), Vec::new());
    wire::bytes(&mut delete, 1, LONG_NAMES.prefix.as_bytes());
    wire::bytes(&mut delete, 2, &LONG_NAMES.end());
    wire::range(&mut count, LONG_NAMES.prefix.as_bytes(), &LONG_NAMES.end(), 1);
    // A large delete may time out and still be applied, so the next successful read determines the outcome.
    let outcome = rpc::call(address, wire::DELETE_RANGE, &delete).await;
    loop {
        // Field 4 is `count`.
        match rpc::call(address, wire::RANGE, &count).await.map(|response| wire::integer(&response, 4)) {
            Ok(0) => return Ok(()),
            Ok(left) => return outcome.and(Err(format!("the delete left {left} keys"))),
            Err(_) => sleep(SAMPLE_INTERVAL).await,
        }
    }
}

fn set_memory(figures: &mut Figures, stage: &str, usage: Usage) {
    figures.set(format!("{stage}_resident_mb"), megabytes(usage.resident_bytes));
    figures.set(format!("{stage}_anonymous_mb"), megabytes(usage.anonymous_bytes));
}

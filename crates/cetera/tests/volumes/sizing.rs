//! Checks the sizing guide against the space budget.

use cetera_node::space::Budget;
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::wal::WalOptions;

const GUIDE: &str = include_str!("../../../../docs/operations/sizing.md");

/// Returns the number that follows `text` in the guide, in bytes if it has a unit.
fn figure(text: &str) -> u64 {
    let mut words = GUIDE.split_once(text).expect(text).1.split_whitespace();
    let number: u64 = words.next().and_then(|word| word.parse().ok()).expect(text);
    match words.next().and_then(|unit| unit.get(..3)) {
        Some("GiB") => number << 30,
        Some("MiB") => number << 20,
        _ => number,
    }
}

#[test]
fn a_volume_of_the_recommended_size_reaches_the_quota_and_takes_a_snapshot() {
    let mut budget = Budget::new(RevLogOptions::default().segment_bytes, WalOptions::default().segment_bytes);
    assert_eq!(budget.reserve(), figure("The reserve is"));
    assert_eq!(budget.ballast(), figure("ballast file of"));
    let (checkpoint, log) = (figure("a checkpoint of up to"), figure("| Write-ahead log | Up to"));
    for quota in [1 << 20, 2 << 30, 8 << 30, 64 << 30] {
        // In the worst case, leased keys without values use the whole quota.
        (budget.checkpoints, budget.leased) = (2 * checkpoint, quota);
        let store = quota + budget.store_segment;
        let volume = figure("volume size =") * quota + figure("× quota +");
        let free = volume - (store + log + budget.checkpoints + budget.ballast());
        assert!(free > budget.reserve().max(budget.for_snapshot(store + checkpoint)), "a quota of {quota}");
    }
}

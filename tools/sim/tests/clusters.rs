//! Runs a fixed set of seeds, and checks that runs are deterministic.

use std::collections::BTreeSet;

use cetera_sim::{FaultKind, Plan, run};

/// Seeds per cluster size.
const SEEDS: u64 = 10;

fn clean(members: usize) {
    for seed in 0..SEEDS {
        let plan = Plan::new(seed, members);
        let report = run(&plan);
        assert!(report.is_clean(), "seed {seed} with {members} members: {:#?}", report.violations);
        assert!(report.simulated_us >= 60_000_000, "{report:?}");
        assert!(report.operations >= 500, "{report:?}");
        assert!(report.fault_count() >= 5 && report.overlaps >= 2, "{report:?}");
    }
}

#[test]
fn single_member_passes_all_checks() {
    clean(1);
}

#[test]
fn three_members_pass_all_checks() {
    clean(3);
}

#[test]
fn five_members_pass_all_checks() {
    clean(5);
}

#[test]
fn runs_are_deterministic() {
    let mut hashes = Vec::new();
    for (seed, members) in [(1, 1), (2, 3), (3, 5), (4, 3)] {
        let plan = Plan::new(seed, members);
        let (first, second) = (run(&plan), run(&plan));
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed} with {members} members");
        assert_eq!(first.trace_events, second.trace_events);
        let traced = run(&Plan { trace: true, ..plan });
        assert_eq!(first.trace_hash, traced.trace_hash, "a readable trace changes the run");
        assert!(!traced.text.is_empty());
        hashes.push(first.trace_hash);
    }
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), 4, "different seeds must give different runs");
}

#[test]
fn a_healthy_run_needs_no_allowance() {
    let report = run(&Plan { without: FaultKind::ALL.to_vec(), limits: true, ..Plan::new(7, 3) });
    assert!(report.is_clean() && report.allowances.is_empty(), "{report:?}");
}

#[test]
fn seeds_draw_every_combination_of_features() {
    let plans = (0..20_000).map(|seed| Plan::new(seed, 3).mixed());
    let features = plans
        .map(|it| [it.compression, it.limits, it.backup, it.users, it.replicas, it.priorities, it.scaled_retention]);
    assert_eq!(features.collect::<BTreeSet<_>>().len(), 1 << 7);
}

#[test]
fn fault_kinds_can_be_omitted() {
    let plan = Plan::new(5, 3);
    let with = run(&plan);
    let kind = with.faults.keys().find_map(|name| FaultKind::from_name(name)).expect("a run has faults");
    let without = run(&Plan { without: vec![kind], ..plan });
    assert!(!without.faults.contains_key(kind.name()), "{:?}", without.faults);
}

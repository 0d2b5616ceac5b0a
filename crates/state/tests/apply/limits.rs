//! Tests limits on prefixes against a second state machine that has none.

use cetera_proto::ceterapb::Limit;
use cetera_proto::etcdserverpb::{FeatureLevelSetRequest, InternalRaftRequest, PutRequest, RequestOp};
use cetera_proto::wire::raft_request;
use cetera_state::usage_limits::{CLEAR, LIMITS_MAX};
use cetera_state::version::{ALLOWANCE_FEATURE_LEVEL, LIMITS_FEATURE_LEVEL};
use cetera_state::{ApplyError, StateLimits};

use crate::harness::*;

fn machine() -> Machine {
    let mut machine = Machine::new();
    let level = Some(FeatureLevelSetRequest { level: LIMITS_FEATURE_LEVEL });
    machine.apply(InternalRaftRequest { feature_level_set: level, ..Default::default() }).unwrap();
    machine
}

fn set(machine: &mut Machine, prefix: &str, keys: i64, size: i64) -> Result<(), ApplyError> {
    // The allowance takes effect only at its feature level.
    let limit = Limit { prefix: bytes(prefix), keys, bytes: size, has_allowance: true, ..Limit::default() };
    let mut entry = Vec::new();
    prost::encoding::message::encode(raft_request::LIMIT_SET, &limit, &mut entry);
    machine.entry(&entry.into()).unwrap().result.map(drop)
}

fn usage(machine: &mut Machine, prefix: &str) -> (i64, i64) {
    let totals = machine.state.view().unwrap().totals_of_prefix(prefix.as_bytes());
    (totals.keys as i64, totals.bytes as i64)
}

fn random_op(random: &mut Random, depth: u32) -> RequestOp {
    let key =
        |random: &mut Random| format!("{}{}", random.pick(&["/a/", "/a/b/", "/a/bb", "/ab", "/c"]), random.below(3));
    match random.below(8) {
        0 => op_delete(&key(random), ""),
        1 => op_delete(&key(random), &key(random)),
        2 if depth > 0 => op_txn(then((0..2).map(|_| random_op(random, depth - 1)).collect())),
        _ => op_put(PutRequest {
            lease: random.pick(&[0, 0, 7]),
            ..put(&key(random), &"v".repeat(random.below(60) as usize))
        }),
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_transaction_is_rejected_exactly_if_it_would_grow_a_prefix_past_a_limit() {
    const LIMITS: [(&str, i64, i64); 3] = [("/a", 8, 380), ("/a/", 5, 0), ("/a/b/", 0, 110)];
    let mut outcomes = [0; 2];
    for seed in 0..40 {
        let (mut limited, mut random, mut accepted) = (machine(), Random::new(seed), Vec::new());
        limited.grant(7, 60).unwrap();
        LIMITS.iter().for_each(|(prefix, keys, size)| set(&mut limited, prefix, *keys, *size).unwrap());
        // Revision numbers stay one byte long.
        for _ in 0..60 {
            let txn = then((0..=random.below(4)).map(|_| random_op(&mut random, 1)).collect());
            if cetera_state::validate::txn(&txn, &cetera_state::validate::RequestLimits { max_txn_ops: 128 }).is_err() {
                continue;
            }
            let mut free = machine();
            free.grant(7, 60).unwrap();
            accepted.iter().chain([&txn]).for_each(|txn| drop(free.txn(txn.clone()).unwrap()));
            let is_excessive = LIMITS.iter().any(|(prefix, keys, size)| {
                let (before, after) = (usage(&mut limited, prefix), usage(&mut free, prefix));
                *keys > 0 && after.0 > before.0.max(*keys) || *size > 0 && after.1 > before.1.max(*size)
            });
            let (revision, result) = (limited.state.revision(), limited.txn(txn.clone()));
            assert_eq!(matches!(result, Err(ApplyError::OverLimit { .. })), is_excessive, "seed {seed}: {txn:?}");
            assert!(!is_excessive || limited.state.revision() == revision);
            accepted.extend((!is_excessive).then_some(txn));
            outcomes[usize::from(is_excessive)] += 1;
        }
    }
    assert!(outcomes.iter().all(|count| *count > 200), "{outcomes:?}");
}

#[test]
fn a_prefix_past_its_limit_can_still_be_updated_and_shrunk() {
    let mut machine = machine();
    machine.put("/a/1", "value");
    machine.put("/a/2", "value");
    set(&mut machine, "/a/", 1, 1).unwrap();
    // The revision and the version each gain a byte.
    for _ in 0..200 {
        machine.put("/a/1", "other");
    }
    machine.put_request(PutRequest { ignore_value: true, ..put("/a/1", "") }).unwrap();
    machine.txn(then(vec![op_delete("/a/1", ""), op_put(put("/a/3", "v"))])).unwrap();
    assert!(matches!(machine.put_request(put("/a/3", "vv")), Err(ApplyError::OverLimit { is_keys: false, .. })));
    assert!(matches!(machine.put_request(put("/a/4", "")), Err(ApplyError::OverLimit { is_keys: true, .. })));
    assert!(machine.state.alarms().is_empty());
}

#[test]
fn limits_are_merged_bounded_hashed_and_checkpointed() {
    let mut machine = machine();
    let empty = machine.state.hash();
    assert_eq!(set(&mut machine, "/a/", CLEAR, CLEAR), Err(ApplyError::LimitNotFound));
    set(&mut machine, "/a/", 5, 0).unwrap();
    set(&mut machine, "/a/", 0, 70).unwrap();
    assert_ne!(machine.state.hash(), empty);
    let chunks = machine.checkpoint();
    let restored = machine.restored(&chunks, 1).state.usage_limits();
    assert_eq!(restored.iter().map(|limit| (limit.keys, limit.bytes)).collect::<Vec<_>>(), [(5, 70)]);
    let older = StateLimits { known_feature_level: LIMITS_FEATURE_LEVEL - 1, ..StateLimits::default() };
    assert!(machine.try_restored(&chunks, 1, older).is_err());
    set(&mut machine, "/a/", CLEAR, CLEAR).unwrap();
    assert_eq!(machine.state.hash(), empty);
    (0..LIMITS_MAX).for_each(|number| set(&mut machine, &number.to_string(), 1, 0).unwrap());
    assert_eq!(
        (set(&mut machine, "more", 1, 0), set(&mut machine, "0", 2, 0)),
        (Err(ApplyError::TooManyLimits), Ok(()))
    );
}

fn raise_level(machine: &mut Machine) {
    let level = Some(FeatureLevelSetRequest { level: ALLOWANCE_FEATURE_LEVEL });
    machine.apply(InternalRaftRequest { feature_level_set: level, ..Default::default() }).unwrap();
}

fn resize(machine: &mut Machine, key: &str, len: usize) -> bool {
    machine.put_request(put(key, &"v".repeat(len))).is_ok()
}

#[test]
fn each_key_has_its_own_allowance_from_one_entry_on() {
    let mut machine = machine();
    assert!(resize(&mut machine, "/a/large", 2_000) && resize(&mut machine, "/a/small", 200));
    set(&mut machine, "/a/", 0, 1).unwrap();
    raise_level(&mut machine);
    assert!(!resize(&mut machine, "/a/large", 2_001));
    set(&mut machine, "/", 0, 1).unwrap();
    for (len, fits) in [(3_025, false), (2_500, true), (3_024, true), (3_025, false), (2_900, true), (3_024, true)] {
        assert_eq!(resize(&mut machine, "/a/large", len), fits, "{len}");
    }
    let chunks = machine.checkpoint();
    let mut machine = machine.restored(&chunks, 1);
    assert!(!resize(&mut machine, "/a/large", 3_025) && !resize(&mut machine, "/a/new", 0));
    assert!(!resize(&mut machine, "/a/small", 457) && resize(&mut machine, "/a/small", 456));
    machine.txn(then(vec![op_delete("/a/", "/b")])).unwrap();
    assert!(machine.checkpoint().iter().all(|(kind, _)| *kind != 0x23), "deleted keys keep no record");
}

#[test]
fn moving_bytes_between_keys_earns_no_allowance() {
    let (mut machine, mut random, mut lens) = (machine(), Random::new(1), [2_000, 2_000, 0]);
    assert!(resize(&mut machine, "/a/0", 2_000) && resize(&mut machine, "/a/1", 2_000));
    raise_level(&mut machine);
    set(&mut machine, "/a/", 0, 1).unwrap();
    for _ in 0..500 {
        let (from, mut next) = (random.below(3) as usize, lens);
        let (to, moved) = ((from + 1) % 3, lens[from].min(random.pick(&[0, 500, usize::MAX])));
        next[from] -= moved;
        next[to] += moved + random.pick(&[0, 100]);
        let op = |at: usize| match next[at] {
            0 => op_delete(&format!("/a/{at}"), ""),
            len => op_put(put(&format!("/a/{at}"), &"v".repeat(len))),
        };
        if machine.txn(then(vec![op(from), op(to)])).is_ok() {
            lens = next;
        }
    }
    assert!((4_000..=4_000 + 2 * 1_024).contains(&lens.iter().sum::<usize>()), "{lens:?}");
}

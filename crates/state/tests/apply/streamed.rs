//! Checks that an outlined response has the same bytes as one that is encoded at once.

use bytes::{Bytes, BytesMut};
use cetera_mvcc::{Allowance, View};
use cetera_proto::etcdserverpb::TxnRequest;
use cetera_state::{ApplyError, Body, Encoder, Outline, ReadError, StateLimits, TxnRead, read_txn};

use crate::harness::{Machine, Random, op_range};
use crate::model::{random_compare, random_range, random_request};

fn allowance(r: &mut Random) -> Allowance {
    Allowance { fuel: 1 + r.below(2_000), sort_bytes: r.below(300) as usize }
}

/// Encodes an outline in small random steps.
fn encode(outline: Outline, view: &View, r: &mut Random) -> Bytes {
    let mut encoder = Encoder::new(outline);
    let len = std::iter::repeat_with(|| encoder.measure(view, &mut allowance(r)).unwrap()).flatten().next().unwrap();
    let mut out = BytesMut::new();
    while encoder.remaining() > 0 {
        let len_max = out.len() + 1 + r.below(30) as usize;
        encoder.write(view, &mut allowance(r), &mut out, len_max).unwrap();
        assert!(out.len() <= len_max);
    }
    assert_eq!(out.len() as u64, len);
    out.freeze()
}

/// Each response is encoded several entries later, when its keys may have been overwritten and compacted.
#[test]
fn deferred_responses_to_writes_equal_the_buffered_ones() {
    let (mut followed, mut detached) = (0, 0);
    for seed in 1..=30 {
        let r = &mut Random::new(seed);
        let mut buffered = Machine::new();
        let inline_response_bytes = r.pick(&[0, 30, 100]);
        let mut streamed = Machine::with_limits(StateLimits { inline_response_bytes, ..Default::default() });
        let mut pending = Vec::new();
        for step in 1..=150 {
            let request = random_request(r, buffered.state.revision());
            match (buffered.apply(request.clone()), streamed.apply(request.clone())) {
                (Ok(want), Ok(got)) if got.deferred.is_some() => {
                    assert_eq!((got.revision, &want.deferred), (want.revision, &None));
                    pending.push((request, want.body, got.deferred.unwrap()));
                }
                (want, got) => assert_eq!(got, want, "seed {seed}: {request:?}"),
            }
            for m in [&mut buffered, &mut streamed] {
                while m.state.store_mut().compaction_step(100).unwrap() {}
            }
            if step % 30 == 0 {
                let latest = streamed.state.view().unwrap();
                for (request, want, deferred) in pending.drain(..) {
                    let follows = latest.can_replace(&deferred.view, deferred.outline.revision());
                    *if follows { &mut followed } else { &mut detached } += 1;
                    let got = encode(deferred.outline, if follows { &latest } else { &deferred.view }, r);
                    assert_eq!(got, want, "seed {seed}: {request:?}");
                }
            }
        }
        assert_eq!(streamed.state.hash(), buffered.state.hash());
    }
    assert!(followed > 100 && detached > 10, "{followed} responses followed and {detached} were detached");
}

/// Evaluates a read-only transaction. Also returns whether its comparisons ran in steps.
pub(crate) fn read(view: &View, request: &TxnRequest, mut budget: u64) -> Result<(Bytes, bool), ApplyError> {
    let r = &mut Random::new(budget);
    let rejected = |error| match error {
        ReadError::Rejected(error) => error,
        ReadError::Log(error) => panic!("{error}"),
    };
    Ok(match read_txn(view, request, &mut budget).map_err(rejected)? {
        TxnRead::Decided(Body::Encoded(body)) => (body, false),
        TxnRead::Decided(Body::Outlined(outline)) => (encode(outline, view, r), false),
        TxnRead::Slow(mut txn) => loop {
            let mut allowance = Allowance { fuel: 1 + r.below(60), sort_bytes: 0 };
            if let Some(outline) = txn.step(view, &mut allowance).map_err(rejected)? {
                break (encode(outline, view, r), true);
            }
        },
    })
}

#[test]
fn read_only_transactions_do_not_depend_on_the_budget() {
    let r = &mut Random::new(1);
    let (mut m, mut slow) = (Machine::new(), 0);
    for _ in 0..1_000 {
        let now = m.state.revision();
        let _ = m.apply(random_request(r, now));
        let mut branch = || (0..r.below(4)).map(|_| op_range(random_range(r, now))).collect();
        let (success, failure) = (branch(), branch());
        let compare = (0..r.below(3)).map(|_| random_compare(r, now)).collect();
        let (request, view) = (TxnRequest { compare, success, failure }, m.state.view().unwrap());
        let got = read(&view, &request, r.below(100));
        slow += u64::from(matches!(got, Ok((_, true))));
        assert_eq!(got.map(|it| it.0), read(&view, &request, u64::MAX).map(|it| it.0), "{request:?}");
    }
    assert!(slow > 20, "{slow} transactions compared in steps");
}

//! Drives the queues against a model of a log that syncs batches at a fixed rate.

use super::*;

const LIMIT: usize = 256 << 20;
const MEGABYTE: usize = 1 << 20;

/// A client that keeps a number of writes of one size in progress.
#[derive(Copy, Clone)]
struct Writer {
    client: u64,
    bytes: usize,
    concurrency: usize,
}

#[derive(Default)]
struct Outcome {
    bytes: usize,
    latencies_ms: Vec<u64>,
}

impl Outcome {
    fn p99_ms(&mut self) -> u64 {
        self.latencies_ms.sort_unstable();
        self.latencies_ms[self.latencies_ms.len() * 99 / 100]
    }
}

fn write(id: u64, writer: usize, request: Bytes) -> Vec<Proposal> {
    vec![Proposal { ticket: Ticket { frontend: writer as u16, slot: id }, id, request }]
}

/// Runs for a minute. A sync takes `sync_ms` plus 5 ms per megabyte, and its writes complete `round_trip_ms` later.
fn run(writers: &[Writer], sync_ms: u64, round_trip_ms: u64) -> Vec<Outcome> {
    let (mut proposals, data) = (Proposals::new(0), Bytes::from(vec![0; MEGABYTE]));
    let mut outcomes: Vec<Outcome> = writers.iter().map(|_| Outcome::default()).collect();
    let mut idle: Vec<usize> = (0..writers.len()).flat_map(|at| vec![at; writers[at].concurrency]).collect();
    let (mut started_ms, mut unsynced, mut disk_free_ms) = (Vec::new(), Vec::new(), 0);
    let mut synced: VecDeque<(u64, u64, usize)> = VecDeque::new();
    for now_ms in 0..60_000 {
        let mut replies = Vec::new();
        proposals.expire(now_ms, &mut replies);
        while let Some((_, id, bytes)) = synced.pop_front_if(|(at_ms, ..)| *at_ms <= now_ms) {
            let writer = usize::from(proposals.applied(id, bytes).expect("a waiter").frontend);
            outcomes[writer].bytes += bytes;
            outcomes[writer].latencies_ms.push(now_ms - started_ms[id as usize]);
            idle.push(writer);
        }
        for at in idle.drain(..) {
            proposals.arrive(write(started_ms.len() as u64, at, data.slice(..writers[at].bytes)), [writers[at].client]);
            started_ms.push(now_ms);
        }
        proposals.admit(None, LIMIT, now_ms + 60_000, &mut replies);
        assert!(replies.is_empty(), "{replies:?}");
        for write in proposals.take_held(LIMIT, 1) {
            unsynced.push((write.proposal.id, write.proposal.request.len()));
            proposals.proposed(write, 1);
        }
        if now_ms >= disk_free_ms && !unsynced.is_empty() {
            let bytes: usize = unsynced.iter().map(|(_, bytes)| bytes).sum();
            disk_free_ms = now_ms + sync_ms + (5 * bytes / MEGABYTE) as u64;
            synced.extend(unsynced.drain(..).map(|(id, bytes)| (disk_free_ms + round_trip_ms, id, bytes)));
        }
    }
    outcomes
}

#[test]
fn small_writes_pass_a_bulk_writer_even_from_the_same_address() {
    let bulk = Writer { client: 1, bytes: MEGABYTE, concurrency: 64 };
    for (client, bytes) in [(1, 100), (2, 100), (2, 50 << 10)] {
        let mut outcomes = run(&[bulk, Writer { client, bytes, concurrency: 1 }], 2, 0);
        let p99_ms = outcomes[1].p99_ms();
        assert!(p99_ms < 75, "client {client} with {bytes} bytes: {p99_ms} ms");
        assert!(outcomes[0].bytes > 60 * 140 * MEGABYTE, "{} MB/s", outcomes[0].bytes / MEGABYTE / 60);
    }
    let unshared = [Writer { client: 0, ..bulk }, Writer { client: 0, bytes: 100, concurrency: 1 }];
    assert!(run(&unshared, 2, 0)[1].p99_ms() > 300);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_client_that_is_alone_keeps_its_throughput() {
    for (sync_ms, round_trip_ms) in [(1, 0), (5, 1), (50, 1), (2, 100)] {
        for (bytes, concurrency) in [(MEGABYTE, 64), (16 << 10, 500)] {
            let throughput = |client| run(&[Writer { client, bytes, concurrency }], sync_ms, round_trip_ms)[0].bytes;
            let percent = 100 * throughput(1) / throughput(0);
            assert!(percent >= 80, "{percent}% for {bytes} bytes, syncs of {sync_ms} ms, {round_trip_ms} ms apart");
        }
    }
}

#[test]
fn bulk_writers_get_equal_bytes_whatever_their_connections() {
    let writers = [
        Writer { client: 1, bytes: MEGABYTE, concurrency: 100 },
        Writer { client: 2, bytes: 400 << 10, concurrency: 150 },
    ];
    let outcomes = run(&writers, 2, 0);
    assert!(outcomes[0].bytes.abs_diff(outcomes[1].bytes) < outcomes[0].bytes / 10);
}

#[test]
fn a_full_queue_rejects_only_the_client_that_filled_it() {
    let (mut proposals, mut replies, data) = (Proposals::new(0), Vec::new(), Bytes::from(vec![0; MEGABYTE]));
    for (id, client) in (0..).zip([1; 20].into_iter().chain([2, 0])) {
        proposals.arrive(write(id, 0, data.clone()), [client]);
        proposals.admit(None, 16 * MEGABYTE, 1_000, &mut replies);
    }
    assert_eq!(replies.drain(..).map(|(ticket, _)| ticket.slot).collect::<Vec<_>>(), [16, 17, 18, 19]);

    // Every way out of the queues releases the flow.
    proposals.take_held(LIMIT, 1).into_iter().for_each(|write| proposals.proposed(write, 1));
    proposals.withdraw(vec![Ticket { frontend: 0, slot: 15 }]);
    proposals.drop_withdrawn();
    proposals.expire(1_000, &mut replies);
    assert_eq!(replies.len(), 17);
    assert_eq!([1, 2].map(|client| proposals.shares.bytes_of(flow_of(client, MEGABYTE))), [0, 0]);
}

#[test]
fn lost_writes_do_not_keep_the_window_shut() {
    let (mut proposals, mut replies, data) = (Proposals::new(0), Vec::new(), Bytes::from(vec![0; MEGABYTE]));
    (0..10).for_each(|id| proposals.arrive(write(id, 0, data.clone()), [1]));
    proposals.admit(None, LIMIT, 7_000, &mut replies);
    for (now_ms, term, expected) in [(0, 1, 1), (10, 1, 0), (20, 2, 1), (30, 2, 0), (600, 2, 1)] {
        proposals.expire(now_ms, &mut replies);
        let writes = proposals.take_held(LIMIT, term);
        assert_eq!(writes.len(), expected, "at {now_ms} ms");
        writes.into_iter().for_each(|write| proposals.proposed(write, term));
    }
}

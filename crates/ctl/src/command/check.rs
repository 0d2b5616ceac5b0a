//! Implements `check perf` and `check datascale`, which measure a cluster under a write load.

mod load;
mod memory;

use super::progress::Progress;
use super::{UTILITY, defrag};
use crate::connect::{Session, rpc};
use cetera_args::exit::{BAD_FEATURE, ERROR, Exit, INVALID_INPUT};
use cetera_args::{Command, Flag, Invocation, print};
use cetera_etcd::Client;
use cetera_formats::{quote, shell_word};
use cetera_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, RangeRequest};
use load::{Load, Outcome};
use std::time::Duration;

const AUTO_COMPACT: Flag = Flag::bool("auto-compact", "Compact storage with last revision after test is finished.");
const AUTO_DEFRAG: Flag = Flag::bool("auto-defrag", "Defragment storage after test is finished.");

pub(super) const COMMAND: Command = Command {
    usage: "check <subcommand>",
    short: "commands for checking properties of the etcd cluster. Use `etcdctl check --help` to see subcommands",
    long: "commands for checking properties of the etcd cluster",
    group: UTILITY,
    children: &[
        Command::new("perf [options]", "Check the performance of the etcd cluster", performance).flags(&[
            Flag::text(
                "load",
                "s",
                "The performance check's workload model. Accepted workloads: s(small), m(medium), l(large), \
                     xl(xLarge). Different workload models use different configurations in terms of number of clients \
                     and expected throughput.",
            ),
            Flag::text("prefix", "/etcdctl-check-perf/", "The prefix for writing the performance check's keys."),
            AUTO_COMPACT,
            AUTO_DEFRAG,
        ]),
        Command {
            usage: "datascale [options]",
            short: "Check the memory usage of holding data for different workloads on a given server endpoint.",
            long: "If no endpoint is provided, localhost will be used. If multiple endpoints are provided, first endpoint \
                   will be used.",
            flags: &[
                Flag::text(
                    "load",
                    "s",
                    "The datascale check's workload model. Accepted workloads: s(small), m(medium), l(large), xl(xLarge)",
                ),
                Flag::text("prefix", "/etcdctl-check-datascale/", "The prefix for writing the datascale check's keys."),
                AUTO_COMPACT,
                AUTO_DEFRAG,
            ],
            run: Some(data_scale),
            ..Command::EMPTY
        },
    ],
    ..Command::EMPTY
};

/// How long `check perf` writes.
const DURATION: Duration = Duration::from_secs(60);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of concurrent clients for each `--load`.
const CLIENTS: [usize; 4] = [50, 200, 500, 1000];
/// The target writes per second for each `--load`.
const RATES: [u32; 4] = [150, 1_000, 8_000, 15_000];
/// The number of keys that `check datascale` writes for each `--load`.
const KEYS: [u64; 4] = [10_000, 100_000, 1_000_000, 3_000_000];

fn performance(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let size = size(invocation)?;
    let session = Session::open(invocation)?;
    let clients = clients(&session, CLIENTS[size])?;
    let prefix = unused_prefix(&session, invocation)?;
    let load = Load { prefix: prefix.clone(), key_bytes: 256, value_bytes: 1024 };
    let (outcome, interrupted) = session.block_on(load.at_rate(clients, RATES[size], DURATION, Progress::new()))?;
    clean_up(&session, invocation, &prefix)?;
    if interrupted {
        return Err(Exit::error("context canceled"));
    }
    evaluate(&outcome, f64::from(RATES[size]))
}

/// Prints whether throughput and latency meet the targets, and fails if they do not.
fn evaluate(outcome: &Outcome, rate: f64) -> Result<(), Exit> {
    let mut text = errors(outcome);
    let mut passed = text.is_empty();
    let mut verdict = |ok: bool, pass: String, fail: String| {
        passed &= ok;
        text += &if ok { format!("PASS: {pass}\n") } else { format!("{fail}\n") };
    };
    let writes = outcome.rate();
    let rounded = writes as u64 + 1;
    let too_low = format!("FAIL: Throughput too low: {rounded} writes/s");
    verdict(writes / rate > 0.9, format!("Throughput is {rounded} writes/s"), too_low);
    let slowest = outcome.slowest;
    let too_long = format!("Slowest request took too long: {slowest:.6}s");
    verdict(slowest <= 0.5, format!("Slowest request took {slowest:.6}s"), too_long);
    let deviation = outcome.deviation();
    verdict(deviation <= 0.1, format!("Stddev is {deviation:.6}s"), format!("Stddev too high: {deviation:.6}s"));
    text += if passed { "PASS\n" } else { "FAIL\n" };
    print(text.as_bytes())?;
    if passed { Ok(()) } else { Err(Exit::silent(ERROR)) }
}

fn data_scale(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let size = size(invocation)?;
    let session = Session::open(invocation)?;
    let clients = clients(&session, CLIENTS[size])?;
    let prefix = unused_prefix(&session, invocation)?;
    let endpoint = &session.endpoints[0];
    let before = session.block_on(memory::resident(endpoint, session.config.tls.as_ref())).map_err(Exit::error)?;
    let (keys, writers) = (KEYS[size], CLIENTS[size]);
    let start = format!(
        "Start data scale check for work load [{keys} key-value pairs, 1024 bytes per key-value, {writers} concurrent \
         clients].\n"
    );
    print(start.as_bytes())?;
    let load = Load { prefix: prefix.clone(), key_bytes: 512, value_bytes: 512 };
    let (outcome, interrupted) = session.block_on(load.with_count(clients, keys, Progress::new()))?;
    let after = session.block_on(memory::resident(endpoint, session.config.tls.as_ref()));
    clean_up(&session, invocation, &prefix)?;
    if interrupted {
        return Err(Exit::error("context canceled"));
    }
    let errors = errors(&outcome);
    if !errors.is_empty() {
        print(errors.as_bytes())?;
        return Err(Exit::silent(ERROR));
    }
    let used = (after.map_err(Exit::error)? - before) / f64::from(1 << 20);
    print(format!("PASS: Approximate system memory used : {used:.2} MB.\n").as_bytes())
}

fn errors(outcome: &Outcome) -> String {
    let each = outcome.errors.iter().map(|(error, count)| format!("FAIL: ERROR({error}) -> {count}\n"));
    let all: String = each.collect();
    if all.is_empty() { all } else { format!("FAIL: too many errors\n{all}") }
}

/// Returns the index of `--load` in [`CLIENTS`], [`RATES`] and [`KEYS`].
fn size(invocation: &Invocation) -> Result<usize, Exit> {
    match invocation.flags.text("load") {
        "s" | "small" => Ok(0),
        "m" | "medium" => Ok(1),
        "l" | "large" => Ok(2),
        "xl" | "xLarge" => Ok(3),
        other => Err(Exit::new(BAD_FEATURE, format!("unknown load option {other}"))),
    }
}

/// Returns clients that do not share connections.
fn clients(session: &Session, count: usize) -> Result<Vec<Client>, Exit> {
    (0..count).map(|_| session.new_client()).collect()
}

/// Returns `--prefix`. Fails if any key has that prefix, because the cleanup would delete it.
fn unused_prefix(session: &Session, invocation: &Invocation) -> Result<String, Exit> {
    let prefix = invocation.flags.text("prefix");
    let (key, range_end) = rpc::prefix_range(prefix.as_bytes());
    let found = session.call(&RangeRequest { key, range_end, limit: 1, ..Default::default() })?;
    if found.kvs.is_empty() {
        return Ok(prefix.to_string());
    }
    let (quoted, word) = (quote(prefix.as_bytes()), shell_word(prefix.as_bytes()));
    let program = crate::program::full_name(&invocation.path[..1]);
    let text = format!("prefix {quoted} has keys. Delete with '{program} del --prefix {word}' first");
    Err(Exit::new(INVALID_INPUT, text))
}

fn clean_up(session: &Session, invocation: &Invocation, prefix: &str) -> Result<(), Exit> {
    let client = session.client.with_timeout(Some(CLEANUP_TIMEOUT));
    let (key, range_end) = rpc::prefix_range(prefix.as_bytes());
    let deleted = match session.call_with(&client, &DeleteRangeRequest { key, range_end, prev_kv: false }) {
        Ok(deleted) => deleted,
        Err(e) => return print(format!("FAIL: Cleanup failed during key deletion: ERROR({e})\n").as_bytes()),
    };
    if invocation.flags.bool("auto-compact") {
        let revision = deleted.header.map_or(0, |header| header.revision);
        print(format!("Compacting with revision {revision}\n").as_bytes())?;
        session.call_with(&client, &CompactionRequest { revision, physical: true })?;
        print(format!("Compacted with revision {revision}\n").as_bytes())?;
    }
    if invocation.flags.bool("auto-defrag") {
        for endpoint in &session.endpoints {
            defrag::defragment(session, endpoint, CLEANUP_TIMEOUT)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passing_requires_high_throughput_and_low_latency() {
        let outcome = |count, slowest| Outcome {
            count,
            sum: 0.01 * count as f64,
            squares: 0.0001 * count as f64,
            slowest,
            seconds: 60.0,
            errors: Default::default(),
        };
        assert_eq!(evaluate(&outcome(9000, 0.1), 150.0), Ok(()));
        assert_eq!(evaluate(&outcome(6000, 0.1), 150.0), Err(Exit::silent(ERROR)), "too few");
        assert_eq!(evaluate(&outcome(9000, 0.6), 150.0), Err(Exit::silent(ERROR)), "too slow");
    }
}

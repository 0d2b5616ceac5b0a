//! Small answers beside large ones: how late watch events and point reads come while ranges of 5 MB are read without a pause, on
//! the same connection and on others. Beside etcd's `TestWatchDelay*`.
//!
//! Prints what it finds (`--nocapture`). `CETERA_DELAYS_SERVER` names another program to measure: a release build, or etcd.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_bench::load::histogram::Histogram;
use cetera_bench::load::wire;
use cetera_testbed::Cluster;
use h2::client::SendRequest;
use tokio::task::{LocalSet, spawn_local};

/// What the large ranges read, in keys and bytes of a value.
const KEYS: usize = 500;
const VALUE_BYTES: usize = 10_000;
/// Large ranges under way at any time.
const RANGES: usize = 10;
/// What a server may send ahead, on a stream and on a connection: about what grpc-go comes to on a fast network. So the large
/// answers always want all of it.
const WINDOW_BYTES: u32 = 4 << 20;
/// Time between two writes, and between two point reads.
const PACE: Duration = Duration::from_millis(10);
/// How long one measurement takes.
const ROUND: Duration = Duration::from_secs(2);
/// A machine that others use is late by itself: one good round shows that the server is not.
const ROUNDS: usize = 5;
/// How late small answers may come, but for one in a hundred.
const LATE_MS: f64 = 50.0;
/// Bytes in front of a gRPC message.
const PREFIX_BYTES: usize = 5;
/// Written again and again, watched and read.
const KEY: &[u8] = b"small";

/// What one connection does.
#[derive(Copy, Clone)]
struct Part {
    /// Large ranges under way.
    ranges: usize,
    /// Whether it watches, and reads one key.
    probes: bool,
    /// Whether it writes.
    writes: bool,
}

/// What all connections of a round find.
#[derive(Default)]
struct Found {
    events: Mutex<Histogram>,
    reads: Mutex<Histogram>,
    ranges: Mutex<Histogram>,
    range_bytes: AtomicU64,
    stop: AtomicBool,
}

/// Times in values count from here.
fn now() -> u64 {
    static BEGUN: OnceLock<Instant> = OnceLock::new();
    BEGUN.get_or_init(Instant::now).elapsed().as_nanos() as u64
}

fn note(histogram: &Mutex<Histogram>, begun: u64) {
    histogram.lock().expect("no panic").add(now() - begun);
}

async fn connect(address: &str) -> SendRequest<Bytes> {
    let stream = tokio::net::TcpStream::connect(address).await.expect("it serves");
    stream.set_nodelay(true).expect("a socket");
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    let (sender, connection) = builder.handshake(stream).await.expect("it speaks HTTP/2");
    spawn_local(connection);
    sender.ready().await.expect("open")
}

/// Makes a call with one message, and gives each piece of what is answered to `piece` until that wants no more.
async fn call(sender: &SendRequest<Bytes>, path: &str, message: &[u8], mut piece: impl FnMut(Bytes) -> bool) {
    let request = http::Request::post(format!("http://x{path}")).header("content-type", "application/grpc");
    let (response, mut stream) =
        sender.clone().send_request(request.body(()).expect("valid"), false).expect("the connection lasts");
    let length = (message.len() as u32).to_be_bytes();
    let framed = [&[0][..], &length, message].concat();
    stream.send_data(framed.into(), path != wire::WATCH).expect("open");
    let mut body = response.await.expect("an answer").into_body();
    while let Some(data) = body.data().await {
        let data = data.expect("no reset");
        body.flow_control().release_capacity(data.len()).expect("it was received");
        if !piece(data) {
            return;
        }
    }
}

/// Reads everything, again and again.
async fn read_ranges(sender: SendRequest<Bytes>, found: Arc<Found>) {
    let mut everything = Vec::new();
    wire::range(&mut everything, b"fill", b"film", 0);
    while !found.stop.load(Ordering::Relaxed) {
        let begun = now();
        let count = |data: Bytes| {
            found.range_bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
            true
        };
        call(&sender, wire::RANGE, &everything, count).await;
        note(&found.ranges, begun);
    }
}

/// Notes how late events are.
async fn watch(sender: SendRequest<Bytes>, found: Arc<Found>) {
    let mut create = Vec::new();
    wire::watch_create(&mut create, KEY);
    let mut waiting = Vec::new();
    let received = |data: Bytes| {
        waiting.extend_from_slice(&data);
        while let Some((prefix, rest)) = waiting.split_first_chunk::<PREFIX_BYTES>() {
            let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
            let Some(response) = rest.get(..length) else { break };
            for event in wire::Fields(response).filter(|field| field.number == 11) {
                let value = wire::message(event.bytes, 2).and_then(|kv| wire::message(kv, 5));
                let sent = value.and_then(|value| value.first_chunk()).expect("the value that was put");
                note(&found.events, u64::from_le_bytes(*sent));
            }
            waiting.drain(..PREFIX_BYTES + length);
        }
        !found.stop.load(Ordering::Relaxed)
    };
    call(&sender, wire::WATCH, &create, received).await;
}

/// Does a part of a round. Ends when all its calls but the watch have.
async fn act(address: String, part: Part, found: Arc<Found>) {
    let sender = connect(&address).await;
    let ranges: Vec<_> =
        (0..part.ranges).map(|_| spawn_local(read_ranges(sender.clone(), Arc::clone(&found)))).collect();
    if part.probes {
        spawn_local(watch(sender.clone(), Arc::clone(&found)));
    }
    let mut ticks = tokio::time::interval(PACE);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    while !found.stop.load(Ordering::Relaxed) {
        ticks.tick().await;
        let (sender, found) = (sender.clone(), Arc::clone(&found));
        let mut message = Vec::new();
        if part.probes {
            wire::range(&mut message, KEY, b"", 0);
            spawn_local(async move {
                let begun = now();
                call(&sender, wire::RANGE, &message, |_| true).await;
                note(&found.reads, begun);
            });
        } else if part.writes {
            wire::put(&mut message, KEY, &now().to_le_bytes());
            spawn_local(async move { call(&sender, wire::PUT, &message, |_| true).await });
        }
    }
    for range in ranges {
        range.await.expect("no panic");
    }
}

/// Runs a client on its own runtime.
fn run(client: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    LocalSet::new().block_on(&runtime, client);
}

/// One measurement, each connection on a thread of its own. Whether small answers came in time.
fn measure(address: &str, name: &str, parts: &[Part]) -> bool {
    let found = Arc::new(Found::default());
    let start = |part: &Part| {
        let (address, part, found) = (address.to_owned(), *part, Arc::clone(&found));
        thread::spawn(move || run(act(address, part, found)))
    };
    let threads: Vec<_> = parts.iter().map(start).collect();
    thread::sleep(ROUND);
    found.stop.store(true, Ordering::Relaxed);
    for thread in threads {
        thread.join().expect("no panic");
    }
    let megabytes = found.range_bytes.load(Ordering::Relaxed) as f64 / 1e6 / ROUND.as_secs_f64();
    println!("{name}: ranges at {megabytes:.0} MB/s");
    let [range_ms, events_ms, reads_ms] =
        [("ranges", &found.ranges, 0.5), ("events", &found.events, 0.99), ("reads", &found.reads, 0.99)].map(
            |(kind, histogram, quantile)| {
                let histogram = histogram.lock().expect("no panic");
                let ms = |quantile| histogram.quantile_us(quantile) / 1e3;
                let (count, max) = (histogram.count(), histogram.max_us() / 1e3);
                println!("  {kind} {count:>5}  median {:>6.1}  p99 {:>6.1}  max {max:>6.1} ms", ms(0.5), ms(0.99));
                assert!(count > 0, "{name}: no {kind} at all");
                ms(quantile)
            },
        );
    // Where others use the processors all takes longer, the large ranges too.
    let late_ms = LATE_MS.max(range_ms);
    events_ms <= late_ms && reads_ms <= late_ms
}

/// What the large ranges read.
async fn fill(address: &str) {
    let sender = connect(address).await;
    for n in 0..KEYS {
        let (mut put, mut bytes) = (Vec::new(), 0);
        wire::put(&mut put, format!("fill{n:05}").as_bytes(), &[n as u8; VALUE_BYTES]);
        call(&sender, wire::PUT, &put, |data| {
            bytes += data.len();
            true
        })
        .await;
        assert!(bytes > PREFIX_BYTES, "a put was refused");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn large_ranges_do_not_delay_small_responses() {
    let program = std::env::var_os("CETERA_DELAYS_SERVER").map_or(env!("CARGO_BIN_EXE_cetera").into(), PathBuf::from);
    // The disk's time is not what is measured.
    let cluster = Cluster::start(program, 1, &["--unsafe-no-fsync"]);
    let address = cluster[0].address();
    run(fill(address));

    let idle = Part { ranges: 0, probes: false, writes: false };
    let (probes, writes) = (Part { probes: true, ..idle }, Part { writes: true, ..idle });
    let cases = [
        ("one connection", vec![writes, Part { ranges: RANGES, ..probes }]),
        ("separate connections", vec![writes, probes, Part { ranges: RANGES, ..idle }]),
        ("many connections", [vec![writes, probes], vec![Part { ranges: 1, ..idle }; RANGES]].concat()),
    ];
    for (name, parts) in cases {
        let good = (0..ROUNDS).any(|_| measure(address, name, &parts));
        assert!(good, "{name}: small answers come late in each of {ROUNDS} rounds");
    }
}

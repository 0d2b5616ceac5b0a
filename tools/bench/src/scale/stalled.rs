//! Measures peak memory while clients request a large range and then stop reading.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::TIMEOUT;
use crate::load::connection::Connection;
use crate::load::requests::{KeyNames, Order, Puts};
use crate::load::unary::Load;
use crate::load::wire;
use crate::side_by_side::record::Figures;
use crate::suite::members::{Members, megabytes};

const VALUE_BYTES: usize = 10_000;
/// HTTP/2's default stream window, which the clients never reopen.
const WINDOW_BYTES: u32 = 65_535;
/// The ranges in one transaction.
const TXN_RANGES: usize = 32;
/// Memory has settled once the peak has grown by less than this during one window.
const SETTLED_BYTES: u64 = 5_000_000;
/// Limits the wait for memory to settle and for every client to see the start of its response.
const MAX_WINDOWS: usize = 20;
/// The JSON request for all keys from `k/` to `k0`.
const JSON_RANGE: &str = r#"{"key":"ay8=","range_end":"azA="}"#;

/// Counts how the requests were answered.
#[derive(Debug, Default)]
struct Answers {
    started: Cell<usize>,
    refused: Cell<usize>,
    last: Cell<Option<Instant>>,
}

impl Answers {
    /// Records an answer, and then never returns, so that the caller's connection stays open.
    async fn stall(&self, is_success: bool) -> io::Result<()> {
        let count = if is_success { &self.started } else { &self.refused };
        count.set(count.get() + 1);
        self.last.set(Some(Instant::now()));
        std::future::pending().await
    }
}

/// Loads `size` megabytes and runs the scenario that `part` names.
pub(super) async fn run(
    members: &Members,
    part: &str,
    size: u64,
    window: Duration,
    figures: &mut Figures,
) -> Result<(), String> {
    figures.set("list_mb", size as f64);
    let puts = Puts::new(Order::Ascending(0..size * 1_000_000 / VALUE_BYTES as u64), VALUE_BYTES);
    members.guard(TIMEOUT, Load::start(&members.address(), 1, 64, Rc::new(RefCell::new(puts))).finish(true)).await?;
    // Let the server release the buffers of the load, which would otherwise hide growth.
    sleep(window / 2).await;
    members.take_peak();
    let (before, sent, answers) = (members.memory(), Instant::now(), Rc::new(Answers::default()));
    let (mut clients, mut peak) = (start_clients(part, &members.address(), &answers), before);
    let settle = async {
        for _ in 0..MAX_WINDOWS {
            let earlier = peak;
            sleep(window).await;
            peak = peak.max(members.take_peak());
            if let Some(Ok(Err(error))) = clients.try_join_next() {
                return Err(format!("a client's connection broke: {error}"));
            }
            let is_answered = answers.started.get() + answers.refused.get() == clients.len();
            if is_answered && peak < earlier + SETTLED_BYTES && sent.elapsed() >= window * 2 {
                return Ok(());
            }
        }
        Err("memory kept growing, or a client got no response".to_owned())
    };
    let outcome = members.guard(TIMEOUT, settle).await;
    figures.set("before_mb", megabytes(before));
    figures.set("peak_mb", megabytes(peak.max(members.take_peak())));
    figures.set("started", answers.started.get() as f64);
    figures.set("refused", answers.refused.get() as f64);
    if let Some(last) = answers.last.get() {
        figures.set("last_answer_ms", (last - sent).as_secs_f64() * 1e3);
    }
    outcome
}

fn start_clients(part: &str, address: &str, answers: &Rc<Answers>) -> JoinSet<io::Result<()>> {
    let mut range = Vec::new();
    wire::range(&mut range, KeyNames::SIXTEEN.prefix.as_bytes(), &KeyNames::SIXTEEN.end(), 0);
    let (mut txn, mut operation) = (Vec::new(), Vec::new());
    if part == "txn-write" {
        wire::then_put(&mut txn, b"x", b"y");
    }
    wire::bytes(&mut operation, 1, &range);
    (0..TXN_RANGES).for_each(|_| wire::bytes(&mut txn, 2, &operation));
    let (count, request) = match part {
        "list-1" => (1, Some((wire::RANGE, range))),
        "list-32" => (32, Some((wire::RANGE, range))),
        "list-json" => (16, None),
        _ => (1, Some((wire::TXN, txn))),
    };
    let mut clients = JoinSet::new();
    for _ in 0..count {
        match request.clone() {
            Some((path, body)) => clients.spawn_local(grpc(address.to_owned(), path, body, Rc::clone(answers))),
            None => clients.spawn_local(json(address.to_owned(), Rc::clone(answers))),
        };
    }
    clients
}

async fn grpc(address: String, path: &'static str, body: Vec<u8>, answers: Rc<Answers>) -> io::Result<()> {
    let mut connection = Connection::with_window(&address, WINDOW_BYTES).await?;
    connection.start(path, &body, true);
    loop {
        if let Some(frame) = connection.pump().await?.iter().find(|frame| frame.is_data || frame.ends) {
            return answers.stall(frame.is_data).await;
        }
    }
}

async fn json(address: String, answers: Rc<Answers>) -> io::Result<()> {
    let mut socket = TcpStream::connect(&address).await?;
    let len = JSON_RANGE.len();
    let request = format!("POST /v3/kv/range HTTP/1.1\r\nHost: {address}\r\nContent-Length: {len}\r\n\r\n{JSON_RANGE}");
    socket.write_all(request.as_bytes()).await?;
    let mut status = [0; 12];
    socket.read_exact(&mut status).await?;
    answers.stall(&status == b"HTTP/1.1 200").await
}

//! Generates the load: clients that send requests, and watchers that resume after a disconnect.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cetera_check::generate::rights::ROOT;
use cetera_check::generate::{Generator, Mix, Random};
use cetera_check::history::{Outcome, Request, WatchPayload};
use cetera_check::keys;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_rng::Rng;
use cetera_testbed::calls::Status;
use pb::watch_request::RequestUnion;
use prost::Message as _;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::conn::Conn;
use crate::record::Recorder;

/// Pause after a failed connection attempt.
pub const RECONNECT_PAUSE: Duration = Duration::from_millis(30);
/// Consecutive unknown outcomes after which a client reconnects.
pub const TIMEOUTS_MAX: u32 = 2;
/// A watcher requests progress at this interval, and reconnects after twice as long without a response.
const WATCH_SILENCE: Duration = Duration::from_secs(2);
/// Interval between the progress requests of a watcher that is catching up.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);
/// Timeout for watchers to catch up on healthy members.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// The client addresses of a member.
#[derive(Clone, Debug)]
pub struct Route {
    pub direct: String,
    pub proxied: String,
}

/// The parameters of a round's load.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of clients that send requests.
    pub clients: u32,
    /// The number of watchers, excluding the observer, which records every revision.
    pub watchers: u32,
    /// A client's longest pause between requests.
    pub think: Duration,
    /// The request timeout.
    pub time_limit: Duration,
    /// The mix of requests.
    pub mix: Mix,
}

/// The phase of a round.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Phase {
    Run,
    /// Clients have stopped. Watchers finish once they reach this revision.
    CatchUp(i64),
}

/// The state that a round's clients share.
#[derive(Debug)]
pub struct Shared {
    pub recorder: Recorder,
    /// The members' addresses, by index.
    pub routes: Vec<Route>,
    /// Whether to avoid the transactions that make etcd's members diverge. See [`clear_read_revisions`].
    avoids_divergence: bool,
    /// Whether all members keep the guarantees that etcd breaks (KV-6, TX-12, W-11), so the load may rely on
    /// them.
    pub is_strict: bool,
    phase: watch::Sender<Phase>,
    /// The deadline for watchers to catch up, once the load has stopped.
    closed: Cell<Option<Instant>>,
    clients: Cell<u32>,
    /// Whether clients must log in.
    pub has_users: Cell<bool>,
    /// Whether a compaction canceled the watcher that records every revision.
    pub lost_events: Cell<bool>,
    /// Multiplies the pauses between the requests of users and their administrator, and between their watchers'
    /// reconnects.
    pub slowdown: u32,
}

impl Shared {
    pub fn new(routes: Vec<Route>, avoids_divergence: bool) -> Shared {
        let phase = watch::channel(Phase::Run).0;
        Shared {
            recorder: Recorder::default(),
            routes,
            avoids_divergence,
            is_strict: false,
            phase,
            closed: Cell::new(None),
            clients: Cell::new(0),
            has_users: Cell::new(false),
            lost_events: Cell::new(false),
            slowdown: 1,
        }
    }

    /// Stops the load.
    pub fn close(&self) {
        self.closed.set(Some(Instant::now() + CATCH_UP_TIMEOUT));
    }

    /// Stops the load and enters `phase`.
    pub fn enter(&self, phase: Phase) {
        self.close();
        self.phase.send_replace(phase);
    }

    /// Returns whether clients should keep sending requests.
    pub fn is_running(&self) -> bool {
        !self.is_closed() && !self.recorder.is_full()
    }

    fn is_closed(&self) -> bool {
        self.closed.get().is_some()
    }

    fn is_past_deadline(&self) -> bool {
        self.closed.get().is_some_and(|closed| Instant::now() >= closed)
    }

    /// Returns a put of a unique value, for checking that a member accepts writes.
    pub fn unique_put(&self) -> Request {
        let (key, value) = ([keys::KV, b"d"].concat().into(), self.recorder.unique().to_string().into());
        Request::Put(pb::PutRequest { key, value, ..Default::default() })
    }

    /// Allocates a client ID.
    pub fn client(&self) -> u32 {
        self.clients.set(self.clients.get() + 1);
        self.clients.get()
    }
}

/// Draws random numbers from a client's generator, and unique ones from the round's recorder.
pub struct RandomSource<'a>(pub &'a mut Rng, pub &'a Recorder);

impl Random for RandomSource<'_> {
    fn pick(&mut self, below: u64) -> u64 {
        self.0.within(0, below)
    }

    fn unique(&mut self) -> u64 {
        self.1.unique()
    }
}

impl Plan {
    /// Picks random parameters for a round.
    pub fn swarm(rng: &mut Rng) -> Plan {
        let recorder = Recorder::default();
        let mix = Mix::swarm(&mut RandomSource(rng, &recorder));
        Plan {
            clients: rng.within(4, 20) as u32,
            watchers: rng.within(2, 8) as u32,
            think: Duration::from_millis([2, 6, 15, 40][rng.within(0, 4) as usize]),
            time_limit: Duration::from_millis([300, 1_000, 3_000][rng.within(0, 3) as usize]),
            mix,
        }
    }
}

/// The tasks of a round.
#[derive(Debug, Default)]
pub struct Load {
    /// The tasks that send requests.
    pub callers: JoinSet<()>,
    /// The tasks that watch. Each returns whether it caught up.
    pub watchers: JoinSet<bool>,
}

pub fn start(shared: &Rc<Shared>, plan: &Plan, rng: &mut Rng) -> Load {
    let mut load = Load::default();
    load.watchers.spawn_local(observe(Rc::clone(shared), rng.next_u64()));
    for _ in 0..plan.watchers {
        load.watchers.spawn_local(watch_some(Rc::clone(shared), rng.next_u64()));
    }
    for _ in 0..plan.clients {
        load.callers.spawn_local(run_client(Rc::clone(shared), plan.clone(), rng.next_u64()));
    }
    load
}

/// Chooses the member and the route of a client's connections.
pub struct Dialer {
    shared: Rc<Shared>,
    /// The user to log in as, if auth is enabled.
    user: String,
    /// `None` picks a random member for each connection.
    member: Option<usize>,
    proxied: bool,
}

impl Dialer {
    /// Creates a dialer for `root`.
    fn new(shared: Rc<Shared>, rng: &mut Rng) -> Dialer {
        Dialer::of(shared, ROOT, rng)
    }

    /// Creates a dialer for `user`.
    pub fn of(shared: Rc<Shared>, user: &str, rng: &mut Rng) -> Dialer {
        let member = rng.chance(70).then(|| rng.within(0, shared.routes.len() as u64) as usize);
        Dialer { shared, user: user.to_owned(), member, proxied: rng.chance(50) }
    }

    /// Opens a connection, and logs in if auth is enabled.
    pub async fn connect(&self, rng: &mut Rng, time_limit: Duration) -> Option<(usize, Conn)> {
        let member = self.member.unwrap_or_else(|| rng.within(0, self.shared.routes.len() as u64) as usize);
        let route = &self.shared.routes[member];
        let address = if self.proxied { &route.proxied } else { &route.direct };
        let conn = Conn::open(address, time_limit).await?;
        if !self.shared.has_users.get() {
            return Some((member, conn));
        }
        Some((member, conn.log_in(&self.user, &self.user, time_limit).await?))
    }
}

/// Runs one client, which has one request in flight at a time.
async fn run_client(shared: Rc<Shared>, plan: Plan, seed: u64) {
    let mut rng = Rng::new(seed);
    let client = shared.client();
    let mut generator = Generator::new(plan.mix, client);
    let dialer = Dialer::new(Rc::clone(&shared), &mut rng);
    let mut connected = None;
    let mut timeouts = 0;
    while shared.is_running() {
        let Some((member, conn)) = &connected else {
            connected = dialer.connect(&mut rng, plan.time_limit).await;
            if connected.is_none() {
                sleep(RECONNECT_PAUSE).await;
            }
            continue;
        };
        let mut request = generator.next(&mut RandomSource(&mut rng, &shared.recorder));
        match &mut request {
            // Never compact events that the observer has not received.
            Request::Compact(compaction) => {
                compaction.revision = compaction.revision.min(shared.recorder.observed_revision());
            }
            Request::Txn(txn) if shared.avoids_divergence && writes(txn) => clear_read_revisions(txn),
            _ => {}
        }
        if !shared.is_strict {
            avoid_etcd_bugs(&mut request);
        }
        let (outcome, broken) = call(&shared.recorder, client, *member as u32, conn, &request, plan.time_limit).await;
        timeouts = if matches!(outcome, Outcome::Unknown(_)) { timeouts + 1 } else { 0 };
        generator.note(&request, &outcome);
        if broken || timeouts >= TIMEOUTS_MAX {
            (connected, timeouts) = (None, 0);
        }
        let pause = rng.within(0, plan.think.as_micros() as u64 + 1);
        sleep(Duration::from_micros(pause)).await;
    }
}

/// Rewrites a request that etcd would handle differently from its documentation.
fn avoid_etcd_bugs(request: &mut Request) {
    // Without an order, etcd applies the limit before it sorts (KV-6).
    let add_order = |range: &mut pb::RangeRequest| {
        if range.sort_target != 0 && range.sort_order == 0 {
            range.set_sort_order(pb::range_request::SortOrder::Ascend);
        }
    };
    match request {
        Request::Range(range) => add_order(range),
        // etcd reads local state for a transaction without operations (TX-12). A range makes it linearizable.
        Request::Txn(txn) if txn.success.is_empty() && txn.failure.is_empty() => {
            let range = pb::RangeRequest { key: keys::KV.into(), ..Default::default() };
            txn.success.push(pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(range)) });
        }
        Request::Txn(txn) => for_each_range(txn, &add_order),
        _ => {}
    }
}

fn for_each_range(txn: &mut pb::TxnRequest, change: &impl Fn(&mut pb::RangeRequest)) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(pb::request_op::Request::RequestRange(range)) => change(range),
            Some(pb::request_op::Request::RequestTxn(inner)) => for_each_range(inner, change),
            _ => {}
        }
    }
}

/// Returns whether any branch of a transaction writes, so that it goes through the Raft log.
fn writes(txn: &pb::TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(pb::request_op::Request::RequestTxn(inner)) => writes(inner),
        Some(pb::request_op::Request::RequestRange(_)) | None => false,
        Some(_) => true,
    })
}

/// Clears the revision of every read in a transaction. In etcd 3.5 and 3.6, a transaction that writes and also reads at
/// a compacted or future revision fails on the member that responds. The others skip the reads
/// (`removeNeedlessRangeReqs`) and apply it, so the members diverge.
fn clear_read_revisions(txn: &mut pb::TxnRequest) {
    for_each_range(txn, &|range| range.revision = 0);
}

/// Sends a request and records it in the history.
pub async fn call(
    recorder: &Recorder,
    client: u32,
    member: u32,
    conn: &Conn,
    request: &Request,
    time_limit: Duration,
) -> (Outcome, bool) {
    let open = recorder.begin(client, member, request.clone());
    let (outcome, broken) = conn.make(request, time_limit).await;
    recorder.end(open, outcome.clone());
    (outcome, broken)
}

/// Returns a request to watch all keys from `revision` on, with previous values.
pub fn all_from(revision: i64) -> pb::WatchCreateRequest {
    let all = Bytes::from_static(b"\0");
    pb::WatchCreateRequest {
        key: all.clone(),
        range_end: all,
        start_revision: revision,
        prev_kv: true,
        ..Default::default()
    }
}

/// Runs the observer, which watches all keys from the first revision on.
async fn observe(shared: Rc<Shared>, seed: u64) -> bool {
    let mut rng = Rng::new(seed);
    let user = ROOT.to_owned();
    let dialer = Dialer { shared: Rc::clone(&shared), user, member: None, proxied: rng.chance(50) };
    let mut watch_client = WatchClient::new(shared, dialer, all_from(1), rng);
    watch_client.is_observer = true;
    watch_client.follow().await
}

/// Watches a member's uncompacted history, up to the catch-up revision.
pub async fn replay(shared: Rc<Shared>, member: usize, seed: u64) -> bool {
    let user = ROOT.to_owned();
    let dialer = Dialer { shared: Rc::clone(&shared), user, member: Some(member), proxied: false };
    WatchClient::new(shared, dialer, all_from(1), Rng::new(seed)).follow().await
}

/// Runs random watches, one after another.
async fn watch_some(shared: Rc<Shared>, seed: u64) -> bool {
    let mut rng = Rng::new(seed);
    loop {
        let request = random_watch(&shared.recorder, &mut rng);
        let dialer = Dialer::new(Rc::clone(&shared), &mut rng);
        let mut watch_client = WatchClient::new(Rc::clone(&shared), dialer, request, Rng::new(rng.next_u64()));
        watch_client.until = rng.chance(70).then(|| Instant::now() + Duration::from_millis(rng.within(50, 6_000)));
        let all = watch_client.follow().await;
        if !shared.is_running() {
            return all || !shared.is_closed();
        }
    }
}

/// Returns a watch on random keys that starts at a past, current or future revision.
fn random_watch(recorder: &Recorder, rng: &mut Rng) -> pb::WatchCreateRequest {
    let kv = |text: &str| Bytes::from([keys::KV, text.as_bytes()].concat());
    let (key, range_end) = match rng.within(0, 6) {
        0 => (kv("a/1"), Bytes::new()),
        1 => (kv("c"), Bytes::new()),
        2 => (kv("a/"), keys::prefix_end(&kv("a/"))),
        3 => (Bytes::from_static(keys::KV), keys::prefix_end(keys::KV)),
        4 => (kv("b/"), Bytes::from_static(b"\0")),
        _ => (Bytes::from_static(b"\0"), Bytes::from_static(b"\0")),
    };
    let now = recorder.revision();
    let start_revision = match rng.within(0, 10) {
        0..4 => 0,
        4..7 => now.saturating_sub(rng.within(0, 300) as i64).max(1),
        7 => rng.within(1, now as u64 + 1) as i64,
        _ => now + rng.within(1, 200) as i64,
    };
    let mut filters = Vec::new();
    for filter in [pb::watch_create_request::FilterType::Noput, pb::watch_create_request::FilterType::Nodelete] {
        if rng.chance(8) {
            filters.push(filter as i32);
        }
    }
    pb::WatchCreateRequest {
        key,
        range_end,
        start_revision,
        filters,
        prev_kv: rng.chance(50),
        progress_notify: rng.chance(40),
        fragment: rng.chance(30),
        ..Default::default()
    }
}

/// Runs one watch and resumes it after a disconnect.
pub struct WatchClient {
    shared: Rc<Shared>,
    dialer: Dialer,
    request: pb::WatchCreateRequest,
    rng: Rng,
    client: u32,
    /// Whether this is the observer, which reports its progress to the recorder.
    is_observer: bool,
    /// Whether it resumes after the last header revision, as some client libraries do, instead of the last event.
    follows_headers: bool,
    /// When to stop early.
    until: Option<Instant>,
    /// The recorded watcher that the next one resumes.
    last: Option<usize>,
}

/// How a watcher's stream ended.
enum Ended {
    /// The stream broke or the client abandoned it.
    Broken,
    /// The server canceled the watcher because of a compaction at this revision.
    Compacted(i64),
    /// The watch is finished. The flag says whether it caught up.
    Done(bool),
}

/// The state of a watcher's stream.
struct Stream {
    watcher: usize,
    member_stream: cetera_testbed::calls::Duplex,
    /// The revision through which all events have been received.
    received_through: i64,
    /// Whether the member confirmed the watcher. Only later progress notifications apply to it.
    created: bool,
    /// The number of responses after which the client interrupts the watcher, if it does.
    responses_left: Option<u64>,
    /// Whether it does so with a cancel request instead of closing the stream.
    cancels: bool,
}

impl WatchClient {
    pub fn new(shared: Rc<Shared>, dialer: Dialer, request: pb::WatchCreateRequest, mut rng: Rng) -> WatchClient {
        let (client, follows_headers) = (shared.client(), shared.is_strict && rng.chance(50));
        WatchClient {
            shared,
            dialer,
            request,
            rng,
            client,
            is_observer: false,
            follows_headers,
            until: None,
            last: None,
        }
    }

    /// Runs the watch to its end, and returns whether it caught up.
    pub async fn follow(mut self) -> bool {
        loop {
            let time_limit = WATCH_SILENCE;
            let Some((member, conn)) = self.dialer.connect(&mut self.rng, time_limit).await else {
                if self.gives_up() {
                    return false;
                }
                sleep(RECONNECT_PAUSE).await;
                continue;
            };
            match self.run_stream(member, &conn).await {
                Ended::Done(all) => return all,
                Ended::Broken if self.dialer.user == ROOT => sleep(RECONNECT_PAUSE).await,
                Ended::Broken => sleep(RECONNECT_PAUSE * self.shared.slowdown).await,
                Ended::Compacted(revision) => {
                    if self.is_observer {
                        self.shared.lost_events.set(true);
                    }
                    self.last = None;
                    self.request.start_revision = revision + 1;
                }
            }
            if self.gives_up() {
                return false;
            }
        }
    }

    /// Returns whether to stop reconnecting. Once the load has stopped, every watcher retries until the catch-up
    /// deadline, and missing it is a violation.
    fn gives_up(&self) -> bool {
        match self.shared.is_closed() {
            true => self.shared.is_past_deadline(),
            false => self.until.is_some_and(|until| Instant::now() >= until),
        }
    }

    async fn run_stream(&mut self, member: usize, conn: &Conn) -> Ended {
        let recorder = &self.shared.recorder;
        let watcher = recorder.watcher(self.client, member as u32, self.request.clone(), self.last);
        let mut stream = Stream {
            watcher,
            member_stream: conn.stream(MethodId::Watch),
            received_through: (self.request.start_revision - 1).max(0),
            created: false,
            responses_left: (!self.is_observer && self.rng.chance(40)).then(|| self.rng.within(0, 4)),
            cancels: self.rng.chance(50),
        };
        stream.send(RequestUnion::CreateRequest(self.request.clone())).await;
        let ended = self.listen(&mut stream).await;
        // A watcher that starts past the target may finish before it is created.
        let expected_through = match (&ended, *self.shared.phase.borrow()) {
            (Ended::Done(_), Phase::CatchUp(target)) => stream.created.then_some(target),
            _ => None,
        };
        self.shared.recorder.ended(watcher, expected_through);
        if stream.received_through > 0 {
            self.last = Some(watcher);
            self.request.start_revision = stream.received_through + 1;
        }
        ended
    }

    async fn listen(&self, stream: &mut Stream) -> Ended {
        let mut phase = self.shared.phase.subscribe();
        let mut last_response = Instant::now();
        let mut last_request = Instant::now();
        loop {
            let (pause, target) = match *phase.borrow_and_update() {
                Phase::Run => (WATCH_SILENCE, i64::MAX),
                Phase::CatchUp(target) => (CATCH_UP_PAUSE, target),
            };
            if stream.received_through >= target || self.shared.is_past_deadline() {
                return Ended::Done(stream.received_through >= target);
            }
            // No watcher stops early once the load has stopped.
            let until = self.until.filter(|_| !self.shared.is_closed());
            if until.is_some_and(|until| Instant::now() >= until) {
                return Ended::Done(false);
            }
            let next_request = last_request + pause;
            let wake = until.map_or(next_request, |until| until.min(next_request));
            tokio::select! {
                message = stream.member_stream.receive.recv() => {
                    last_response = Instant::now();
                    match message {
                        Some(Ok(message)) => {
                            if let Some(ended) = self.handle_response(stream, &message) {
                                return ended;
                            }
                            if !self.shared.is_closed() && stream.interrupt().await {
                                return Ended::Broken;
                            }
                        }
                        Some(Err(Status { .. })) | None => return Ended::Broken,
                    }
                }
                _ = phase.changed() => {}
                () = sleep_until(wake) => {
                    if Instant::now() >= next_request {
                        last_request = Instant::now();
                        if stream.created {
                            stream.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})).await;
                        }
                    }
                    if last_response.elapsed() > 2 * WATCH_SILENCE {
                        return Ended::Broken;
                    }
                }
            }
        }
    }

    /// Handles one response.
    fn handle_response(&self, stream: &mut Stream, message: &Bytes) -> Option<Ended> {
        // An undecodable response counts as a broken stream.
        let Ok(response) = pb::WatchResponse::decode(message.clone()) else { return Some(Ended::Broken) };
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        let record = |news| self.shared.recorder.record_response(stream.watcher, revision, news);
        if response.created && !response.canceled {
            record(WatchPayload::Created);
            stream.created = true;
            if self.request.start_revision == 0 {
                stream.received_through = revision;
            }
        }
        if self.follows_headers && stream.created {
            stream.received_through = stream.received_through.max(revision);
        }
        if response.canceled {
            let compacted = response.compact_revision;
            record(WatchPayload::Canceled { compact_revision: compacted, reason: response.cancel_reason });
            return Some(if compacted > 0 { Ended::Compacted(compacted) } else { Ended::Broken });
        }
        if let Some(last) = response.events.last() {
            let last = last.kv.as_ref().map_or(0, |kv| kv.mod_revision);
            record(WatchPayload::Events { events: response.events, fragment: response.fragment });
            if !response.fragment {
                stream.received_through = stream.received_through.max(last);
            }
        } else if !response.created {
            record(WatchPayload::Progress);
            stream.received_through = stream.received_through.max(revision);
        }
        if self.is_observer {
            self.shared.recorder.observed(stream.received_through);
        }
        None
    }
}

impl Stream {
    /// Counts a response, and interrupts the watcher if that is due. Returns whether to close the stream.
    async fn interrupt(&mut self) -> bool {
        let is_due = self.responses_left == Some(0);
        self.responses_left = self.responses_left.and_then(|left| left.checked_sub(1));
        if is_due && self.cancels {
            self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 0 })).await;
        }
        is_due && !self.cancels
    }

    async fn send(&self, request: RequestUnion) {
        if let Some(send) = &self.member_stream.send {
            let request = pb::WatchRequest { request_union: Some(request) };
            // The receiving side detects a stream that has ended or stalled.
            let _ = try_send(send, Bytes::from(request.encode_to_vec())).await;
        }
    }
}

async fn try_send(send: &mpsc::Sender<Bytes>, bytes: Bytes) -> Option<()> {
    timeout(WATCH_SILENCE, send.send(bytes)).await.ok()?.ok()
}

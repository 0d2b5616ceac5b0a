//! Defines the loads whose operations are counted, and sends them.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use crate::load::connection::{Connection, MESSAGE_HEAD};
use crate::load::requests::{Gets, Order, Puts, Requests, Swaps};
use crate::load::unary::Load;
use crate::load::watch::{self, Fanout};

const KEYS: u64 = 1_000;
const VALUE_BYTES: usize = 256;
const WATCH_STREAMS: usize = 4;
const WATCHERS_PER_STREAM: usize = 8;

/// The intervals let three members finish each batch under Valgrind, so that batches never merge.
const LOW: Rate = Rate { batch: 1, interval: Duration::from_millis(25) };
const SATURATED: Rate = Rate { batch: 64, interval: Duration::from_millis(250) };

pub(super) const ROWS: [Row; 8] = [
    Row { name: "put_low", operation: Operation::Put, rate: LOW },
    Row { name: "put_saturated", operation: Operation::Put, rate: SATURATED },
    Row { name: "get_low", operation: Operation::Get, rate: LOW },
    Row { name: "get_saturated", operation: Operation::Get, rate: SATURATED },
    Row { name: "txn_low", operation: Operation::Txn, rate: LOW },
    Row { name: "txn_saturated", operation: Operation::Txn, rate: SATURATED },
    Row { name: "watch_low", operation: Operation::Watch, rate: LOW },
    Row { name: "watch_saturated", operation: Operation::Watch, rate: SATURATED },
];

/// One operation at one rate.
#[derive(Copy, Clone, Debug)]
pub(super) struct Row {
    pub(super) name: &'static str,
    operation: Operation,
    rate: Rate,
}

#[derive(Copy, Clone, Debug, PartialEq)]
enum Operation {
    Put,
    Get,
    Txn,
    Watch,
}

#[derive(Copy, Clone, Debug)]
struct Rate {
    batch: usize,
    interval: Duration,
}

/// Creates the keys that the rows use.
pub(super) async fn fill(address: &str) -> Result<(), String> {
    let puts = Rc::new(RefCell::new(Puts::new(Order::Ascending(0..KEYS), VALUE_BYTES)));
    Load::start(address, 1, SATURATED.batch, puts).complete().await.map(drop)
}

impl Row {
    /// Opens the row's connections, and creates its watches.
    pub(super) async fn connect(&self, address: &str) -> Result<Client, String> {
        let requests: Box<dyn Requests> = match self.operation {
            Operation::Put => Box::new(Puts::new(Order::random(KEYS, 1), VALUE_BYTES)),
            Operation::Get => Box::new(Gets::new(Order::random(KEYS, 1), VALUE_BYTES)),
            Operation::Txn => Box::new(Swaps::new(self.rate.batch, KEYS, VALUE_BYTES)),
            Operation::Watch => Box::new(Puts::new(Order::random(1, 1), VALUE_BYTES)),
        };
        let connection = Connection::open(address).await.map_err(broken)?;
        let mut client =
            Client { rate: self.rate, connection, requests, fanout: Rc::default(), streams: JoinSet::new() };
        if self.operation == Operation::Watch {
            for _ in 0..WATCH_STREAMS {
                let fanout = Rc::clone(&client.fanout);
                client.streams.spawn_local(watch::watch(address.to_owned(), WATCHERS_PER_STREAM, fanout));
            }
            client.await_watchers(|fanout| fanout.created.get() == WATCH_STREAMS * WATCHERS_PER_STREAM).await?;
        }
        Ok(client)
    }
}

/// The connections of one row.
pub(super) struct Client {
    rate: Rate,
    connection: Connection,
    requests: Box<dyn Requests>,
    fanout: Rc<Fanout>,
    streams: JoinSet<io::Result<()>>,
}

impl Client {
    /// Sends the batches that are scheduled within `window`, however long they take. Returns the number of watch events
    /// or, without watchers, of requests.
    pub(super) async fn run(&mut self, window: Duration) -> Result<u64, String> {
        let batches = window.as_nanos().div_ceil(self.rate.interval.as_nanos()) as u64;
        let (batch, watchers) = (self.rate.batch as u64, self.fanout.created.get() as u64);
        let mut schedule = interval(self.rate.interval);
        schedule.set_missed_tick_behavior(MissedTickBehavior::Delay);
        schedule.tick().await;
        for _ in 0..batches {
            let expected = self.fanout.received.get() + batch * watchers;
            self.send_batch().await?;
            self.await_watchers(|fanout| fanout.received.get() >= expected).await?;
            schedule.tick().await;
        }
        Ok(batches * batch * watchers.max(1))
    }

    /// Sends a batch in one write, and waits for all of its responses.
    async fn send_batch(&mut self) -> Result<(), String> {
        while !self.connection.has_room(self.rate.batch * self.requests.largest()) {
            self.connection.pump().await.map_err(broken)?;
        }
        let mut in_flight = HashMap::new();
        for slot in 0..self.rate.batch {
            let mut body = Vec::new();
            let path = self.requests.next(slot, &mut body).expect("the rows' requests never end");
            in_flight.insert(self.connection.start(path, &body, true), (slot, Vec::new()));
        }
        while !in_flight.is_empty() {
            for frame in self.connection.pump().await.map_err(broken)? {
                let Some((slot, response)) = in_flight.get_mut(&frame.stream) else { continue };
                if frame.is_data {
                    response.extend_from_slice(self.connection.payload(&frame));
                }
                if frame.ends {
                    let message = response.get(MESSAGE_HEAD..).ok_or("the server rejected a request")?;
                    self.requests.on_response(*slot, message.len(), message)?;
                    in_flight.remove(&frame.stream);
                }
            }
        }
        Ok(())
    }

    async fn await_watchers(&mut self, is_done: impl Fn(&Fanout) -> bool) -> Result<(), String> {
        while !is_done(&self.fanout) {
            tokio::select! {
                () = self.fanout.progress.notified() => {}
                ended = self.streams.join_next() => return Err(format!("a watch stream ended: {ended:?}")),
            }
        }
        Ok(())
    }
}

fn broken(error: io::Error) -> String {
    format!("the connection to the leader failed: {error}")
}

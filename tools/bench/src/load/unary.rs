//! Sends unary requests, either in a closed loop with a fixed number in flight, or on a schedule.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::rc::Rc;
use std::time::Instant;

use tokio::task::{JoinError, JoinSet};

use super::connection::{Connection, MESSAGE_HEAD};
use super::meter::Meter;
use super::pace::Pace;
use super::requests::Requests;

/// Limits the requests in flight on a paced connection. Further requests wait, and the wait counts as latency.
pub(crate) const PACED_IN_FLIGHT: usize = 1_000;

/// The state that the connections of one load share.
#[derive(Debug, Default)]
struct Shared {
    meter: RefCell<Meter>,
    stop: Cell<bool>,
    /// Keeps the connections open after the load stops.
    stays_connected: Cell<bool>,
    served_connections: Cell<usize>,
}

/// A load that runs until it is stopped or has no more requests.
#[derive(Debug)]
pub struct Load {
    shared: Rc<Shared>,
    tasks: JoinSet<io::Result<()>>,
}

/// A request in flight.
struct Slot {
    /// The slot's number, which is unique across connections.
    number: usize,
    sent: Instant,
    response: Vec<u8>,
    bytes: usize,
}

impl Load {
    /// Starts a closed loop on the current `LocalSet`, and divides `in_flight` among the connections.
    pub fn start(address: &str, connections: usize, in_flight: usize, requests: Rc<RefCell<dyn Requests>>) -> Load {
        Load::over(&[address.to_owned()], connections, in_flight, requests)
    }

    /// Like [`Load::start`], but spreads the connections over several servers.
    pub fn over(
        addresses: &[String],
        connections: usize,
        in_flight: usize,
        requests: Rc<RefCell<dyn Requests>>,
    ) -> Load {
        let shared = Rc::new(Shared::default());
        let mut tasks = JoinSet::new();
        for n in 0..connections {
            let slots = (n..in_flight).step_by(connections);
            let address = addresses[n % addresses.len()].clone();
            let run = run(address, slots.collect(), None, Rc::clone(&requests), Rc::clone(&shared));
            tasks.spawn_local(run);
        }
        Load { shared, tasks }
    }

    /// Sends `rate` requests per second in total, on one connection per address, without waiting for responses.
    /// Latency is measured from the scheduled send time. Loads with the same `seed` have the same schedule.
    ///
    /// # Errors
    /// If a timer cannot be created.
    pub fn paced(
        addresses: &[String],
        rate: f64,
        seed: u64,
        requests: Rc<RefCell<dyn Requests>>,
    ) -> Result<Load, String> {
        let shared = Rc::new(Shared::default());
        let mut tasks = JoinSet::new();
        for (n, address) in addresses.iter().enumerate() {
            let pace = Pace::new(rate / addresses.len() as f64, seed + n as u64)?;
            let slots = (n * PACED_IN_FLIGHT..(n + 1) * PACED_IN_FLIGHT).collect();
            tasks.spawn_local(run(address.clone(), slots, Some(pace), Rc::clone(&requests), Rc::clone(&shared)));
        }
        Ok(Load { shared, tasks })
    }

    /// Starts a measurement.
    pub fn measure(&self) {
        self.shared.meter.borrow_mut().start();
    }

    /// Ends the measurement.
    pub fn pause(&self) {
        self.shared.meter.borrow_mut().stop();
    }

    /// Returns the current measurement and starts a new one.
    pub fn take_meter(&self) -> Meter {
        let mut meter = self.shared.meter.borrow_mut();
        meter.stop();
        let measured = meter.clone();
        meter.start();
        measured
    }

    /// Returns the measurement so far.
    pub fn meter(&self) -> std::cell::Ref<'_, Meter> {
        self.shared.meter.borrow()
    }

    /// Returns the number of connections that have received a response.
    pub fn served_connections(&self) -> usize {
        self.shared.served_connections.get()
    }

    /// Sends no more requests, but keeps the connections open and answers pings until the load is dropped.
    pub fn go_idle(&self) {
        self.shared.stays_connected.set(true);
        self.shared.stop.set(true);
    }

    /// Checks the load without waiting for it.
    ///
    /// # Errors
    /// If a connection broke or an operation failed.
    pub fn check(&mut self) -> Result<(), String> {
        std::iter::from_fn(|| self.tasks.try_join_next()).try_for_each(check_connection)?;
        self.meter().check()
    }

    /// Sends no more requests, and then behaves like [`Load::complete`].
    ///
    /// # Errors
    /// If a connection broke or an operation failed.
    pub async fn stop(self) -> Result<Meter, String> {
        self.shared.stop.set(true);
        self.complete().await
    }

    /// Waits until all requests have completed, and returns the measurement.
    ///
    /// # Errors
    /// If a connection broke or an operation failed.
    pub async fn complete(self) -> Result<Meter, String> {
        let meter = self.join().await?;
        meter.check().map(|()| meter)
    }

    /// Like [`Load::stop`], but also returns the measurement if operations failed.
    ///
    /// # Errors
    /// If a connection broke.
    pub async fn drain(self) -> Result<Meter, String> {
        self.shared.stop.set(true);
        self.join().await
    }

    async fn join(mut self) -> Result<Meter, String> {
        while let Some(ended) = self.tasks.join_next().await {
            check_connection(ended)?;
        }
        let mut meter = self.shared.meter.borrow_mut();
        meter.stop();
        Ok(meter.clone())
    }

    /// Drops the requests in flight, for use when the server is killed.
    pub async fn abandon(mut self) {
        self.tasks.shutdown().await;
    }
}

fn check_connection(ended: Result<io::Result<()>, JoinError>) -> Result<(), String> {
    ended.map_err(|e| e.to_string())?.map_err(|e| format!("a connection of the load broke: {e}"))
}

async fn run(
    address: String,
    slots: Vec<usize>,
    mut pace: Option<Pace>,
    requests: Rc<RefCell<dyn Requests>>,
    shared: Rc<Shared>,
) -> io::Result<()> {
    let mut connection = Connection::open(&address).await?;
    connection.set_token(requests.borrow().token());
    let new = |number| Slot { number, sent: Instant::now(), response: Vec::new(), bytes: 0 };
    let mut slots: Vec<Slot> = slots.into_iter().map(new).collect();
    let mut idle: Vec<usize> = (0..slots.len()).rev().collect();
    let mut in_flight: HashMap<u32, usize> = HashMap::with_capacity(slots.len() * 2);
    let (mut body, mut is_served) = (Vec::new(), false);
    let (needs_responses, largest) = {
        let requests = requests.borrow();
        (requests.needs_responses(), requests.largest())
    };
    loop {
        let mut is_exhausted = slots.is_empty();
        while !shared.stop.get() && connection.has_room(largest) && pace.as_ref().is_none_or(Pace::is_due) {
            let Some(&n) = idle.last() else { break };
            body.clear();
            let Some(path) = requests.borrow_mut().next(slots[n].number, &mut body) else {
                is_exhausted = true;
                break;
            };
            idle.pop();
            let slot = &mut slots[n];
            slot.response.clear();
            (slot.bytes, slot.sent) = (0, pace.as_mut().map_or_else(Instant::now, Pace::advance));
            requests.borrow_mut().on_start(slot.number, slot.sent);
            in_flight.insert(connection.start(path, &body, true), n);
        }
        if in_flight.is_empty() && (is_exhausted || shared.stop.get()) && !shared.stays_connected.get() {
            return Ok(());
        }
        let frames = match &pace {
            Some(pace) if !shared.stop.get() && !idle.is_empty() && connection.has_room(largest) => {
                // Flush first, because the timer could cancel a write halfway.
                connection.flush().await?;
                tokio::select! {
                    frames = connection.pump() => frames?,
                    due = pace.wait() => due.map(|()| Vec::new())?,
                }
            }
            _ => connection.pump().await?,
        };
        for frame in &frames {
            let Some(&n) = in_flight.get(&frame.stream) else { continue };
            let slot = &mut slots[n];
            if frame.is_data {
                slot.bytes += frame.len();
                if needs_responses {
                    slot.response.extend_from_slice(connection.payload(frame));
                }
            }
            if !frame.ends {
                continue;
            }
            in_flight.remove(&frame.stream);
            idle.push(n);
            if !std::mem::replace(&mut is_served, true) {
                shared.served_connections.update(|count| count + 1);
            }
            if slot.bytes < MESSAGE_HEAD {
                if !requests.borrow_mut().retries(slot.number) {
                    shared.meter.borrow_mut().failed(connection.payload(frame));
                }
                continue;
            }
            let message = slot.response.get(MESSAGE_HEAD..).unwrap_or_default();
            match requests.borrow_mut().on_response(slot.number, slot.bytes - MESSAGE_HEAD, message) {
                Ok(()) => shared.meter.borrow_mut().succeeded(slot.sent, slot.bytes),
                Err(error) => shared.meter.borrow_mut().failed(error.as_bytes()),
            }
        }
        connection.recycle(frames);
    }
}

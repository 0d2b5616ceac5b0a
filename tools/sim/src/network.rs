//! Simulates the links between members, and between members and clients.
//!
//! Peer messages travel over directed links, each with its own delay, loss, duplication and blocking. The effects of
//! overlapping faults add up. A link has the transport's two connections, which share its limits on bandwidth and
//! packet size.
//!
//! A client connection is an ordered stream, which loses nothing but can stall or break.

use crate::rng::SimRng;

/// The sum of the active faults on one directed link.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct LinkFaults {
    /// The number of faults that block the link.
    pub(crate) blocked: u32,
    /// The loss rate per thousand.
    pub(crate) loss: u64,
    /// The duplication rate per thousand.
    pub(crate) duplicate: u64,
    /// The longest random extra delay, which reorders messages.
    pub(crate) jitter_us: u64,
    /// A constant extra delay.
    pub(crate) delay_us: u64,
    /// The bandwidth for bulk messages. TCP lets the few small ones on the other connection pass them.
    pub(crate) bytes_per_s: Option<u64>,
    /// A larger message blocks its connection until the write times out.
    pub(crate) bytes_max: Option<usize>,
}

/// The transport's write timeout.
const WRITE_TIMEOUT_US: u64 = 5_000_000;

/// The state of the connections on one directed link.
#[derive(Copy, Clone, Debug, Default)]
struct Wire {
    /// When the bulk messages that wait for bandwidth will have left, and when the last of them arrives.
    drained_us: u64,
    queued_arrival_us: u64,
    /// When each connection's write times out, with the bulk connection second.
    blocked_until_us: [u64; 2],
    /// Messages that would arrive by this time were on a connection that was reset.
    lost_until_us: u64,
    bulk_bytes: u64,
}

/// The fate of a message on its connection.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Passage {
    /// It waits for bandwidth, and is transmitted during this period.
    Queued {
        from_us: u64,
        until_us: u64,
    },
    Immediate,
    /// It blocks the connection until this time, and is lost.
    Blocks {
        until_us: u64,
    },
    Lost,
}

#[derive(Debug)]
pub(crate) struct Network {
    members: usize,
    delay_us: (u64, u64),
    client_delay_us: (u64, u64),
    links: Vec<LinkFaults>,
    wires: Vec<Wire>,
    /// The last arrival on each link. Links without jitter preserve order.
    last_us: Vec<u64>,
    /// When the stall of each member's client connections ends.
    member_stalled_until_us: Vec<u64>,
    /// When the stall of each client's connections ends.
    client_stalled_until_us: Vec<u64>,
}

impl Network {
    pub(crate) fn new(members: usize, delay_us: (u64, u64), client_delay_us: (u64, u64)) -> Self {
        Self {
            members,
            delay_us,
            client_delay_us,
            links: vec![LinkFaults::default(); members * members],
            wires: vec![Wire::default(); members * members],
            last_us: vec![0; members * members],
            member_stalled_until_us: vec![0; members],
            client_stalled_until_us: Vec::new(),
        }
    }

    pub(crate) fn link(&mut self, from: usize, to: usize) -> &mut LinkFaults {
        &mut self.links[from * self.members + to]
    }

    /// Passes a message to its connection.
    pub(crate) fn transmit(&mut self, now_us: u64, (from, to): (usize, usize), bytes: usize, is_bulk: bool) -> Passage {
        let at = from * self.members + to;
        let (faults, wire) = (self.links[at], &mut self.wires[at]);
        let blocked_until_us = &mut wire.blocked_until_us[usize::from(is_bulk)];
        wire.bulk_bytes += if is_bulk { bytes as u64 } else { 0 };
        if now_us < *blocked_until_us {
            Passage::Lost
        } else if faults.bytes_max.is_some_and(|max| bytes > max) {
            *blocked_until_us = now_us + WRITE_TIMEOUT_US;
            Passage::Blocks { until_us: *blocked_until_us }
        } else if is_bulk && (faults.bytes_per_s.is_some() || wire.queued_arrival_us > now_us) {
            let from_us = wire.drained_us.max(now_us);
            wire.drained_us = from_us + faults.bytes_per_s.map_or(0, |rate| bytes as u64 * 1_000_000 / rate);
            Passage::Queued { from_us, until_us: wire.drained_us }
        } else {
            Passage::Immediate
        }
    }

    /// Returns the arrival of a queued message that would otherwise arrive at `at_us`. The queue preserves order.
    pub(crate) fn dequeue(&mut self, (from, to): (usize, usize), at_us: u64) -> u64 {
        let wire = &mut self.wires[from * self.members + to];
        wire.queued_arrival_us = wire.queued_arrival_us.max(at_us);
        wire.queued_arrival_us
    }

    /// Resets a link's connections. The messages in transit are lost, and later ones wait for a dial of two round
    /// trips.
    pub(crate) fn reset(&mut self, now_us: u64, from: usize, to: usize) {
        let at = from * self.members + to;
        let wire = &mut self.wires[at];
        wire.lost_until_us = self.last_us[at].max(wire.queued_arrival_us);
        self.last_us[at] = (wire.lost_until_us + 1).max(now_us + 5 * self.links[at].delay_us);
    }

    /// Returns whether a message that is due now was lost in a reset.
    pub(crate) fn was_reset(&self, now_us: u64, from: usize, to: usize) -> bool {
        now_us <= self.wires[from * self.members + to].lost_until_us
    }

    pub(crate) fn bulk_bytes_sent_to(&self, to: usize) -> u64 {
        self.wires.iter().skip(to).step_by(self.members).map(|wire| wire.bulk_bytes).sum()
    }

    /// Returns the arrival times of a message: none if it is lost, and two if it is duplicated. `once` forbids
    /// duplication.
    pub(crate) fn send(&mut self, now_us: u64, from: usize, to: usize, once: bool, rng: &mut SimRng) -> Vec<u64> {
        let at = from * self.members + to;
        let faults = self.links[at];
        let (low, high) = self.delay_us;
        let delay = rng.within(low, high);
        if faults.blocked > 0 || rng.chance(faults.loss) {
            return Vec::new();
        }
        let arrival = if faults.jitter_us > 0 {
            now_us + delay + faults.delay_us + rng.skewed(0, faults.jitter_us)
        } else {
            (now_us + delay + faults.delay_us).max(self.last_us[at])
        };
        self.last_us[at] = self.last_us[at].max(arrival);
        let mut arrivals = vec![arrival];
        if !once && rng.chance(faults.duplicate) {
            arrivals.push(arrival + rng.skewed(0, 50_000 + faults.jitter_us));
        }
        arrivals
    }

    pub(crate) fn stall_member(&mut self, member: usize, until_us: u64) {
        let until = &mut self.member_stalled_until_us[member];
        *until = (*until).max(until_us);
    }

    pub(crate) fn stall_client(&mut self, client: usize, until_us: u64) {
        if self.client_stalled_until_us.len() <= client {
            self.client_stalled_until_us.resize(client + 1, 0);
        }
        let until = &mut self.client_stalled_until_us[client];
        *until = (*until).max(until_us);
    }

    /// Returns the arrival time of bytes sent now on a client connection, in either direction.
    pub(crate) fn stream(&mut self, now_us: u64, member: usize, client: usize, rng: &mut SimRng) -> u64 {
        let (low, high) = self.client_delay_us;
        let stalled_until_us = self.member_stalled_until_us[member]
            .max(self.client_stalled_until_us.get(client).copied().unwrap_or_default());
        now_us.max(stalled_until_us) + rng.within(low, high)
    }
}

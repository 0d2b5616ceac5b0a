//! Checks progress during the faults of a run that has only slow disks, cold caches and power loss.
//!
//! For each member, one client writes and another renews a shared lease. The checks are:
//!
//! - While a majority runs on healthy disks, writes succeed through each member with a healthy disk.
//! - Without power loss, there is a leader unless a majority of the disks is too slow for an election.
//! - The lease survives as long as some member keeps serving clients.

use std::cell::Cell;
use std::rc::Rc;

use cetera_check::history::{Outcome, Request, Response};
use cetera_node::limits;

use crate::client::{Client, ClientEvent, Conn, Io};
use crate::client::{grant, keep_alive, put};
use crate::world::World;

/// A write succeeds within this many election timeouts, plus `WRITE_US` and the jobs of a snapshot. This allows for a
/// handover and for an election that waits for slow votes.
const WRITE_ELECTIONS: u64 = 24;
const WRITE_US: u64 = 6_000_000;
/// The longest time without a leader, in election timeouts. It allows for split votes on slow disks.
const LEADERLESS_ELECTIONS: u64 = 40;
/// Differs from the lease IDs of all other clients.
const LEASE: i64 = 0x3000_0000;
const LEASE_TTL: i64 = 10;
const TIMEOUT_US: u64 = 1_500_000;
const PAUSE_US: u64 = 500_000;

#[derive(Copy, Clone, Debug)]
enum Lease {
    Requested,
    /// `first_us` is when the first renewal completed, and `last_us` when the latest successful one was sent.
    Held {
        first_us: u64,
        last_us: u64,
    },
    Lost {
        last_us: u64,
    },
}

/// Since when each condition has held on a member without interruption, or `None` if it does not hold.
#[derive(Default)]
struct Member {
    starts: u32,
    serving_us: Option<u64>,
    healthy_us: Option<u64>,
    /// Its disk is fast enough for a candidate to wait for its vote.
    voting_us: Option<u64>,
    /// When the last write through it succeeded.
    written_us: Rc<Cell<u64>>,
}

pub(crate) struct Progress {
    members: Vec<Member>,
    lease: Rc<Cell<Lease>>,
    /// When there last was a leader.
    led_us: u64,
    /// Only the first violation is reported, because it would repeat on every poll.
    has_failed: bool,
}

impl Progress {
    /// Adds the clients to the run.
    pub(crate) fn new(world: &mut World) -> Self {
        let members: Vec<Member> = world.hosts.iter().map(|_| Member::default()).collect();
        let lease = Rc::new(Cell::new(Lease::Requested));
        for (at, member) in members.iter().enumerate() {
            world.join(Box::new(Witness::new("writer", at, Duty::Write(member.written_us.clone()))));
            world.join(Box::new(Witness::new("renewer", at, Duty::Renew(lease.clone()))));
        }
        Self { members, lease, led_us: 0, has_failed: false }
    }

    /// Must be called on every poll. `jobs_us` is the time that a member may need for a snapshot.
    pub(crate) fn check(&mut self, world: &mut World, jobs_us: u64) {
        if self.has_failed {
            return;
        }
        self.observe(world);
        let violation = self.late_write(world, jobs_us).or_else(|| self.no_leader(world)).or_else(|| self.lost_lease());
        if let Some(what) = violation {
            self.has_failed = true;
            world.core.checks.violated(format!("progress: at {} ms, {what}", world.core.now_us / 1_000));
        }
    }

    fn observe(&mut self, world: &World) {
        let now_us = world.core.now_us;
        let vote_us = limits::VOTE_ELECTIONS_MAX * world.core.options.election_ms * 1_000 / 2;
        for (member, host) in self.members.iter_mut().zip(&world.hosts) {
            let is_same_process = std::mem::replace(&mut member.starts, host.starts()) == host.starts();
            let since = |before: Option<u64>, holds: bool| {
                (holds && is_same_process && host.is_alive()).then_some(before.unwrap_or(now_us))
            };
            let delay_us = host.disk_delay_max_us(now_us);
            member.serving_us = since(member.serving_us, host.is_serving());
            member.healthy_us = since(member.healthy_us, delay_us == 0);
            member.voting_us = since(member.voting_us, delay_us <= vote_us);
            if host.leads() {
                self.led_us = now_us;
            }
        }
    }

    /// Returns since when a condition has held on one and the same majority.
    fn on_majority(&self, since: fn(&Member) -> Option<u64>) -> Option<u64> {
        let mut times: Vec<u64> = self.members.iter().filter_map(since).collect();
        times.sort_unstable();
        times.get(self.members.len() / 2).copied()
    }

    fn late_write(&self, world: &World, jobs_us: u64) -> Option<String> {
        let bound_us = WRITE_ELECTIONS * world.core.options.election_ms * 1_000 + WRITE_US + jobs_us;
        let majority_us = self.on_majority(|member| member.healthy_us)?;
        self.members.iter().enumerate().find_map(|(at, member)| {
            let waited_us = world.core.now_us - member.healthy_us?.max(majority_us).max(member.written_us.get());
            (waited_us > bound_us).then(|| {
                format!("no write through member {at} for {} ms, with it and a majority healthy", waited_us / 1_000)
            })
        })
    }

    fn no_leader(&self, world: &World) -> Option<String> {
        let waited_ms = (world.core.now_us - self.on_majority(|member| member.voting_us)?.max(self.led_us)) / 1_000;
        (!world.nemesis.cuts_power && waited_ms > LEADERLESS_ELECTIONS * world.core.options.election_ms)
            .then(|| format!("no leader for {waited_ms} ms, although no member has lost power"))
    }

    fn lost_lease(&self) -> Option<String> {
        let Lease::Lost { last_us } = self.lease.get() else { return None };
        let at = self.members.iter().position(|member| member.serving_us.is_some_and(|since| since <= last_us))?;
        Some(format!("the lease renewed at {} ms is lost, although member {at} kept serving", last_us / 1_000))
    }
}

enum Duty {
    Write(Rc<Cell<u64>>),
    Renew(Rc<Cell<Lease>>),
}

/// A client that repeats one request through one member.
struct Witness {
    name: String,
    member: u32,
    duty: Duty,
    conn: Option<Conn>,
    calls: u64,
    /// When the pending call was sent.
    sent_us: Option<u64>,
    /// The last renewal found that the lease has not been granted yet.
    grants: bool,
    winding_down: bool,
}

impl Witness {
    fn new(name: &str, member: usize, duty: Duty) -> Self {
        let (name, member) = (format!("{name}-m{member}"), member as u32);
        Self { name, member, duty, conn: None, calls: 0, sent_us: None, grants: false, winding_down: false }
    }

    fn request(&mut self, io: &mut dyn Io) -> Request {
        match self.duty {
            Duty::Write(_) => put(&format!("progress/{}", self.member), format!("v{}", io.unique()).into(), 0),
            Duty::Renew(_) if self.grants => grant(LEASE, LEASE_TTL),
            Duty::Renew(_) => keep_alive(LEASE),
        }
    }

    fn completed(&mut self, outcome: &Outcome, sent_us: u64, now_us: u64) {
        self.grants = false;
        match (&self.duty, outcome) {
            (Duty::Write(written_us), Outcome::Done(Response::Put(_))) => written_us.set(now_us),
            (Duty::Renew(lease), Outcome::Done(Response::LeaseKeepAlive(renewed))) => {
                match (lease.get(), renewed.ttl > 0) {
                    (Lease::Requested, false) => self.grants = true,
                    (Lease::Requested, true) => lease.set(Lease::Held { first_us: now_us, last_us: sent_us }),
                    (Lease::Held { first_us, last_us }, true) => {
                        lease.set(Lease::Held { first_us, last_us: last_us.max(sent_us) });
                    }
                    // An earlier renewal may have preceded the grant.
                    (Lease::Held { first_us, last_us }, false) if sent_us > first_us => {
                        lease.set(Lease::Lost { last_us });
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
}

impl Client for Witness {
    fn on(&mut self, event: ClientEvent, io: &mut dyn Io) {
        match event {
            ClientEvent::Start | ClientEvent::Timer(_) if !self.winding_down => {
                let member = self.member;
                let conn = *self.conn.get_or_insert_with(|| io.connect(member));
                let request = self.request(io);
                self.calls += 1;
                self.sent_us = Some(io.now_us());
                io.call(conn, self.calls, request, TIMEOUT_US);
            }
            ClientEvent::Response(_, outcome) => {
                let sent_us = self.sent_us.take().expect("each call has one response");
                self.completed(&outcome, sent_us, io.now_us());
                io.timer(PAUSE_US, self.calls);
            }
            ClientEvent::Broken(conn) if self.conn == Some(conn) => self.conn = None,
            ClientEvent::WindDown => self.winding_down = true,
            _ => {}
        }
    }

    fn is_idle(&self) -> bool {
        self.winding_down && self.sent_us.is_none()
    }

    fn name(&self) -> &str {
        &self.name
    }
}

//! Injects the faults of a wide-area run, and checks what each of them requires.

use cetera_check::history::Response;

use super::{SECOND_US, Step, WideArea};
use crate::network::LinkFaults;
use crate::scenario::{ScriptError, grant, keep_alive, put};

type Fault = fn(&mut WideArea) -> Step;

pub(super) const MENU: [(&str, Fault); 9] = [
    ("resets", WideArea::reset_connections),
    ("thin-link", WideArea::catch_up_over_thin_link),
    ("black-hole", WideArea::drop_large_packets),
    ("link-down", WideArea::cut_link),
    ("rerouting", WideArea::move_voter),
    ("crash", WideArea::crash_leader),
    ("move-leader", WideArea::choose_leader),
    ("minority-lost", WideArea::lose_minority),
    ("bulk-import", WideArea::renew_behind_import),
];

const VALUE_BYTES: usize = 100_000;
const VALUES: usize = 12;

impl WideArea {
    /// Resets the leader's connections several times. It must keep leading.
    fn reset_connections(&mut self) -> Step {
        let (leader, leaders, handovers) = (self.script.leader()?, self.script.leaders(), self.script.handovers());
        for _ in 0..self.rng.within(1, 5) {
            self.script.wait_us(self.rng.within(0, SECOND_US));
            for other in self.script.others(&[leader]) {
                self.script.world.core.reset_link(leader, other);
            }
            (0..6).for_each(|_| self.work());
        }
        self.await_service(&self.script.others(&[]), 10 * SECOND_US)?;
        // A gain that is close to the policy's margin can cause a handover at any time. Both latencies are measured in
        // whole milliseconds, so the true gain may be 2 ms less than that margin.
        let current = self.script.leader()?;
        let has_gained = self.script.handovers() > handovers && self.merit(current).1 + 2_000 < self.merit(leader).1;
        self.require_leaders(leaders + u64::from(has_gained))
    }

    /// Lets a member catch up over a thin link. It must use most of the bandwidth, and send little twice.
    fn catch_up_over_thin_link(&mut self) -> Step {
        let leader = self.script.leader()?;
        let (member, bytes_per_s) = (self.rng.pick(&self.script.others(&[leader])), self.rng.pick(&[60_000, 150_000]));
        self.script.kill(member);
        for _ in 0..VALUES {
            let value = self.script.long_value(VALUE_BYTES);
            self.script.call_with_retry(leader, &put("large", value, 0))?;
        }
        // A late report of its exit would restart the replication.
        self.script.wait_us(5 * self.delay_max_us);
        self.change_links(member, |link| link.bytes_per_s = Some(bytes_per_s));
        let applied = self.script.applied(leader);
        // The control connections carry no entries, and their traffic grows with the time that this takes.
        let sent = self.script.world.core.network.bulk_bytes_sent_to(member);
        let (needed, began_us) = ((VALUES * VALUE_BYTES) as u64, self.script.now_us());
        self.script.start(member);
        let allowed_us = needed * SECOND_US / bytes_per_s * 10 / 8 + SECOND_US + 10 * self.delay_max_us;
        let (has_caught_up, handovers) =
            (|run: &mut Self| run.script.applied(member) >= applied, self.script.handovers());
        self.work_until("the member has caught up", allowed_us, |run| {
            has_caught_up(run) || run.script.handovers() > handovers
        })?;
        // The member's absence or return can change the best leader, which sends the entries in transit again.
        let attempts = 1 + self.script.handovers() - handovers;
        self.work_until("the member has caught up with the new leader", allowed_us, has_caught_up)?;
        let sent = self.script.world.core.network.bulk_bytes_sent_to(member) - sent;
        if sent > attempts * needed * 12 / 10 {
            return Err(ScriptError(format!("{sent} bytes were sent to deliver {needed}")));
        }
        if !self.has_served_since(leader, began_us) {
            return Err(ScriptError("the leader did not serve while the member caught up".to_owned()));
        }
        self.change_links(member, |link| link.bytes_per_s = None);
        self.await_placement()
    }

    /// Imports more than a thin link carries in two TTLs. A client of the member behind it must keep its lease.
    fn renew_behind_import(&mut self) -> Step {
        const TTL: i64 = 10;
        let (leader, lease) = (self.script.leader()?, self.script.now_us() as i64);
        let member = self.rng.pick(&self.script.others(&[leader]));
        self.change_links(member, |link| link.bytes_per_s = Some(50_000));
        for _ in 0..VALUES {
            let value = self.script.long_value(VALUE_BYTES);
            self.script.send(leader, put("large", value, 0));
        }
        // The member does not even learn of the lease until it has caught up.
        self.script.call_with_retry(leader, &grant(lease, TTL))?;
        let mut was_stale = false;
        for _ in 0..TTL {
            self.script.wait_us(2 * SECOND_US);
            was_stale |= self.script.is_stale(member);
            let response = self.script.call_with_retry(member, &keep_alive(lease))?;
            if !matches!(response, Response::LeaseKeepAlive(renewed) if renewed.ttl > 0) {
                return Err(ScriptError(format!("a lease was lost through m{member}, which reaches the leader")));
            }
        }
        if !was_stale {
            return Err(ScriptError(format!("m{member} lagged without becoming stale")));
        }
        self.change_links(member, |link| link.bytes_per_s = None);
        self.await_placement()
    }

    /// Drops the large packets of the leader. The others must serve again, and the status must name a link.
    fn drop_large_packets(&mut self) -> Step {
        let leader = self.script.leader()?;
        self.change_links(leader, |link| link.bytes_max = Some(1_400));
        let value = self.script.long_value(4 << 10);
        self.script.send(leader, put("large", value, 0));
        let others: Vec<usize> = (0..self.voters).filter(|voter| *voter != leader).collect();
        self.await_service(&others, 10 * SECOND_US + 10 * self.delay_max_us)?;
        self.await_placement()?;
        let id = self.script.id(leader);
        let report = self.script.world.hosts[self.rng.pick(&others)].node().map(|node| node.report());
        if !report.is_some_and(|report| report.member(id).is_some_and(|member| member.is_stalled)) {
            return Err(ScriptError("the stalled link is not reported".to_owned()));
        }
        self.change_links(leader, |link| link.bytes_max = None);
        self.await_placement()
    }

    /// Cuts a link of the leader, in one direction or in both.
    fn cut_link(&mut self) -> Step {
        let leader = self.script.leader()?;
        let other = self.rng.pick(&self.script.others(&[leader]));
        let both = [(leader, other), (other, leader)];
        let links = self.rng.pick(&[&both[..], &both[..1], &both[1..]]);
        links.iter().for_each(|(from, to)| self.script.cut(*from, *to));
        self.await_placement()?;
        self.change_links(leader, |link| link.blocked = 0);
        self.await_placement()
    }

    fn move_voter(&mut self) -> Step {
        let voter = if self.rng.chance(700) { self.script.leader()? } else { self.rng.index(self.voters) };
        self.relocate(voter);
        self.await_placement()
    }

    /// Kills the leader. Its successor must not wait for an election timeout.
    fn crash_leader(&mut self) -> Step {
        let (leader, began_us) = (self.script.leader()?, self.script.now_us());
        self.script.kill(leader);
        self.script.leader_except(Some(leader))?;
        let took_us = self.script.now_us() - began_us;
        // Noticing the exit takes three trips and an election four. A voter with a shorter log may get the first turn.
        if took_us > SECOND_US / 5 + (1 + 5 * self.voters as u64) * self.delay_max_us {
            return Err(ScriptError(format!("the failover took {} ms", took_us / 1_000)));
        }
        (0..self.rng.within(0, 10)).for_each(|_| self.work());
        self.script.start(leader);
        self.await_placement()
    }

    /// Moves leadership manually. It must stay until the new leader loses a link.
    fn choose_leader(&mut self) -> Step {
        let chosen = self.rng.index(self.voters);
        self.script.transfer(chosen)?;
        self.script.until("the chosen voter leads", |script| script.world.hosts[chosen].leads())?;
        let leaders = self.script.leaders();
        (0..40).for_each(|_| self.work());
        self.require_leaders(leaders)?;
        let other = (chosen + 1) % self.voters;
        self.script.kill(other);
        (0..4).for_each(|_| self.work());
        self.script.start(other);
        self.await_placement()
    }

    /// Silences every read replica and a minority of the voters, as the loss of their sites would.
    fn lose_minority(&mut self) -> Step {
        let first = self.rng.index(self.voters);
        let voters = (0..self.rng.within(0, self.voters as u64 / 2) as usize).map(|at| (first + at) % self.voters);
        let lost: Vec<usize> = voters.chain(self.voters..self.machines).collect();
        lost.iter().for_each(|machine| self.change_links(*machine, |link| link.blocked = 1));
        let since_us = self.script.now_us();
        self.await_placement()?;
        let serves = |at: &&usize| self.served_us[**at].iter().any(|us| *us > since_us) || !self.script.is_stale(**at);
        if let Some(machine) = lost.iter().find(serves) {
            return Err(ScriptError(format!("m{machine} is cut off, but is ready or serves linearizable requests")));
        }
        lost.iter().for_each(|machine| self.change_links(*machine, |link| link.blocked = 0));
        self.await_placement()
    }

    /// Changes both directions of every link of `machine`.
    fn change_links(&mut self, machine: usize, change: impl Fn(&mut LinkFaults)) {
        for other in self.script.others(&[machine]) {
            change(self.script.world.core.network.link(machine, other));
            change(self.script.world.core.network.link(other, machine));
        }
    }

    /// Waits until each of `machines` has served a read and a write that were sent from now on.
    fn await_service(&mut self, machines: &[usize], us: u64) -> Step {
        let since_us = self.script.now_us();
        self.work_until("the members serve", us, |run| machines.iter().all(|at| run.has_served_since(*at, since_us)))
    }

    fn require_leaders(&self, leaders: u64) -> Step {
        (self.script.leaders() == leaders).then_some(()).ok_or_else(|| ScriptError("the leader changed".to_owned()))
    }
}

//! Damages disks, and then acts on what the members report, as an operator or a rollout would.

use cetera_check::history::Outcome;
use cetera_node::auto::{ForceRequest, Report, Silence, Status, Survey};
use cetera_node::limits;

use crate::runbook::{Runbook, Step};
use crate::scenario::{ScriptError, put};
use crate::world::operator::peer_urls;

/// The time in which a signal must reflect a disk that hangs or is full, even in an idle cluster.
const DETECTION_US: u64 = limits::DISK_PROBE_MS * 1_000 + 5_000_000;

impl Runbook {
    /// Fills or hangs any number of disks, including none. A put must succeed through every member that says "healthy",
    /// and no member may say "available" while half of the disks hang.
    pub(super) fn trust_status(&mut self) -> Step {
        let count = self.rng.within(0, self.size() as u64) as usize;
        let (victims, fills) = (self.some_members(count), self.rng.chance(600));
        self.note(if fills { "fill-disks" } else { "hang-disks" }, &victims);
        self.await_agreement()?;
        for &machine in &victims {
            if fills { self.host(machine).fill_disk(4_096) } else { self.script.stall_disk(machine) }
        }
        self.script.wait_us(DETECTION_US);
        for machine in self.cluster.machines.clone() {
            let (own, survey) = self.survey(machine)?;
            let status = Status::of(&own, &survey);
            if status.is_healthy {
                self.put_once(machine)
                    .map_err(|ScriptError(what)| ScriptError(format!("status is healthy, but {what}")))?;
            } else if victims.is_empty() {
                return Err(ScriptError(format!("status of m{machine} raises a false alarm: {status:?}")));
            }
        }
        if !fills && 2 * victims.len() >= self.size() {
            self.script.wait_us(limits::request_timeout_ms(self.script.world.core.options.election_ms) * 1_000);
            for machine in self.cluster.machines.clone() {
                if self.survey(machine).is_ok_and(|(own, survey)| Status::of(&own, &survey).has_quorum) {
                    return Err(ScriptError(format!("m{machine} says available, but no write can commit")));
                }
            }
        }
        for &machine in victims.iter().filter(|_| fills) {
            self.host(machine).free_disk();
        }
        self.settle(&self.bystanders(&[]))
    }

    /// Hangs a minority of the disks, or slows them all. If every member is ready, any one must be dispensable.
    pub(super) fn trust_readiness(&mut self) -> Step {
        let count = self.rng.within(0, (self.size() as u64 - 1) / 2) as usize;
        let (machines, hung) = (self.some_members(self.size()), self.some_members(count));
        self.await_agreement()?;
        hung.iter().for_each(|machine| self.script.stall_disk(*machine));
        machines.iter().filter(|_| hung.is_empty()).for_each(|machine| self.script.slow_disk(*machine, 200_000));
        self.script.wait_us(DETECTION_US);
        let is_ready = |&machine: &usize| {
            let world = &self.script.world;
            world.hosts[machine].conditions(&world.core).is_some_and(|it| !it.any(|row| row.readyz.is_some()))
        };
        if machines.iter().all(is_ready) {
            self.note("all-ready", &hung);
            let sound: Vec<usize> = machines.iter().copied().filter(|machine| !hung.contains(machine)).collect();
            self.script.kill(sound[0]);
            self.put_key(sound[1]).map_err(|ScriptError(what)| ScriptError(format!("all were ready, but {what}")))?;
            self.script.start(sound[0]);
        } else if hung.is_empty() {
            return Err(ScriptError("a member is unready, although all disks are equally slow".to_owned()));
        }
        self.settle(&self.bystanders(&[]))
    }

    /// Loses a majority while a survivor's disk hangs. The operator follows the advice, or asks every survivor to
    /// continue. Either way, exactly one does so, and it must have every write.
    pub(super) fn trust_advice(&mut self) -> Step {
        let machines = self.some_members(self.size());
        let (survivors, lost) = machines.split_at(machines.len() / 2);
        self.await_agreement()?;
        self.script.stall_disk(survivors[1]);
        // A leader hands over meanwhile.
        self.script.wait_us(DETECTION_US);
        self.put_key(survivors[0])?;
        self.wait_elections(1);
        self.stop(lost);
        self.wait_elections(5);
        let asks_all = self.rng.chance(500);
        let mut chosen = Vec::new();
        for &machine in survivors {
            let (own, survey) = self.survey_with(machine, asks_all)?;
            let details = Status::of(&own, &survey).details.concat();
            let is_advised = details.contains(&format!("continue from {},", own.name));
            if if asks_all { ForceRequest::of(&own, &survey) == ForceRequest::Apply } else { is_advised } {
                chosen.push(machine);
            }
        }
        let [chosen] = chosen[..] else { return Err(ScriptError(format!("the advice chooses {chosen:?}"))) };
        survivors.iter().for_each(|machine| self.script.lose_power(*machine));
        self.end_faults();
        let others: Vec<usize> = machines.iter().copied().filter(|machine| *machine != chosen).collect();
        let kept = self.bystanders(&others);
        others.iter().for_each(|machine| self.ensure_lists_any(*machine, &kept));
        self.wipe(&others);
        let side = super::Cluster { machines: vec![chosen], ..self.cluster.clone() };
        self.verify_recoverable(&side).map_err(|ScriptError(what)| ScriptError(format!("after the advice, {what}")))?;
        self.force(chosen);
        self.start(&others);
        self.admit(&others, &kept)
    }

    /// Writes a key that the model has, and accepts no failure.
    fn put_once(&mut self, machine: usize) -> Step {
        let request = put("key-0", "healthy".into(), 0);
        let outcome = match self.script.call(machine, request.clone())? {
            // The client logs in when it is asked to.
            Outcome::Refused(why) if why.contains("user name is empty") || why.contains("invalid auth token") => {
                self.script.call(machine, request)?
            }
            outcome => outcome,
        };
        match outcome {
            Outcome::Done(_) => self.put_named(machine, "key-0".to_owned()),
            outcome => Err(ScriptError(format!("a put at m{machine} ends with {outcome:?}"))),
        }
    }

    fn survey(&mut self, machine: usize) -> Step<(Report, Survey)> {
        self.survey_with(machine, false)
    }

    /// Returns a member's report and the others', over a network without faults.
    fn survey_with(&mut self, machine: usize, is_forcing: bool) -> Step<(Report, Survey)> {
        let running: Vec<u64> = self
            .cluster
            .machines
            .iter()
            .filter(|at| self.script.is_alive(**at))
            .map(|at| self.script.id(*at))
            .collect();
        let report = |at: usize| {
            let mut report = Report { is_forcing, ..self.script.world.hosts[at].report()? };
            report.members.iter_mut().for_each(|member| member.is_disconnected = !running.contains(&member.id));
            Some(report)
        };
        let mut survey = Survey::default();
        for &at in self.cluster.machines.iter().filter(|at| **at != machine) {
            survey.insert(peer_urls(at).remove(0), report(at).ok_or(Silence::Unreachable));
        }
        Ok((report(machine).ok_or_else(|| ScriptError(format!("m{machine} is not running")))?, survey))
    }
}

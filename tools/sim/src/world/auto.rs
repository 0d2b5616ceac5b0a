//! Drives [`cetera_node::auto`] as the server does. Each hop of a survey or a join request crosses the faulty network.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use cetera_archive::restore::{Archive, create_member, latest};
use cetera_node::auto::{BackupEnd, JoinReply, Outcome, Silence, Step, Survey, Verdict, check_list, review};
use cetera_node::conditions::Conditions;
use cetera_node::event::{Event, Ticket};
use cetera_node::recovery::Start;
use cetera_services::transport::INTERNAL_FRONTEND;
use cetera_state::EMPTY_ORIGIN;
use cetera_storage::vfs::MemoryVfs;

use super::World;
use super::operator::peer_urls;
use crate::allowances::Allowance;
use crate::auto::{Auto, AutoEvent, join_slot};
use crate::backup::reader_on;
use crate::checks::Mirror;
use crate::host::{DATA_DIR, Flags, Role, start_of};

const DIAL_US: u64 = 200_000;
const APPLICANT_PAUSE_US: (u64, u64) = (100_000, 500_000);
const REVIEW_PAUSE_US: u64 = 1_000_000;
const JOIN_PAUSE_US: u64 = 50_000;
const JOIN_REQUESTS: u32 = 20;
const TIMEOUT_US: u64 = 2_000_000;

impl World {
    pub(crate) fn auto(&mut self, host: usize) -> &mut Auto {
        self.hosts[host].auto.as_mut().expect("the machine runs with auto")
    }

    /// Handles an event of the process on `host`. Its requests stay in flight when it exits or gives up on them.
    pub(super) fn auto_event(&mut self, (host, round): (usize, u64), event: AutoEvent) -> Option<()> {
        let is_current = self.hosts[host].shell().is_some_and(|shell| shell.round == round);
        let owner = (host, round);
        match event {
            AutoEvent::Dial => self.dial(host, round)?,
            AutoEvent::Ask(url, at) => {
                let response = self.hosts[at].report().ok_or(Silence::Unreachable);
                self.core.send_auto(at, host, owner, AutoEvent::Answer(url, response));
            }
            AutoEvent::Request(url, leader) => {
                let at = self.resolve(&url)?;
                self.core.send_auto(leader, at, owner, AutoEvent::Fetch { leader, at });
            }
            AutoEvent::Fetch { leader, at } => {
                self.core.send_auto(at, leader, owner, AutoEvent::Admit(self.hosts[at].report()?, leader));
            }
            AutoEvent::Admit(report, leader) => {
                let ticket = Ticket { frontend: INTERNAL_FRONTEND, slot: join_slot(host, round) };
                self.hosts[leader].send(Event::Join(ticket, report.into()), &mut self.core);
            }
            _ if !is_current => {}
            AutoEvent::Survey => self.survey(host)?,
            AutoEvent::Answer(url, response) => {
                let shell = self.hosts[host].shell()?;
                shell.survey.insert(url, response);
                shell.unanswered -= 1;
                if shell.unanswered == 0 {
                    self.decide(host);
                }
            }
            AutoEvent::SurveyTimeout => self.decide(host)?,
            AutoEvent::Join => {
                let round = self.next_round(host, TIMEOUT_US, AutoEvent::Survey)?;
                let url = self.hosts[host].shell()?.joining.0.clone();
                let (leader, own) = (self.resolve(&url)?, self.auto(host).plan.own.peer_urls[0].clone());
                self.core.send_auto(host, leader, (host, round), AutoEvent::Request(own, leader));
            }
            AutoEvent::Reply(reply) => self.replied(host, reply)?,
        }
        Some(())
    }

    fn resolve(&self, url: &String) -> Option<usize> {
        let owner = || (0..self.hosts.len()).find(|machine| peer_urls(*machine).contains(url));
        self.redirects.get(url).copied().or_else(owner)
    }

    /// Abandons the current round, and begins one that ends with `event`.
    fn next_round(&mut self, host: usize, after_us: u64, event: AutoEvent) -> Option<u64> {
        self.core.unique += 1;
        self.hosts[host].shell()?.round = self.core.unique;
        self.core.auto_after(after_us, (host, self.core.unique), event);
        Some(self.core.unique)
    }

    fn pause(&mut self, host: usize) {
        let (low, high) = APPLICANT_PAUSE_US;
        let pause_us = if self.hosts[host].is_alive() { REVIEW_PAUSE_US } else { self.core.rng.within(low, high) };
        self.next_round(host, pause_us, AutoEvent::Survey);
    }

    fn dial(&mut self, host: usize, start: u64) -> Option<()> {
        let own = &mut self.hosts[host];
        let state = own.node().filter(|_| u64::from(own.starts()) == start)?.published();
        self.core.auto_after(DIAL_US, (host, start), AutoEvent::Dial);
        let (has_leader, now_ms) =
            (own.conditions(&self.core).is_some_and(Conditions::is_current), own.now_ms(&self.core));
        let shell = own.shell()?;
        shell.removal.observe(
            has_leader,
            state.is_voter(),
            state.removed || shell.is_rejected,
            self.core.options.election_ms,
            now_ms,
        );
        if own.is_serving() && state.view.revision() < self.revision_min && self.had_evidence(host) {
            self.core.checks.violated(format!("auto: member {host} serves a store that lacks acknowledged writes"));
        }
        let urls = self.auto(host).plan.own.peer_urls.clone();
        for member in state.members.iter().filter(|member| !self.core.ids.contains(&member.id)) {
            let Some(at) = self.resolve(&member.peer_urls[0]) else { continue };
            let now_ms = self.hosts[at].now_ms(&self.core);
            if let Some(applicant) = self.hosts[at].shell().and_then(|shell| shell.applicant.as_mut())
                && self.core.network.link(host, at).blocked == 0
            {
                applicant.called_by(&urls, now_ms);
            }
        }
        Some(())
    }

    /// Returns whether a member could have learned that its data is outdated. Like etcd, a majority that reaches
    /// neither the forced member nor its backup timeline serves the old data.
    fn had_evidence(&self, host: usize) -> bool {
        let witness = self.hosts[host].auto.as_ref().and_then(|auto| auto.sole_witness);
        witness.is_none_or(|(at, start)| self.hosts[at].is_alive() && self.hosts[at].starts() == start)
            || !self.core.checks.allowances.grant(Allowance::UnwitnessedForce)
    }

    fn survey(&mut self, host: usize) -> Option<()> {
        let own = self.hosts[host].report()?;
        let Auto { plan, shell, .. } = self.auto(host);
        let shell = shell.as_mut()?;
        let previous = std::mem::take(&mut shell.survey);
        let urls: BTreeSet<String> = if let Some(applicant) = &shell.applicant {
            applicant.urls()
        } else {
            let is_in_doubt = own.leader == 0 || shell.is_rejected || own.removed.contains(&own.member_id);
            let leaders = previous.reports().filter_map(|(_, report)| report.member(report.leader));
            let later = previous.reports().filter(|_| own.needs_replacement).flat_map(|(_, report)| &report.members);
            let members = own.members.iter().chain(leaders).chain(later).map(|member| &member.peer_urls);
            let known = members.chain(plan.members.iter().map(|member| &member.peer_urls));
            known.filter(|urls| is_in_doubt || !own.lists(urls)).flatten().cloned().collect()
        };
        shell.unanswered = urls.len();
        let round = self.next_round(host, if urls.is_empty() { 0 } else { TIMEOUT_US }, AutoEvent::SurveyTimeout)?;
        for url in urls {
            let at = self.resolve(&url)?;
            self.core.send_auto(host, at, (host, round), AutoEvent::Ask(url, at));
        }
        Some(())
    }

    fn decide(&mut self, host: usize) -> Option<()> {
        self.pause(host);
        let now_ms = self.hosts[host].now_ms(&self.core);
        let shell = self.hosts[host].shell()?;
        let Some(applicant) = &mut shell.applicant else {
            let survey = shell.survey.clone();
            return self.review(host, &survey);
        };
        let step = applicant.decide(&shell.survey, now_ms);
        self.core.trace.say(self.core.now_us, "AUTO", || format!("m{host} {step:?}: {}", applicant.report().problem));
        match step {
            Step::Wait => {
                if let Some(backup) = self.core.backup.as_ref().filter(|_| applicant.needs_backup()) {
                    let end = |archive: Option<Archive>| archive.map_or(Ok(BackupEnd::default()), |it| latest(&it));
                    applicant.inspected(Archive::find(&backup.store.fork()).and_then(end).ok());
                }
            }
            Step::Join(url) => {
                shell.joining = (url, JOIN_REQUESTS);
                self.next_round(host, 0, AutoEvent::Join);
            }
            Step::Prepare => {
                let result = self.prepare(host);
                self.hosts[host].shell()?.applicant.as_mut()?.prepared(result, now_ms);
            }
            Step::Bootstrap => {
                let staged = shell.staged.take();
                self.note("AUTO", if staged.is_some() { "member-restored" } else { "member-bootstrapped" }, host);
                let plan = self.auto(host).plan.clone();
                let flags = Flags { initial_members: plan.members, cluster_id: plan.cluster_id };
                self.create(host, plan.own.id, flags, staged);
            }
        }
        Some(())
    }

    fn prepare(&mut self, host: usize) -> Result<u64, String> {
        let Some(store) = self.core.backup.as_ref().map(|backup| backup.store.clone()) else { return Ok(EMPTY_ORIGIN) };
        let Some(archive) = Archive::find(&store).map_err(|error| error.to_string())? else { return Ok(EMPTY_ORIGIN) };
        if !self.auto(host).restores {
            return Err("The backup has data.".to_owned());
        }
        let (plan, disk) = (self.auto(host).plan.clone(), MemoryVfs::new());
        let start = start_of(&self.core.options, Role::Joiner, plan.own.id, self.core.rng.bits(), 0);
        let start = Start { initial_members: plan.members, cluster_id: plan.cluster_id, ..start };
        let created = create_member(&reader_on(&store, Arc::new(disk.clone())), &archive, Path::new(DATA_DIR), &start);
        self.hosts[host].shell().expect("the applicant is running").staged = created.is_ok().then_some(disk);
        let (end, created) = created.and_then(|it| Ok((latest(&archive)?, it))).map_err(|error| error.to_string())?;
        check_list(&created.members, &start.initial_members)?;
        let applicant = self.hosts[host].shell().and_then(|shell| shell.applicant.as_mut());
        applicant.expect("the applicant is running").staged(end, created.members);
        Ok(created.origin)
    }

    fn replied(&mut self, host: usize, reply: JoinReply) -> Option<()> {
        let outcome = reply.outcome();
        let name = match outcome {
            Outcome::Refused => "join-refused",
            Outcome::InProgress => "join-in-progress",
            Outcome::Duplicate => "join-duplicate",
            Outcome::Expired => "join-expired",
            Outcome::Accepted => "join-accepted",
        };
        self.note("AUTO", name, (host, &reply.reason));
        let shell = self.hosts[host].shell()?;
        shell.joining.1 -= 1;
        if let Some(joined) = shell.applicant.as_mut()?.replied(reply) {
            let flags = Flags { initial_members: Vec::new(), cluster_id: joined.cluster_id };
            self.create(host, joined.member_id, flags, None);
        } else if outcome == Outcome::InProgress && shell.joining.1 > 0 {
            self.next_round(host, JOIN_PAUSE_US, AutoEvent::Join);
        } else {
            self.pause(host);
        }
        Some(())
    }

    /// Turns an applicant into a member. While any other machine has a member, except a read replica, the checks allow
    /// no second history.
    fn create(&mut self, host: usize, id: u64, flags: Flags, staged: Option<MemoryVfs>) {
        let auto = self.auto(host);
        auto.creates = staged.is_none();
        let crash = auto.crash_next_creation.take();
        let is_replica = |at: usize| self.hosts[at].auto.as_ref().is_some_and(|auto| auto.plan.is_replica);
        let other = (0..self.hosts.len()).find(|at| self.core.ids[*at] != 0 && !is_replica(*at));
        let (core, own) = (&mut self.core, &mut self.hosts[host]);
        let history = match other {
            Some(other) => core.checks.history_of(other),
            None => core.checks.begin_history(flags.initial_members.len() as u64),
        };
        if core.ids.contains(&id) || core.checks.has_taken_part(history, id) {
            core.checks.violated(format!("auto: the empty member {host} takes the ID {id:x}, which was already used"));
        }
        own.kill(core);
        core.ids[host] = id;
        let is_restored = staged.is_some() && core.checks.history_of(host) != history;
        let term = if is_restored { core.checks.last_term(host) } else { 0 };
        core.checks.enter(host, id, history, Mirror::default());
        core.checks.continue_after_term(host, term);
        (own.flags, own.crash_next_start) = (Some(flags), crash);
        own.disk = staged.unwrap_or_else(|| own.disk.clone());
        own.start(core);
        if !own.is_alive() {
            self.note("AUTO", "power-loss-at-creation", host);
        }
    }

    fn review(&mut self, host: usize, survey: &Survey) -> Option<()> {
        let own = self.hosts[host].report()?;
        match review(&own, &self.auto(host).plan.own.peer_urls, survey) {
            Verdict::Stay => {}
            Verdict::Foreign(why) => self.core.checks.violated(format!("auto: member {host} is foreign: {why}")),
            Verdict::SetAside => {
                let mut removal = self.hosts[host].shell()?.removal;
                removal.observe(false, false, true, self.core.options.election_ms, self.hosts[host].now_ms(&self.core));
                let retires = removal.is_deliberate() && !own.needs_replacement;
                self.note("AUTO", if retires { "member-retired" } else { "member-set-aside" }, host);
                self.auto(host).plan.was_removed = true;
                let (core, own) = (&mut self.core, &mut self.hosts[host]);
                own.kill(core);
                own.disk = MemoryVfs::new();
                own.start(core);
                if retires {
                    own.shell()?.round = 0;
                }
            }
        }
        Some(())
    }
}

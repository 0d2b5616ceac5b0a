//! Runs scripted scenarios, in which the only faults are those that the script injects.
//!
//! [`run_scenario`] starts the members, runs the script and then applies the usual final checks: the members settle,
//! agree and survive a restart, and the history passes the checkers. Links, disks and threads still have random delays,
//! so a scenario must hold for any timing.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use cetera_bugs::Bug;
use cetera_check::generate::{rights::ROOT, shared_text};
use cetera_check::history::{Outcome, Request, Response, WatchMessage};
use cetera_proto::etcdserverpb as pb;
use cetera_services::hub::HubOptions;

use crate::allowances::Allowances;
use crate::client::{CallId, Client, ClientEvent, Conn, WatchKey};
pub use crate::client::{grant, keep_alive, put};
use crate::core::SimEvent;
use crate::host::{Host, Role, STALLED_US, Slowdown};
use crate::network::LinkFaults;
use crate::plan::{Options, Plan};
use crate::run::{self, catch_panic};
use crate::task::{Task, TaskOutcome};
use crate::world::World;
use crate::world::operator::member_id;

/// If this environment variable is set, a scenario prints its trace.
pub const TRACE: &str = "CETERA_SIM_TRACE";
/// The timeout of every wait in a script.
const TIMEOUT_US: u64 = 30_000_000;
/// The timeout of each call.
const CALL_TIMEOUT_US: u64 = 10_000_000;
/// The most attempts at a membership change.
const CHANGE_TRIES: usize = 100;
/// The default polling interval.
const POLL_US: u64 = 200;

/// The client that a script controls. It only records its events.
struct ScriptClient(Rc<RefCell<Vec<ClientEvent>>>);

impl Client for ScriptClient {
    fn on(&mut self, event: ClientEvent, _io: &mut dyn crate::client::Io) {
        self.0.borrow_mut().push(event);
    }

    fn is_idle(&self) -> bool {
        true
    }

    fn name(&self) -> &str {
        "script"
    }
}

/// Controls the cluster in a scenario.
pub struct Script {
    pub(crate) world: World,
    pub(crate) poll_us: u64,
    client: usize,
    events: Rc<RefCell<Vec<ClientEvent>>>,
    outcomes: BTreeMap<CallId, Outcome>,
    responses: BTreeMap<WatchKey, Vec<WatchMessage>>,
    /// The connection to each member.
    conns: BTreeMap<usize, Conn>,
    broken: Vec<Conn>,
    calls: CallId,
    watches: WatchKey,
}

/// Runs a scenario, and returns the violations that the script and the checkers found.
pub fn run_scenario(
    members: usize,
    bug: Option<Bug>,
    tune: impl FnOnce(&mut Options),
    scenario: impl FnOnce(&mut Script) -> Result<(), ScriptError>,
) -> Vec<String> {
    let trace = std::env::var_os(TRACE).is_some();
    let plan = Plan { bug, trace, ..Plan::new(1, members) };
    run::inject_bug(&plan);
    let mut options = Options::healthy(members);
    tune(&mut options);
    let ended = catch_panic(|| {
        let mut script = Script::new(World::with(&plan, options));
        let result = script.wait_until_serving().and_then(|()| scenario(&mut script));
        if let Err(ScriptError(what)) = result {
            script.check(false, &what);
        }
        let violations = script.finish();
        script.print_trace();
        violations
    });
    run::inject_bug(&Plan::new(1, members));
    match ended {
        Ok(violations) => violations,
        Err(what) => vec![format!("panic: {what}")],
    }
}

/// Asserts that the scenario passes, and with the `plants` feature, that it detects each of the bugs.
pub fn assert_scenario(
    members: usize,
    bugs: &[Bug],
    tune: impl Fn(&mut Options),
    scenario: impl Fn(&mut Script) -> Result<(), ScriptError>,
) {
    let violations = run_scenario(members, None, &tune, &scenario);
    assert!(violations.is_empty(), "{violations:#?}");
    if cfg!(feature = "plants") {
        for bug in bugs {
            let violations = run_scenario(members, Some(*bug), &tune, &scenario);
            assert!(!violations.is_empty(), "the scenario does not detect {}", bug.name());
        }
    }
}

/// The reason that a script cannot continue, usually a timeout.
#[derive(Debug)]
pub struct ScriptError(pub String);

impl Script {
    pub(crate) fn new(mut world: World) -> Self {
        let events = Rc::default();
        let client = world.join(Box::new(ScriptClient(Rc::clone(&events))));
        Self {
            world,
            poll_us: POLL_US,
            client,
            events,
            outcomes: BTreeMap::new(),
            responses: BTreeMap::new(),
            conns: BTreeMap::new(),
            broken: Vec::new(),
            calls: 0,
            watches: 0,
        }
    }

    pub(crate) fn allowances(&self) -> &Allowances {
        &self.world.core.checks.allowances
    }

    /// Records the violation `what` unless `holds` is true.
    pub fn check(&mut self, holds: bool, what: &str) {
        if !holds {
            self.world.core.checks.violated(what.to_owned());
        }
    }

    pub fn wait_us(&mut self, us: u64) {
        self.world.core.after(us, SimEvent::Poll);
        while !self.world.step() {}
        self.collect_events();
    }

    /// Runs the cluster until `done` returns true, or times out.
    pub fn until(&mut self, what: &str, mut done: impl FnMut(&mut Self) -> bool) -> Result<(), ScriptError> {
        let end_us = self.world.core.now_us + TIMEOUT_US;
        loop {
            self.collect_events();
            if done(self) {
                return Ok(());
            }
            if self.world.core.now_us >= end_us {
                return Err(ScriptError(format!("timed out waiting until {what}")));
            }
            self.wait_us(self.poll_us);
        }
    }

    fn collect_events(&mut self) {
        for event in self.events.take() {
            match event {
                ClientEvent::Response(id, outcome) => {
                    self.outcomes.insert(id, outcome);
                }
                ClientEvent::Watch(key, response) => self.responses.entry(key).or_default().push(response),
                ClientEvent::Broken(conn) => {
                    self.broken.push(conn);
                    self.conns.retain(|_, open| *open != conn);
                }
                ClientEvent::Start | ClientEvent::Timer(_) | ClientEvent::WindDown => {}
            }
        }
    }

    /// Waits until all running members serve clients.
    pub fn wait_until_serving(&mut self) -> Result<(), ScriptError> {
        self.until("all members serve", |script| {
            let waited_for =
                |host: &&Host| host.role != Role::Unused && host.start_blockers == 0 && host.stop_reason.is_none();
            script.world.hosts.iter().filter(waited_for).all(Host::is_serving)
        })
    }

    /// Waits for a leader, and returns the one with the highest term that is not paused.
    pub fn leader(&mut self) -> Result<usize, ScriptError> {
        self.leader_except(None)
    }

    /// Like [`Script::leader`], but waits until the leader is not `except`.
    pub fn leader_except(&mut self, except: Option<usize>) -> Result<usize, ScriptError> {
        let mut leader = None;
        self.until("a leader is elected", |script| {
            let running = script.world.hosts.iter().filter(|host| !host.is_paused());
            let leading = running.filter_map(|host| Some((host.index, host.node()?.published())));
            let newest = leading.filter(|(_, seen)| seen.leader == seen.member_id).max_by_key(|(_, seen)| seen.term);
            leader = newest.map(|(index, _)| index).filter(|index| Some(*index) != except);
            leader.is_some()
        })?;
        leader.ok_or_else(|| ScriptError("there is no leader".to_owned()))
    }

    pub fn others(&self, than: &[usize]) -> Vec<usize> {
        (0..self.world.hosts.len()).filter(|index| !than.contains(index)).collect()
    }

    /// Returns the connection to a member, and reconnects if it broke.
    pub fn conn(&mut self, member: usize) -> Conn {
        self.collect_events();
        if let Some(conn) = self.conns.get(&member) {
            return *conn;
        }
        let conn = self.world.act(self.client, |io| io.connect(member as u32));
        self.conns.insert(member, conn);
        conn
    }

    /// Sends a request without waiting for its outcome.
    pub fn send(&mut self, member: usize, request: Request) -> CallId {
        let conn = self.conn(member);
        self.calls += 1;
        let id = self.calls;
        self.world.act(self.client, |io| io.call(conn, id, request, CALL_TIMEOUT_US));
        id
    }

    /// Returns the outcome of a call, if it has completed.
    pub fn outcome(&mut self, id: CallId) -> Option<Outcome> {
        self.collect_events();
        self.outcomes.get(&id).cloned()
    }

    /// Waits for the outcome of a call.
    pub fn wait_for(&mut self, id: CallId) -> Result<Outcome, ScriptError> {
        self.until("a call completes", |script| script.outcomes.contains_key(&id))?;
        self.outcomes.get(&id).cloned().ok_or_else(|| ScriptError("the call has no outcome".to_owned()))
    }

    /// Sends a request and waits for its outcome.
    pub fn call(&mut self, member: usize, request: Request) -> Result<Outcome, ScriptError> {
        let id = self.send(member, request);
        self.wait_for(id)
    }

    /// Retries a request until it succeeds. Use it only for reads and for writes that may be applied twice.
    pub fn call_with_retry(&mut self, member: usize, request: &Request) -> Result<Response, ScriptError> {
        let end_us = self.world.core.now_us + TIMEOUT_US;
        loop {
            match self.call(member, request.clone())? {
                Outcome::Done(response) => return Ok(response),
                other if self.world.core.now_us >= end_us => {
                    return Err(ScriptError(format!("member {member} keeps failing {request:?}: {other:?}")));
                }
                _ => self.wait_us(20_000),
            }
        }
    }

    /// Enables auth if the run has drawn it, and logs in to every member. The cluster must be healthy.
    pub(crate) fn enable_drawn_auth(&mut self) -> Result<(), ScriptError> {
        if self.world.core.options.token_ttl_ms.is_none() {
            return Ok(());
        }
        for request in enable_auth() {
            self.until("auth is enabled", |script| match script.call(0, request.clone()) {
                Ok(Outcome::Done(_)) => true,
                // A leader change can hide the outcome of an earlier attempt.
                Ok(Outcome::Refused(why)) => why.contains("already exists"),
                _ => false,
            })?;
        }
        self.others(&[]).into_iter().try_for_each(|member| self.call_with_retry(member, &get("key-0")).map(drop))
    }

    /// Returns a unique value.
    pub fn value(&mut self) -> bytes::Bytes {
        self.world.core.unique += 1;
        format!("v{}", self.world.core.unique).into()
    }

    /// Returns a unique value with `bytes` of padding.
    pub fn long_value(&mut self, bytes: usize) -> bytes::Bytes {
        let is_text = self.world.core.compression.is_some();
        let padding = if is_text { shared_text(250 + bytes).collect() } else { vec![b'.'; bytes] };
        [self.value(), padding.into()].concat().into()
    }

    /// Puts a unique value, with retries, and returns the revision.
    pub fn put(&mut self, member: usize, key: &str) -> Result<i64, ScriptError> {
        let value = self.value();
        match self.call_with_retry(member, &put(key, value, 0))? {
            Response::Put(response) => Ok(response.header.map_or(0, |header| header.revision)),
            other => Err(ScriptError(format!("unexpected response to a put: {other:?}"))),
        }
    }

    pub fn watch(&mut self, member: usize, request: pb::WatchCreateRequest, resumes: Option<WatchKey>) -> WatchKey {
        let conn = self.conn(member);
        self.watches += 1;
        let key = self.watches;
        self.world.act(self.client, |io| io.watch(conn, key, request, resumes));
        key
    }

    /// Requests progress for the watchers on a member.
    pub fn progress(&mut self, member: usize) {
        let conn = self.conn(member);
        self.world.act(self.client, |io| io.progress(conn));
    }

    /// Returns the responses that a watcher has received.
    pub fn watch_responses(&mut self, key: WatchKey) -> Vec<WatchMessage> {
        self.collect_events();
        self.responses.get(&key).cloned().unwrap_or_default()
    }

    /// Returns the revisions of the events that a watcher has received, in order.
    pub fn revisions(&mut self, key: WatchKey) -> Vec<i64> {
        let responses = self.watch_responses(key);
        let changes = responses.iter().flat_map(|response| match &response.payload {
            cetera_check::history::WatchPayload::Events { events, .. } => events.as_slice(),
            _ => &[],
        });
        changes.filter_map(|event| event.kv.as_ref()).map(|kv| kv.mod_revision).collect()
    }

    /// Stalls the client's connections in both directions.
    pub fn stall_client(&mut self, us: u64) {
        let until_us = self.world.core.now_us + us;
        self.world.core.network.stall_client(self.client, until_us);
    }

    /// Closes the connection to a member, with all its watchers.
    pub fn disconnect(&mut self, member: usize) {
        if let Some(conn) = self.conns.remove(&member) {
            self.world.act(self.client, |io| io.close(conn));
        }
    }

    /// Kills a process, which stays down until [`Script::start`].
    pub fn kill(&mut self, member: usize) {
        let World { core, hosts, .. } = &mut self.world;
        hosts[member].start_blockers += 1;
        hosts[member].kill(core);
        self.conns.remove(&member);
    }

    /// Cuts a machine's power. It stays down until [`Script::start`].
    pub fn lose_power(&mut self, member: usize) {
        let World { core, hosts, .. } = &mut self.world;
        hosts[member].start_blockers += 1;
        hosts[member].lose_power(core, false);
        self.conns.remove(&member);
    }

    /// Cuts a machine's power after more disk `operations`. It restarts automatically.
    pub fn lose_power_after(&mut self, member: usize, operations: u64) {
        let disk = &self.world.hosts[member].disk;
        disk.crash_after(disk.ops() + operations);
    }

    pub fn is_alive(&self, member: usize) -> bool {
        self.world.hosts[member].is_alive()
    }

    /// Returns how often a member has started.
    pub fn starts(&self, member: usize) -> u32 {
        self.world.hosts[member].starts()
    }

    pub fn start(&mut self, member: usize) {
        let World { core, hosts, .. } = &mut self.world;
        hosts[member].start_blockers = 0;
        hosts[member].start(core);
    }

    pub fn pause(&mut self, member: usize) {
        self.world.hosts[member].pause();
    }

    pub fn resume(&mut self, member: usize) {
        let World { core, hosts, .. } = &mut self.world;
        hosts[member].resume(core);
    }

    /// Blocks the link from one member to another.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.world.core.network.link(from, to).blocked = 1;
    }

    /// Clears all faults on the link from one member to another.
    pub fn reconnect(&mut self, from: usize, to: usize) {
        *self.world.core.network.link(from, to) = LinkFaults::default();
    }

    /// Adds latency to the link from one member to another.
    pub fn delay(&mut self, from: usize, to: usize, us: u64) {
        self.world.core.network.link(from, to).delay_us = us;
    }

    /// Blocks all links of a member, or restores them if `cut` is false.
    pub fn isolate(&mut self, member: usize, cut: bool) {
        for other in self.others(&[member]) {
            for (from, to) in [(member, other), (other, member)] {
                *self.world.core.network.link(from, to) =
                    LinkFaults { blocked: u32::from(cut), ..LinkFaults::default() };
            }
        }
    }

    /// Adds latency to a member's syncs, reads and jobs until [`Script::heal_disk`].
    pub fn slow_disk(&mut self, member: usize, us: u64) {
        let slowdown = Slowdown { latency_us: (us, us), until_us: u64::MAX };
        self.world.hosts[member].slow_down(slowdown, self.world.core.now_us);
    }

    /// Makes a member's syncs, reads and jobs hang until [`Script::heal_disk`].
    pub fn stall_disk(&mut self, member: usize) {
        self.slow_disk(member, STALLED_US);
    }

    pub fn heal_disk(&mut self, member: usize) {
        let World { core, hosts, .. } = &mut self.world;
        hosts[member].heal_disk(core);
    }

    pub fn now_us(&self) -> u64 {
        self.world.core.now_us
    }

    /// Whether a running member reports that it is stale.
    pub fn is_stale(&self, member: usize) -> bool {
        self.world.hosts[member].conditions(&self.world.core).is_some_and(|it| it.any(|row| row.is_stale))
    }

    /// Returns the number of terms that had a leader.
    pub fn leaders(&self) -> u64 {
        self.world.core.checks.leaders()
    }

    /// Returns the number of leadership transfers that leaders have started by themselves.
    pub fn handovers(&self) -> u64 {
        self.world.core.handovers
    }

    /// Returns the number of snapshots that members have installed.
    pub fn snapshots(&self) -> u64 {
        self.world.core.snapshots
    }

    /// Returns the bytes of snapshots that members have received.
    pub fn snapshot_bytes(&self) -> u64 {
        self.world.core.snapshot_bytes
    }

    /// Returns a member's applied index, or 0 if it is down.
    pub fn applied(&self, member: usize) -> u64 {
        self.world.hosts[member].applied().unwrap_or_default()
    }

    /// Returns a member's revision, or 0 if it is down.
    pub fn revision(&self, member: usize) -> i64 {
        self.world.hosts[member].node().map_or(0, |node| node.published().view.revision())
    }

    /// Adds and starts a member on an unused machine, and returns its ID.
    pub fn add(&mut self, machine: usize, learner: bool) -> Result<u64, ScriptError> {
        self.world.core.unique += 1;
        self.add_as(machine, member_id(machine, self.world.core.unique), learner)
    }

    pub(crate) fn add_as(&mut self, machine: usize, id: u64, learner: bool) -> Result<u64, ScriptError> {
        self.world.operator.reserved.insert(id, machine);
        self.change(Task::Add { machine, id, learner })?;
        self.until("the new member is listed", |script| {
            script.world.reconcile_machines();
            script.world.core.ids.contains(&id)
        })?;
        Ok(id)
    }

    pub fn promote(&mut self, machine: usize) -> Result<(), ScriptError> {
        self.change(Task::Promote(self.id(machine)))
    }

    /// Makes one attempt to promote a learner, and returns the error if it is rejected.
    pub fn try_to_promote(&mut self, machine: usize) -> Result<Option<String>, ScriptError> {
        let leader = self.leader()?;
        match self.submit_task_once(leader, Task::Promote(self.id(machine)))? {
            TaskOutcome::Rejected(why) => Ok(Some(why)),
            _ => Ok(None),
        }
    }

    /// Removes a member, but leaves its process running.
    pub fn remove(&mut self, machine: usize) -> Result<(), ScriptError> {
        self.change(Task::Remove(self.id(machine)))?;
        // Record the index of the removal now, so that the operator does not wait for later entries.
        self.world.reconcile_machines();
        Ok(())
    }

    /// Transfers leadership to a member.
    pub fn transfer(&mut self, machine: usize) -> Result<(), ScriptError> {
        self.change(Task::Transfer(self.id(machine)))
    }

    /// Stops a member, wipes its disk and starts it again.
    pub fn wipe_disk(&mut self, member: usize) {
        self.lose_power(member);
        let World { core, hosts, .. } = &mut self.world;
        hosts[member].wipe_disk(core);
        self.start(member);
    }

    pub fn id(&self, machine: usize) -> u64 {
        self.world.core.ids[machine]
    }

    pub(crate) fn submit_task_once(&mut self, at: usize, task: Task) -> Result<TaskOutcome, ScriptError> {
        let slot = self.world.submit_task(at, task);
        let mut done = None;
        self.until("the operator's task completes", |script| {
            for (replied, outcome) in std::mem::take(&mut script.world.core.task_replies) {
                if replied == slot {
                    done = Some(outcome);
                }
            }
            done.is_some() || !script.is_alive(at)
        })?;
        Ok(done.unwrap_or(TaskOutcome::Unknown))
    }

    /// Submits a task to the leader until it succeeds.
    fn change(&mut self, task: Task) -> Result<(), ScriptError> {
        for _ in 0..CHANGE_TRIES {
            let leader = self.leader()?;
            match self.submit_task_once(leader, task)? {
                TaskOutcome::Succeeded => return Ok(()),
                // An earlier attempt succeeded.
                TaskOutcome::Rejected(why) if why.contains("MemberExist") || why.contains("MemberNotFound") => {
                    return Ok(());
                }
                _ => self.wait_us(100_000),
            }
        }
        Err(ScriptError(format!("{task:?} keeps failing")))
    }

    /// Ends all faults and runs the final checks.
    pub(crate) fn finish(&mut self) -> Vec<String> {
        let members = self.world.hosts.len();
        for from in 0..members {
            for to in (0..members).filter(|to| *to != from) {
                *self.world.core.network.link(from, to) = LinkFaults::default();
            }
        }
        for member in 0..members {
            if self.world.hosts[member].is_paused() {
                self.resume(member);
            }
            self.world.hosts[member].start_blockers = 0;
            self.heal_disk(member);
        }
        self.world.core.faults_on = false;
        run::until(&mut self.world, TIMEOUT_US, |world| {
            world.reconcile_machines();
            world.no_zombies()
        });
        self.world.heal();
        self.world.nemesis.ends_us = self.world.core.now_us;
        run::settle_and_check(&mut self.world)
    }

    #[allow(clippy::print_stdout)]
    fn print_trace(self) {
        for line in self.world.core.trace.into_text() {
            println!("{line}");
        }
    }
}

/// Returns the requests that add the root user and enable auth.
pub(crate) fn enable_auth() -> [Request; 3] {
    let user = pb::AuthUserAddRequest { name: ROOT.into(), password: ROOT.into(), ..Default::default() };
    let grant = pb::AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() };
    let requests = [
        pb::InternalRaftRequest { auth_user_add: Some(user.into()), ..Default::default() },
        pb::InternalRaftRequest { auth_user_grant_role: Some(grant.into()), ..Default::default() },
        pb::InternalRaftRequest { auth_enable: Some(pb::AuthEnableRequest {}), ..Default::default() },
    ];
    requests.map(|request| Request::Auth(request.into()))
}

impl Options {
    /// A healthy cluster with short delays, fast disks, small files and small watch buffers.
    pub fn healthy(members: usize) -> Self {
        Self {
            members,
            machines: members,
            tick_ms: 100,
            election_ms: 1_000,
            pre_vote: true,
            wal_segment_bytes: 64 << 10,
            wal_max_bytes: 1 << 30,
            keep: (5_000, 16 << 20),
            backlog_bytes: cetera_node::limits::backlog_bytes(usize::MAX),
            log_segment_bytes: 8 << 10,
            checkpoint_log_bytes: 16 << 10,
            laggard_log_bytes: None,
            retention_minimums: cetera_node::Minimums::default(),
            frontends: 1,
            hub: HubOptions {
                ring_bytes: 1 << 10,
                ring_batches: 2,
                slice_bytes: 256,
                response_bytes: 512,
                stream_turn_bytes: 512,
                fragment_bytes: 600,
                notify_ms: 2_000,
                seed: 1,
                ..HubOptions::default()
            },
            stream_budget_bytes: 512,
            response_sizes: cetera_services::ResponseSizes::default(),
            sync_us: (100, 300),
            job_us: (1_000, 5_000),
            delay_us: (100, 300),
            client_delay_us: (50, 100),
            transfer_breaks_per_mille: 0,
            start_us: (1_000, 2_000),
            quota_bytes: None,
            max_learners: 1,
            mixed_flags: false,
            mixed_priorities: false,
            migrates: false,
            similar_ids: false,
            token_ttl_ms: None,
        }
    }
}

/// Returns a linearizable read of one key.
pub fn get(key: &str) -> Request {
    Request::Range(pb::RangeRequest { key: key.to_owned().into(), ..Default::default() })
}

pub fn compact(revision: i64) -> Request {
    Request::Compact(pb::CompactionRequest { revision, physical: false })
}

/// Returns a watch on all keys.
pub fn everything_from(start_revision: i64) -> pb::WatchCreateRequest {
    let all = bytes::Bytes::from_static(b"\0");
    pb::WatchCreateRequest { key: all.clone(), range_end: all, start_revision, ..Default::default() }
}

//! Transfers leadership and replaces members through the client API, as an operator would.

use std::time::Duration;

use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_rng::Rng;
use prost::Message;
use tokio::time::{sleep, timeout};

use super::{Harness, millis};
use crate::conn::Reply;
use crate::member::{AUTO, Member, REPLICA};

const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two steps of a replacement.
const STEP_PAUSE: Duration = Duration::from_millis(150);
/// After this long, a replacement is suspended until other faults end. etcd rejects a new member unless all peers have
/// been connected for five seconds.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for a replacement once the faults are over.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a removed member to exit on its own, after which it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// A member that is being replaced.
#[derive(Copy, Clone, Debug)]
pub(super) struct Replacement {
    member: usize,
    /// The ID of the old member.
    old: u64,
    /// Whether the new member has its directory.
    started: bool,
    /// Whether it joins as a learner.
    learner: bool,
    /// Whether it is killed once while joining.
    kill: bool,
}

impl Harness {
    /// Asks the leader to transfer leadership to a random member.
    pub(super) async fn move_leader(&self, rng: &mut Rng) -> Result<bool, String> {
        Ok(self.move_leader_to(rng.within(0, self.members.len() as u64) as usize).await)
    }

    /// Asks the leader to transfer leadership to a member, and returns whether it did.
    pub async fn move_leader_to(&self, to: usize) -> bool {
        let Some(leader) = self.monitor.leader() else { return false };
        let Some(target_id) = self.monitor.id(to).filter(|_| to != leader) else { return false };
        let request = pb::MoveLeaderRequest { target_id };
        let reply: Reply<pb::MoveLeaderResponse> =
            call_member(&self.members[leader], MethodId::MoveLeader, &request).await;
        matches!(reply, Reply::Done(_))
    }

    /// Removes a member, and then adds and starts a replacement with an empty directory.
    pub(super) async fn replace(&self, member: usize, rng: &mut Rng) -> Result<bool, String> {
        if self.replacement.borrow().is_none() {
            let Some(old) = self.monitor.id(member) else { return Ok(false) };
            let (learner, kill) = (rng.chance(50), rng.chance(30));
            let replacement = Replacement { member, old, started: false, learner, kill };
            let Some(_lock) = self.members[member].try_lock() else { return Ok(false) };
            self.members[member].is_removed.set(true);
            self.members[member].in_transition.set(true);
            *self.replacement.borrow_mut() = Some(replacement);
            // Some members are down when they are removed, and the others must detect their removal.
            if rng.chance(60) {
                self.kill_member(&self.members[member]);
            }
        }
        // The next fault of this kind, or the end of the round, resumes an unfinished replacement.
        Ok(matches!(timeout(REPLACE_TIMEOUT, self.resume_replacement(rng)).await, Ok(Ok(()))))
    }

    /// Removes the running member with the ID `old`, adds an empty learner in its place and promotes the learner.
    ///
    /// # Errors
    /// If the replacement does not complete.
    pub async fn replace_with_learner(&self, member: usize, old: u64, rng: &mut Rng) -> Result<(), String> {
        self.members[member].is_removed.set(true);
        self.members[member].in_transition.set(true);
        *self.replacement.borrow_mut() = Some(Replacement { member, old, started: false, learner: true, kill: false });
        self.finish_replacement(rng).await
    }

    /// Completes a replacement that other faults delayed.
    pub async fn finish_replacement(&self, rng: &mut Rng) -> Result<(), String> {
        let Some(Replacement { member, .. }) = *self.replacement.borrow() else { return Ok(()) };
        let name = &self.members[member].launch.place.name;
        match timeout(FINISH_TIMEOUT, self.resume_replacement(rng)).await {
            Ok(result) => result,
            Err(_) => Err(format!(
                "{name} could not be replaced within {FINISH_TIMEOUT:?} after the last fault: {}",
                self.last_error.borrow()
            )),
        }
    }

    /// Drives the replacement to completion, based on the member list. It can be canceled at any point and called
    /// again.
    async fn resume_replacement(&self, rng: &mut Rng) -> Result<(), String> {
        loop {
            sleep(STEP_PAUSE).await;
            let Some(replacement) = *self.replacement.borrow() else { return Ok(()) };
            let member = &self.members[replacement.member];
            // Another fault holds the lock.
            let Some(_lock) = member.try_lock() else { continue };
            let list = pb::MemberListRequest { linearizable: true };
            let list: Option<pb::MemberListResponse> =
                self.call_another(replacement.member, MethodId::MemberList, &list, rng).await;
            let Some(list) = list else { continue };
            let peer_url = member.peer_url();
            if member.has_flag(AUTO) {
                self.await_rejoin(replacement, &list.members, rng).await?;
                continue;
            }
            if list.members.iter().any(|listed| listed.id == replacement.old) {
                let request = pb::MemberRemoveRequest { id: replacement.old };
                let _: Option<pb::MemberRemoveResponse> =
                    self.call_another(replacement.member, MethodId::MemberRemove, &request, rng).await;
                continue;
            }
            let Some(new) = list.members.iter().find(|listed| listed.peer_urls.contains(&peer_url)) else {
                self.await_exit(member).await;
                let request = pb::MemberAddRequest { peer_urls: vec![peer_url], is_learner: replacement.learner };
                let _: Option<pb::MemberAddResponse> =
                    self.call_another(replacement.member, MethodId::MemberAdd, &request, rng).await;
                continue;
            };
            if !replacement.started {
                self.await_exit(member).await;
                self.begin(member, replacement, rng).await?;
                continue;
            }
            if let Some(exit) = member.exited() {
                self.record_exit(member, &exit);
            }
            if !member.is_running() {
                member.start()?;
                continue;
            }
            if new.is_learner {
                let request = pb::MemberPromoteRequest { id: new.id };
                let _: Option<pb::MemberPromoteResponse> =
                    self.call_another(replacement.member, MethodId::MemberPromote, &request, rng).await;
                continue;
            }
            if self.end_replacement(member).await {
                return Ok(());
            }
        }
    }

    /// Takes one step in the replacement of a self-managing member, which only has to start on an empty directory.
    async fn await_rejoin(&self, replacement: Replacement, list: &[pb::Member], rng: &mut Rng) -> Result<(), String> {
        let member = &self.members[replacement.member];
        if let Some(exit) = member.exited() {
            self.record_exit(member, &exit);
        }
        let listed = list.iter().find(|it| it.peer_urls.contains(&member.peer_url()));
        if !replacement.started {
            self.kill_member(member);
            // The monitor may still have the ID from before an earlier replacement.
            self.begin(member, Replacement { old: listed.map_or(0, |it| it.id), ..replacement }, rng).await?;
        } else if !member.is_running() {
            member.start()?;
        } else if listed.is_some_and(|it| it.id != replacement.old && it.is_learner == member.has_flag(REPLICA)) {
            self.end_replacement(member).await;
        }
        Ok(())
    }

    /// Ends the replacement if the new member serves, and returns whether it does.
    async fn end_replacement(&self, member: &Member) -> bool {
        let serves = member.await_serving(CALL_TIMEOUT).await.is_ok();
        if serves {
            member.in_transition.set(false);
            member.is_removed.set(false);
            *self.replacement.borrow_mut() = None;
        }
        serves
    }

    /// Waits for a removed member to exit, and kills it if it does not.
    async fn await_exit(&self, member: &Member) {
        let started = tokio::time::Instant::now();
        while member.is_running() && started.elapsed() < EXIT_TIMEOUT {
            if let Some(exit) = member.exited() {
                self.record_exit(member, &exit);
            }
            sleep(Duration::from_millis(20)).await;
        }
        if member.is_running() {
            self.note("were killed because they did not detect their removal".to_owned());
            self.kill_member(member);
        }
    }

    /// Starts the new member on an empty directory.
    async fn begin(&self, member: &Member, replacement: Replacement, rng: &mut Rng) -> Result<(), String> {
        member.replace()?;
        *self.replacement.borrow_mut() = Some(Replacement { started: true, kill: false, ..replacement });
        // Requests sent to the old member must not reach the new one.
        if let Some(proxy) = self.proxies.get(replacement.member) {
            proxy.reset();
        }
        member.start()?;
        if replacement.kill {
            sleep(millis(rng, 0, 500)).await;
            self.kill_member(member);
            member.start()?;
        }
        Ok(())
    }

    /// Sends a request to a random member other than `except`. Returns `None` if it fails.
    async fn call_another<Q: Message, S: Message + Default>(
        &self,
        except: usize,
        method: MethodId,
        request: &Q,
        rng: &mut Rng,
    ) -> Option<S> {
        let mut others: Vec<usize> = (0..self.members.len()).filter(|member| *member != except).collect();
        rng.shuffle(&mut others);
        match call_member(&self.members[others[0]], method, request).await {
            Reply::Done(reply) => Some(reply),
            Reply::Refused(text) | Reply::Unknown { text, .. } => {
                *self.last_error.borrow_mut() = format!("{method:?}: {text}");
                None
            }
        }
    }
}

async fn call_member<Q: Message, S: Message + Default>(member: &Member, method: MethodId, request: &Q) -> Reply<S> {
    match member.dial(CALL_TIMEOUT).await {
        Some(conn) => conn.call(method, request, CALL_TIMEOUT).await,
        None => Reply::Unknown { text: "no connection".to_owned(), broken: true },
    }
}

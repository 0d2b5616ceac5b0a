//! Performs the operator's steps: a rehearsal with a learner, the swap, the rollback and finalization.

use std::ops::Range;

use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_rng::Rng;
use cetera_testbed::cluster::{ELECTION, UNHEALTHY, try_leader};
use prost::Message;
use tokio::time::sleep;

use super::Options;
use super::checks::{self, CALL_TIMEOUT, dial, until};
use super::cluster::{Cluster, MEMBERS, printed};
use super::probes::Lease;
use crate::conn::Reply;
use crate::logs;
use crate::member::{Member, SERVE_TIMEOUT};

/// A completed step. It starts where the previous one ended.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) name: String,
    /// Its interval in the history's time.
    pub(super) span_us: Range<u64>,
}

pub(super) struct Operator<'a> {
    pub(super) steps: Vec<Step>,
    cluster: &'a Cluster,
    options: &'a Options,
    lease: Lease,
    rng: Rng,
    step_start_us: u64,
}

impl<'a> Operator<'a> {
    pub(super) fn new(cluster: &'a Cluster, options: &'a Options, lease: Lease, rng: Rng) -> Self {
        let step_start_us = cluster.shared.recorder.now_us();
        Operator { steps: Vec::new(), cluster, options, lease, rng, step_start_us }
    }

    pub(super) async fn run(&mut self, rehearse: bool) -> Result<(), String> {
        self.complete("three etcd members".to_owned()).await?;
        if rehearse {
            self.rehearse().await?;
        }
        self.migrate().await?;
        self.roll_back().await?;
        if self.options.finalize {
            self.migrate().await?;
            self.finalize().await?;
        }
        Ok(())
    }

    /// Adds a Cetera learner to the live cluster, and removes it once it has caught up.
    async fn rehearse(&mut self) -> Result<(), String> {
        let Cluster { harness, learner, .. } = self.cluster;
        let add = pb::MemberAddRequest { peer_urls: vec![learner.peer_url()], is_learner: true };
        let attempt = async || match call_member(&harness.members[0], MethodId::MemberAdd, &add).await {
            Err(error) if UNHEALTHY.iter().any(|text| error.contains(text)) => Err(error),
            outcome => Ok(outcome),
        };
        let added: pb::MemberAddResponse = until("MemberAdd", attempt).await??;
        learner.start()?;
        let revision = self.cluster.shared.recorder.revision();
        until("the learner to catch up", async || match learner.status().await.and_then(|status| status.header) {
            Some(header) if header.revision >= revision => Ok(()),
            other => Err(format!("{other:?}\n{}", learner.launch.last_lines())),
        })
        .await?;
        self.complete("add a Cetera learner".to_owned()).await?;
        harness.stop_member(learner).await;
        let remove = pb::MemberRemoveRequest { id: added.member.map_or(0, |member| member.id) };
        let _: pb::MemberRemoveResponse = call_member(&harness.members[0], MethodId::MemberRemove, &remove).await?;
        self.complete("remove the learner".to_owned()).await
    }

    /// Restarts each member as Cetera on the same directory with the same flags.
    async fn migrate(&mut self) -> Result<(), String> {
        let harness = &self.cluster.harness;
        for (done, n) in self.leader_last().await?.into_iter().enumerate() {
            let (member, is_last) = (&harness.members[n], done == MEMBERS - 1);
            if is_last {
                until("etcd's first automatic compaction", async || self.has_compacted(Member::etcd_log)).await?;
                self.finalize_is_refused().await?;
            }
            let lock = member.try_lock();
            self.cluster.stop(n).await;
            if is_last && self.options.finalize {
                self.finalize_is_refused().await?;
            }
            member.etcd.take();
            member.start()?;
            drop(lock);
            member.await_serving(SERVE_TIMEOUT).await?;
            self.complete(format!("start Cetera on {}", member.launch.place.name)).await?;
        }
        Ok(())
    }

    /// Replaces each member with an empty etcd member.
    async fn roll_back(&mut self) -> Result<(), String> {
        let harness = &self.cluster.harness;
        let order = self.leader_last().await?;
        for &n in &order {
            let member = &harness.members[n];
            if n == order[MEMBERS - 1] {
                let cetera_log = |member: &Member| member.launch.log.clone();
                until("Cetera's first automatic compaction", async || self.has_compacted(cetera_log)).await?;
            }
            // Removing the leader would cause an election.
            self.move_leader(n, order[usize::from(n == order[0])]).await?;
            let id = until("the member's ID", async || member_id(member).await).await?;
            member.etcd.replace(Some(self.options.etcd.program.clone()));
            harness.replace_with_learner(n, id, &mut self.rng).await?;
            self.complete(format!("replace {} with etcd", member.launch.place.name)).await?;
        }
        Ok(())
    }

    /// Transfers leadership if the member `from` has it. Only timeouts and the errors of an election are retried.
    async fn move_leader(&self, from: usize, to: usize) -> Result<(), String> {
        let members = &self.cluster.harness.members;
        until("a leadership transfer", async || {
            if self.leader().await? != from {
                return Ok(Ok(()));
            }
            let request = pb::MoveLeaderRequest { target_id: member_id(&members[to]).await? };
            match call_member::<_, pb::MoveLeaderResponse>(&members[from], MethodId::MoveLeader, &request).await {
                Err(error) if ELECTION.iter().chain(&["no response within"]).any(|text| error.contains(text)) => {
                    Err(error)
                }
                outcome => Ok(outcome.map(drop)),
            }
        })
        .await?
    }

    async fn finalize(&mut self) -> Result<(), String> {
        match self.cluster.migrate(&["finalize"]).await? {
            Some(output) if !output.status.success() => Err(format!("finalize failed: {}", printed(&output))),
            _ => self.complete("finalize".to_owned()).await,
        }
    }

    /// Checks that finalize fails because of the remaining etcd member.
    async fn finalize_is_refused(&self) -> Result<(), String> {
        let Some(output) = self.cluster.migrate(&["finalize"]).await? else { return Ok(()) };
        let mut remaining = self.cluster.harness.members.iter().filter(|member| member.is_etcd());
        let text = printed(&output);
        if output.status.success() || !remaining.all(|member| text.contains(&member.launch.place.name)) {
            return Err(format!("finalize must fail and name the remaining etcd member ({}): {text}", output.status));
        }
        Ok(())
    }

    /// Lets the load run, checks the cluster and records the step.
    async fn complete(&mut self, name: String) -> Result<(), String> {
        let Cluster { harness, shared, .. } = self.cluster;
        let checked = async {
            checks::all(self.cluster, &self.lease).await?;
            if !self.options.hold.is_zero() {
                sleep(self.options.hold).await;
                checks::all(self.cluster, &self.lease).await?;
            }
            if !shared.is_running() {
                return Err("the history is full, so the load has stopped; use a shorter --hold".to_owned());
            }
            if harness.findings.borrow().is_empty() { Ok(()) } else { Err("stopped after a violation".to_owned()) }
        };
        let checked = checked.await.map_err(|message| format!("after the step \"{name}\": {message}"));
        let now_us = shared.recorder.now_us();
        self.steps.push(Step { name, span_us: self.step_start_us..now_us });
        self.step_start_us = now_us;
        checked
    }

    async fn leader_last(&mut self) -> Result<Vec<usize>, String> {
        let leader = self.leader().await?;
        let mut order: Vec<usize> = (0..MEMBERS).filter(|n| *n != leader).collect();
        self.rng.shuffle(&mut order);
        order.push(leader);
        Ok(order)
    }

    async fn leader(&self) -> Result<usize, String> {
        try_leader(self.cluster.harness.members.iter().map(|member| &**member).collect()).await
    }

    fn has_compacted(&self, log_of: impl Fn(&Member) -> std::path::PathBuf) -> Result<(), String> {
        for member in &self.cluster.harness.members {
            if logs::completed_compactions(&logs::read(&log_of(member))?) > 0 {
                return Ok(());
            }
        }
        Err("no member has logged one".to_owned())
    }
}

async fn member_id(member: &Member) -> Result<u64, String> {
    let id = member.status().await.and_then(|status| Some(status.header?.member_id));
    id.ok_or_else(|| format!("{} does not report its status", member.launch.place.name))
}

async fn call_member<Q: Message, S: Message + Default>(
    member: &Member,
    method: MethodId,
    request: &Q,
) -> Result<S, String> {
    match dial(member).await?.call(method, request, CALL_TIMEOUT).await {
        Reply::Done(response) => Ok(response),
        Reply::Refused(text) | Reply::Unknown { text, .. } => Err(format!("{method:?}: {text}")),
    }
}

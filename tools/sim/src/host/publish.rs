//! Publishes a member's attributes through the log, and the cluster version if none is set. The member serves clients
//! only after that, when it has applied everything that it acknowledged before a restart, or if its disk is full.

use cetera_node::event::{Event, Proposal, Reply, Ticket};
use cetera_proto::{etcdserverpb as pb, membershippb};
use cetera_services::NodeAccess as _;
use cetera_services::transport::INTERNAL_FRONTEND;
use prost::Message as _;

use super::Host;
use crate::compression;
use crate::core::{Core, Thread};

/// The retry timeout, in election timeouts. A proposal may be lost with its leader, and repeating it is harmless.
const RETRY_ELECTIONS: u64 = 3;
const LIMIT_CHANGE_US: u64 = 2_000_000;
const CLUSTER_VERSION: &str = "3.7.0";

#[derive(Debug, Default)]
pub(super) struct Publish {
    stage: Stage,
    /// The member has opened its port early, because its disk was full.
    pub(super) is_waived: bool,
    /// The number of attempts, which is also the latest ticket's slot.
    tries: u64,
    /// When the pending attempt started.
    waiting_since_ms: Option<u64>,
}

#[derive(Debug, Default, PartialEq)]
enum Stage {
    #[default]
    Name,
    Version,
    Done,
}

impl Publish {
    pub(super) fn is_done(&self) -> bool {
        self.stage == Stage::Done
    }
}

impl Host {
    /// Runs on every tick until the attributes are published. It then enables compression and changes limits, if the
    /// run has them.
    pub(super) fn publish_tick(&mut self, core: &mut Core) {
        self.publish_step(core);
        if let Some(process) = self.process.as_mut().filter(|process| !process.publish.is_done()) {
            process.publish.is_waived |= process.access.published().serves_unpublished();
            let after_us = self.clock.world_us_until(core.options.tick_ms * 1_000);
            self.schedule(after_us, Thread::Publish, core);
        } else if let Some(process) =
            self.process.as_ref().filter(|_| core.limits.is_some() || core.compression.is_some())
        {
            let (id, published) = (process.settings.ids.next_id(), process.access.published());
            let is_etcd = core.backup.as_ref().is_some_and(|backup| backup.runs_etcd);
            let request = compression::next_entry(&published, id)
                .or_else(|| core.limits.as_ref()?.next_entry(&published, id, core.faults_on, &mut core.rng));
            if let Some(request) = request.filter(|_| !is_etcd) {
                // No attempt has this slot, so the reply is ignored.
                let ticket = Ticket { frontend: INTERNAL_FRONTEND, slot: 0 };
                self.send(Event::Propose(vec![Proposal { ticket, id, request }]), core);
            }
            self.schedule(if core.faults_on { LIMIT_CHANGE_US } else { LIMIT_CHANGE_US / 10 }, Thread::Publish, core);
        }
    }

    /// Makes an attempt unless one is pending.
    pub(super) fn publish_step(&mut self, core: &mut Core) {
        let now_ms = self.now_ms(core);
        let timeout_ms = RETRY_ELECTIONS * core.options.election_ms;
        let Some(process) = &mut self.process else { return };
        let publish = &mut process.publish;
        if publish.is_done() || publish.waiting_since_ms.is_some_and(|since| now_ms < since + timeout_ms) {
            return;
        }
        publish.tries += 1;
        publish.waiting_since_ms = Some(now_ms);
        let published = process.access.published();
        let id = process.settings.ids.next_id();
        let mut request = pb::InternalRaftRequest {
            header: Some(pb::RequestHeader { id, ..Default::default() }),
            ..Default::default()
        };
        if publish.stage == Stage::Name {
            let name = self.auto.as_ref().map(|auto| auto.plan.own.name.clone());
            let attributes = membershippb::ClusterMemberAttrSetRequest {
                member_id: published.member_id,
                member_attributes: Some(membershippb::Attributes {
                    name: name.unwrap_or_else(|| format!("member-{}", self.index)),
                    client_urls: vec![format!("http://member-{}:2379", self.index)],
                }),
            };
            request.cluster_member_attr_set = Some(attributes.into());
        } else {
            let version = membershippb::ClusterVersionSetRequest { ver: CLUSTER_VERSION.to_owned() };
            request.cluster_version_set = Some(version.into());
        }
        let ticket = Ticket { frontend: INTERNAL_FRONTEND, slot: publish.tries };
        let proposal = Proposal { ticket, id, request: request.encode_to_vec().into() };
        self.send(Event::Propose(vec![proposal]), core);
    }

    pub(super) fn published_reply(&mut self, slot: u64, reply: &Reply, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        if slot != process.publish.tries {
            return;
        }
        process.publish.waiting_since_ms = None;
        if !matches!(reply, Reply::Applied(_)) {
            // The next tick retries.
            return;
        }
        let decided = !process.access.published().cluster_version.is_empty();
        process.publish.stage = match process.publish.stage {
            Stage::Name if !decided => Stage::Version,
            _ => Stage::Done,
        };
        if process.publish.is_done() {
            core.trace.say(core.now_us, &format!("m{}", self.index), || "serves clients".to_owned());
        } else {
            self.publish_step(core);
        }
    }
}

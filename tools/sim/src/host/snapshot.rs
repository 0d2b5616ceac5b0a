//! Transfers snapshots in chunks, each over its own connection. The node restarts a broken transfer, which resumes at
//! the receiver's position.
//!
//! Each step reads the sender's files or writes the receiver's disk, so either side can fail or lose power at any step.
//! Chunks are small, so that transfers can break midway.

use std::collections::{BTreeMap, BTreeSet};

use cetera_node::event::Event;
use cetera_node::snapshot::{ReceivedSnapshot, SnapshotReceiver, SnapshotSend};
use cetera_proto::ceterapb::{PeerMessage, SnapshotHeader, SnapshotPosition};
use cetera_proto::raftpb;
use cetera_services::NodeAccess as _;

use super::Host;
use crate::core::{Core, SimEvent};
use crate::trace::Kind;
use crate::transfer::{Endpoints, Frame, TransferId};

/// The range of the chunk size: skewed low during faults, and the maximum afterward.
const CHUNK_BYTES: (u64, u64) = (200, 64 << 10);
/// The range of the delay between pipelined chunks.
const PIPELINED_US: (u64, u64) = (50, 500);
/// The time after which both sides abandon a stalled transfer.
const STALL_US: u64 = 2_000_000;
/// The delay that each lost packet adds.
const RETRANSMIT_US: u64 = 200_000;
/// The most consecutive losses of one frame.
const TRIES_MAX: u32 = 64;

/// The snapshot transfers of a process.
pub(super) struct Transfers {
    /// Each with the fingerprints that remain to be offered.
    sending: BTreeMap<TransferId, (SnapshotSend, Vec<u64>)>,
    receiver: SnapshotReceiver,
    /// The incoming transfer and its snapshot ID.
    receiving: Option<(TransferId, u64)>,
    /// Transfers whose snapshot is being verified.
    verifying: BTreeSet<TransferId>,
}

impl Transfers {
    pub(super) fn new(receiver: SnapshotReceiver) -> Self {
        Self { sending: BTreeMap::new(), receiver, receiving: None, verifying: BTreeSet::new() }
    }

    pub(super) fn all(&self) -> Vec<TransferId> {
        let received = self.receiving.map(|(transfer, _)| transfer).into_iter().chain(self.verifying.iter().copied());
        self.sending.keys().copied().chain(received).collect()
    }
}

impl Core {
    /// Sends a frame. A blocked link breaks the transfer.
    fn send_frame(&mut self, transfer: TransferId, from: usize, to: usize, frame: Frame) {
        let faults = *self.network.link(from, to);
        let blocked = faults.blocked > 0 || self.network.link(to, from).blocked > 0;
        let breaks = self.faults_on && self.rng.chance(self.options.transfer_breaks_per_mille);
        if blocked || breaks {
            let after_us = if blocked { STALL_US } else { self.rng.skewed(100, STALL_US) };
            for at in [from, to] {
                self.after(after_us, SimEvent::Frame { transfer, at, frame: Frame::Broken });
            }
            return;
        }
        // The real transport pipelines chunks, so without faults only the first and last frames pay the full latency.
        let pipelined = !self.faults_on && matches!(frame, Frame::Chunk(_) | Frame::Start(..) | Frame::Position(_));
        let (low, high) = if pipelined { PIPELINED_US } else { self.options.delay_us };
        let mut after_us = self.rng.within(low, high) + faults.delay_us;
        // Overlapping faults can add up to total loss, so the number of retransmissions is bounded.
        let lost = (0..TRIES_MAX).take_while(|_| self.rng.chance(faults.loss)).count();
        after_us += lost as u64 * RETRANSMIT_US;
        self.after(after_us, SimEvent::Frame { transfer, at: to, frame });
    }

    /// Notifies the other ends that these transfers have broken.
    pub(super) fn break_transfers(&mut self, gone: usize, transfers: Vec<TransferId>) {
        for transfer in transfers {
            let Some(Endpoints { from, to }) = self.transfers.remove(&transfer) else { continue };
            let other = if from == gone { to } else { from };
            let after_us = self.rng.skewed(100, STALL_US);
            self.after(after_us, SimEvent::Frame { transfer, at: other, frame: Frame::Broken });
        }
    }
}

impl Host {
    pub(super) fn send_snapshots(&mut self, snapshots: Vec<SnapshotSend>, core: &mut Core) {
        for send in snapshots {
            core.unique += 1;
            let transfer = core.unique;
            let (to, id) = (send.to(), send.id());
            let Some(at) = core.machine_of(to, self.index) else {
                self.send(Event::SnapshotSent { to, id, ok: false }, core);
                continue;
            };
            core.trace.say(core.now_us, &self.name(), || format!("snapshot {id:x} to m{at}: {} bytes", send.bytes()));
            let header = Frame::Header(Box::new(send.header()));
            let Some(process) = &mut self.process else { return };
            process.transfers.sending.insert(transfer, (send, Vec::new()));
            core.transfers.insert(transfer, Endpoints { from: self.index, to: at });
            core.send_frame(transfer, self.index, at, header);
        }
    }

    pub(crate) fn frame(&mut self, transfer: TransferId, frame: Frame, core: &mut Core) {
        core.trace.note(core.now_us, Kind::Frame, self.index as u64, transfer, frame.content());
        if self.process.is_some() && self.paused {
            return self.backlog.push(SimEvent::Frame { transfer, at: self.index, frame });
        }
        let ends = core.transfers.get(&transfer).copied();
        let (Some(process), Some(ends)) = (&mut self.process, ends) else {
            // This process or the other end is gone.
            return self.abort_transfer(transfer, core);
        };
        match frame {
            Frame::Broken => self.drop_transfer(transfer, core),
            Frame::Start(..) | Frame::Position(_) | Frame::Accepted(_)
                if !process.transfers.sending.contains_key(&transfer) =>
            {
                self.abort_transfer(transfer, core)
            }
            Frame::Start(at, kept) => {
                process.transfers.sending.entry(transfer).and_modify(|sending| sending.1 = kept);
                self.send_chunk(transfer, at, ends, core);
            }
            Frame::Position(at) => self.send_chunk(transfer, at, ends, core),
            Frame::Accepted(ok) => {
                core.transfers.remove(&transfer);
                let Some((send, _)) = process.transfers.sending.remove(&transfer) else { return };
                self.send(Event::SnapshotSent { to: send.to(), id: send.id(), ok }, core);
            }
            Frame::Header(header) => self.begin_snapshot(transfer, &header, ends, core),
            Frame::Chunk(_) | Frame::End if process.transfers.receiving.is_none_or(|(open, _)| open != transfer) => {
                self.abort_transfer(transfer, core);
            }
            Frame::Chunk(chunk) => {
                let (_, id) = process.transfers.receiving.expect("checked above");
                match process.transfers.receiver.piece(id, &chunk) {
                    Ok(at) => {
                        core.snapshot_bytes += chunk.data.len() as u64;
                        if chunk.offer.is_some() {
                            let is_reused = chunk.at != Some(at);
                            core.trace.say(core.now_us, &self.name(), || format!("kept segment reused: {is_reused}"));
                        }
                        core.send_frame(transfer, ends.to, ends.from, Frame::Position(at));
                    }
                    Err(error) => self.snapshot_failed(transfer, &error.to_string(), core),
                }
            }
            Frame::End => self.finish_snapshot(transfer, ends, core),
        }
        self.check_power(core);
    }

    fn send_chunk(&mut self, transfer: TransferId, at: SnapshotPosition, ends: Endpoints, core: &mut Core) {
        let Some((send, kept)) = self.process.as_mut().and_then(|process| process.transfers.sending.get_mut(&transfer))
        else {
            return;
        };
        if send.is_cancelled() {
            return self.abort_transfer(transfer, core);
        }
        let (low, high) = CHUNK_BYTES;
        let most = if core.faults_on { core.rng.skewed(low, high) } else { high } as usize;
        let frame = match send.piece(at, kept) {
            Ok(Some(mut piece)) => {
                piece.data.truncate(most);
                Frame::Chunk(piece)
            }
            Ok(None) => Frame::End,
            Err(error) => {
                core.trace.say(core.now_us, &self.name(), || format!("cannot read a snapshot: {error}"));
                return self.abort_transfer(transfer, core);
            }
        };
        core.send_frame(transfer, ends.from, ends.to, frame);
    }

    fn begin_snapshot(&mut self, transfer: TransferId, header: &SnapshotHeader, ends: Endpoints, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let committed = process.access.published().committed_index;
        if !header.resync
            && let Some(message) = header.message.clone().filter(|message| index(message) <= committed)
        {
            // The snapshot is stale. The node's response tells the sender its position.
            let message = PeerMessage::raft(message, header.history);
            self.send(Event::Peer(vec![message]), core);
            return core.send_frame(transfer, ends.to, ends.from, Frame::Accepted(false));
        }
        match process.transfers.receiver.begin(header) {
            Ok(at) => {
                process.transfers.receiving = Some((transfer, header.id));
                let start = Frame::Start(at, process.transfers.receiver.kept());
                core.trace.say(core.now_us, &self.name(), || format!("snapshot {:x} from {at:?}", header.id));
                core.send_frame(transfer, ends.to, ends.from, start);
            }
            Err(error) => self.snapshot_failed(transfer, &error.to_string(), core),
        }
    }

    fn finish_snapshot(&mut self, transfer: TransferId, ends: Endpoints, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let (_, id) = process.transfers.receiving.take().expect("checked by the caller");
        match process.transfers.receiver.finish(id) {
            Ok(received) => {
                let is_new = received.is_some();
                core.trace.say(core.now_us, &format!("m{}", self.index), || {
                    format!("snapshot {id:x} received (new: {is_new})")
                });
                match received {
                    None => core.send_frame(transfer, ends.to, ends.from, Frame::Accepted(true)),
                    Some(received) => {
                        process.transfers.verifying.insert(transfer);
                        process.jobs.enqueue_received(transfer, received);
                        self.jobs_kick(core);
                    }
                }
            }
            Err(error) => self.snapshot_failed(transfer, &error.to_string(), core),
        }
    }

    fn snapshot_failed(&mut self, transfer: TransferId, why: &str, core: &mut Core) {
        core.trace.say(core.now_us, &self.name(), || format!("cannot receive a snapshot: {why}"));
        self.abort_transfer(transfer, core);
    }

    fn abort_transfer(&mut self, transfer: TransferId, core: &mut Core) {
        self.drop_transfer(transfer, core);
        core.break_transfers(self.index, vec![transfer]);
    }

    fn drop_transfer(&mut self, transfer: TransferId, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        process.transfers.receiving.take_if(|(open, _)| *open == transfer);
        process.transfers.verifying.remove(&transfer);
        if let Some((send, _)) = process.transfers.sending.remove(&transfer) {
            self.send(Event::SnapshotSent { to: send.to(), id: send.id(), ok: false }, core);
        }
    }

    /// Verifies a received snapshot off the node thread, and responds if the transfer is still open.
    pub(super) fn snapshot_prepared(&mut self, transfer: TransferId, received: ReceivedSnapshot, core: &mut Core) {
        let prepared = received.prepare();
        if self.disk.has_stopped() {
            return;
        }
        if self.process.as_mut().is_some_and(|process| process.transfers.verifying.remove(&transfer))
            && let Some(Endpoints { from, to }) = core.transfers.get(&transfer).copied()
        {
            core.send_frame(transfer, to, from, Frame::Accepted(prepared.is_ok()));
        }
        match prepared {
            Ok(prepared) => {
                core.trace.say(core.now_us, &self.name(), || format!("{prepared:?} is ready"));
                self.send(Event::Snapshot(Box::new(prepared)), core);
            }
            Err(error) => {
                core.trace.say(core.now_us, &self.name(), || error.to_string());
                if !self.excuses_failure(core) && !core.checks.excuses_damage(self.index) {
                    core.checks
                        .violated(format!("member {}: cannot prepare a fully received snapshot: {error}", self.index));
                }
            }
        }
    }
}

fn index(message: &raftpb::Message) -> u64 {
    message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref()).map_or(0, |metadata| metadata.index)
}

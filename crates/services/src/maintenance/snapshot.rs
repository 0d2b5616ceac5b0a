//! Snapshot (M-6): the state of one moment as a file that etcd reads, streamed while the member serves on.
//!
//! The file is made in pieces on background threads. One piece is made at a time, and none while the client has enough to
//! read: so nobody waits, and what is held is a piece or two. A client that leaves takes the rest with it.

mod file;

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use cetera_node::event::Event;
use cetera_proto::etcdserverpb::SnapshotRequest;
use cetera_proto::services::ServiceId;
use cetera_state::StateExport;

use self::file::SnapshotFile;
pub use self::file::snapshot_tables;
use super::Maintenance;
use crate::access::{NodeAccess, WorkKind};
use crate::calls::wait::maintenance::Wait;
use crate::context::{Context, decode_of_stream};
use crate::seam::{CallId, Outbound, Status};
use crate::service::Progress;
use crate::status::{Error, ok};

/// A snapshot on its way.
pub(super) struct SnapshotStream {
    /// What is left of it. Locked while a piece is made; then nobody else looks at it.
    file: Arc<Mutex<SnapshotFile>>,
    /// A piece is being made.
    at_work: bool,
    /// The client has not read enough of what was sent.
    paused: bool,
}

impl SnapshotStream {
    /// Makes no more until resumed.
    pub(super) fn pause(&mut self) {
        self.paused = true;
    }
}

impl Maintenance {
    /// Asks the node for its state.
    pub(super) fn snapshot<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, body: Bytes) -> Progress {
        let _: SnapshotRequest = decode_of_stream(body)?;
        cx.node.send(Event::Export(cx.ticket(call)));
        cx.wait(call, Wait::Snapshot);
        Ok(())
    }

    /// Begins to send it.
    pub(super) fn serve_snapshot<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, state: StateExport) {
        let file = Arc::new(Mutex::new(SnapshotFile::new(state)));
        cx.stream(call, ServiceId::Maintenance);
        self.snapshots.insert(call, SnapshotStream { file, at_work: false, paused: false });
        self.resume_snapshot(cx, call);
    }

    /// Has the next piece made, unless one is being made already.
    pub(super) fn resume_snapshot<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        let Some(stream) = self.snapshots.get_mut(&call) else { return };
        stream.paused = false;
        if std::mem::replace(&mut stream.at_work, true) {
            return;
        }
        let file = Arc::downgrade(&stream.file);
        let work = move |_: &_| {
            let file = file.upgrade().ok_or(Error::Canceled)?;
            let piece = file.lock().unwrap_or_else(PoisonError::into_inner).piece()?;
            // The header of a response is made from this revision, and these have none.
            Ok((0, piece))
        };
        cx.node.run_job(WorkKind::Answer, cx.ticket(call), Box::new(work));
    }

    /// Sends a piece, and has the next one made.
    pub(super) fn snapshot_piece<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        piece: Result<Vec<Bytes>, Status>,
    ) {
        let Some(stream) = self.snapshots.get_mut(&call) else { return };
        stream.at_work = false;
        let status = match piece {
            Ok(messages) => {
                cx.out.extend(messages.into_iter().map(|message| Outbound::Message { call, slices: vec![message] }));
                let is_finished = stream.file.lock().unwrap_or_else(PoisonError::into_inner).is_finished();
                if !is_finished {
                    if !stream.paused {
                        self.resume_snapshot(cx, call);
                    }
                    return;
                }
                ok()
            }
            Err(status) => status,
        };
        self.snapshots.remove(&call);
        cx.forget(call);
        cx.finish(call, status);
    }
}

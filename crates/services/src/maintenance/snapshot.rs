//! Implements Snapshot (M-6), which streams the state as an etcd database file while the member keeps serving.
//!
//! Background threads generate the file one piece at a time and pause under backpressure, so no thread waits for the
//! client. If the client disconnects, the remaining work is dropped.
//!
//! Invariant: a snapshot is exactly one published state, and at most one or two pieces of the file are in memory.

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
use crate::service::Progress;
use crate::status::{Error, ok};
use crate::transport::{CallId, Outbound, Status};

pub(super) struct SnapshotStream {
    /// The file generator. It is locked while a piece is generated, and nothing else accesses it during that time.
    file: Arc<Mutex<SnapshotFile>>,
    /// Whether a piece is being generated.
    job_running: bool,
    /// Set while the stream is over its output budget.
    pub(super) paused: bool,
}

impl Maintenance {
    /// Requests an export of the node's state.
    pub(super) fn snapshot<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, body: Bytes) -> Progress {
        let _: SnapshotRequest = decode_of_stream(body)?;
        cx.node.send(Event::Export(cx.ticket(call)));
        cx.wait(call, Wait::Snapshot);
        Ok(())
    }

    /// Starts to stream the exported state.
    pub(super) fn serve_snapshot<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, state: StateExport) {
        let file = Arc::new(Mutex::new(SnapshotFile::new(state)));
        cx.stream(call, ServiceId::Maintenance);
        self.snapshots.insert(call, SnapshotStream { file, job_running: false, paused: false });
        self.resume_snapshot(cx, call);
    }

    /// Schedules the next piece, unless one is already being generated.
    pub(super) fn resume_snapshot<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        let Some(stream) = self.snapshots.get_mut(&call) else { return };
        stream.paused = false;
        if std::mem::replace(&mut stream.job_running, true) {
            return;
        }
        let file = Arc::downgrade(&stream.file);
        let work = move |_: &_| {
            let file = file.upgrade().ok_or(Error::Canceled)?;
            let piece = file.lock().unwrap_or_else(PoisonError::into_inner).piece()?;
            // The revision is only used for a response header, and snapshot messages have none.
            Ok((0, piece))
        };
        cx.node.run_job(WorkKind::Response, cx.ticket(call), Box::new(work));
    }

    /// Sends a piece and schedules the next one.
    pub(super) fn snapshot_piece<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        piece: Result<Vec<Bytes>, Status>,
    ) {
        let Some(stream) = self.snapshots.get_mut(&call) else { return };
        stream.job_running = false;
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
        cx.end(call, status);
    }
}

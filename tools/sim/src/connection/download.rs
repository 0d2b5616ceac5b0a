//! Receives a snapshot from `Maintenance.Snapshot`, as `etcdctl snapshot save` does.

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_services::status::Code;
use cetera_services::transport::Status;
use prost::Message as _;

use super::{COMPLETE, Connections};
use crate::client::Conn;
use crate::packet::Packet;

/// A snapshot in transit. There is at most one at a time.
#[derive(Debug)]
pub(super) struct Download {
    conn: Conn,
    call: u64,
    file: Vec<u8>,
    ended: Option<Result<(), String>>,
}

impl Download {
    pub(super) fn receive(&mut self, body: Bytes) {
        self.file.extend_from_slice(&pb::SnapshotResponse::decode(body).expect(COMPLETE).blob);
    }

    pub(super) fn end(&mut self, status: &Status) {
        self.ended = Some(if status.code == Code::Ok as u32 { Ok(()) } else { Err(status.message.clone()) });
    }
}

impl Connections {
    /// Begins a download, and returns the call and the packet to send.
    pub(crate) fn download(&mut self, conn: Conn) -> (u64, Packet) {
        let connection = self.get_mut(conn);
        let call = connection.next_call;
        connection.next_call += 1;
        self.download = Some(Download { conn, call, file: Vec::new(), ended: None });
        (call, Packet::open(MethodId::Snapshot, Bytes::new()))
    }

    /// Returns the file or the error once the download has ended.
    pub(crate) fn downloaded(&mut self) -> Option<Result<Vec<u8>, String>> {
        let open = self.get(self.download.as_ref()?.conn).open;
        let Download { file, ended, .. } = self.download.take_if(|download| download.ended.is_some() || !open)?;
        Some(ended.unwrap_or_else(|| Err("the connection broke".to_owned())).map(|()| file))
    }

    pub(super) fn download_of(&mut self, conn: Conn, call: u64) -> Option<&mut Download> {
        self.download.as_mut().filter(|download| (download.conn, download.call) == (conn, call))
    }
}

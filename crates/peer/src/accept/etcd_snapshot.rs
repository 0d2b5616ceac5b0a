//! Receives a Raft snapshot from an etcd leader.
//!
//! The response is sent only after the node has installed the snapshot. The leader waits for it without a
//! timeout, and retains its log in the meantime. After an earlier response, it would probe this member, find it still
//! behind, and send another snapshot.
//!
//! Invariant: at most [`WRITE_BYTES`] of the database are in memory. File I/O runs on blocking threads.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use cetera_interop::rafthttp::stamp;
use cetera_interop::snapshot::{database_bytes, import, take_message};
use cetera_log as log;
use cetera_net::timeout::within;
use cetera_node::event::Event;
use cetera_node::snapshot::SnapshotImport;
use cetera_proto::raftpb::Message;
use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;

use crate::http::text;
use crate::lock;
use crate::metrics::{PEERS, Side};
use crate::net::Net;
use crate::net::snapshot::{PATIENCE, blocking};

/// The database is written in pieces of this size, each on a blocking thread.
const WRITE_BYTES: usize = 1 << 20;
/// How long the node may take to install a converted snapshot, and how often that is checked.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(10);
const INSTALL_POLL: Duration = Duration::from_millis(5);
/// Delays the response to a failed transfer, because etcd starts the next one with its next heartbeat.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// Serves a snapshot request whose headers show that it comes from the etcd member `from`.
pub(super) async fn receive(mut body: Incoming, from: u64, net: &Net) -> Response<Bytes> {
    let under_way = PEERS.of(from).snapshot_begins(Side::Received);
    let Err(error) = take(&mut body, from, net).await else {
        under_way.arrived();
        let mut response = Response::default();
        *response.status_mut() = StatusCode::NO_CONTENT;
        return response;
    };
    drop(under_way);
    log::warning!(
        "failed to receive database snapshot",
        "remote-peer-id" = log::Hex(from),
        "error" = log::Shown(&error)
    );
    let status = match error.kind() {
        io::ErrorKind::InvalidInput => StatusCode::BAD_REQUEST,
        _ => {
            tokio::time::sleep(FAILURE_PAUSE).await;
            StatusCode::INTERNAL_SERVER_ERROR
        }
    };
    text(status, format!("{error}\n"))
}

async fn take(body: &mut Incoming, from: u64, net: &Net) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    let message = read_message(body, &mut buffer, (from, net.options.member_id)).await?;
    let index = message.snapshot.as_ref().and_then(|it| it.metadata.as_ref()).map_or(0, |metadata| metadata.index);
    if index <= net.node.published().committed_index {
        // The node's response tells the sender how far this member has advanced.
        net.deliver_from_etcd(from, vec![message], 0).await;
        return Ok(());
    }
    let receiver = Arc::clone(&net.options.snapshots);
    let begun = blocking(move || lock(&receiver).begin_import().map_err(io::Error::other)).await?;
    let spool = begun.ok_or_else(|| io::Error::other("another snapshot is being received"))?;
    log::info!("receiving database snapshot", "remote-peer-id" = log::Hex(from), "incoming-snapshot-index" = index);
    let spool = read_database(body, buffer, spool).await?;
    log::info!("received database snapshot", "remote-peer-id" = log::Hex(from), "bytes" = spool.bytes());
    let started = Instant::now();
    let node = Arc::clone(&net.node);
    // This continues if the connection closes.
    blocking(move || {
        node.send(Event::Snapshot(Box::new(import(spool, message, stamp()).map_err(io::Error::other)?)));
        Ok(())
    })
    .await?;
    log::info!("converted database snapshot", "remote-peer-id" = log::Hex(from), "took" = started.elapsed());
    let installed = async {
        while net.node.published().committed_index < index {
            tokio::time::sleep(INSTALL_POLL).await;
        }
    };
    within(INSTALL_TIMEOUT, installed).await.map_err(|_| io::Error::other("the snapshot was not installed"))
}

/// Reads the `MsgSnap`, and leaves the start of the database in `buffer`.
async fn read_message(body: &mut Incoming, buffer: &mut BytesMut, (from, to): (u64, u64)) -> io::Result<Message> {
    let invalid = |why| io::Error::new(io::ErrorKind::InvalidInput, why);
    loop {
        match take_message(buffer).map_err(invalid)? {
            Some(message) if (message.from, message.to) == (from, to) => return Ok(message),
            Some(_) => return Err(invalid("snapshot has the wrong sender or recipient")),
            None if read(body, buffer).await? => {}
            None => return Err(invalid("the Raft message is incomplete")),
        }
    }
}

async fn read_database(
    body: &mut Incoming,
    mut buffer: BytesMut,
    mut spool: SnapshotImport,
) -> io::Result<SnapshotImport> {
    let (mut total, mut more) = (None, true);
    while more {
        while more && buffer.len() < WRITE_BYTES {
            more = read(body, &mut buffer).await?;
        }
        let piece = buffer.split();
        let total = *total.get_or_insert_with(|| database_bytes(&piece).unwrap_or(0));
        spool = blocking(move || spool.write(&piece, total).map(|()| spool).map_err(io::Error::other)).await?;
    }
    Ok(spool)
}

/// Appends the next bytes of the body to `buffer`. Returns false at its end.
async fn read(body: &mut Incoming, buffer: &mut BytesMut) -> io::Result<bool> {
    let frame = within(PATIENCE, body.frame()).await.map_err(|_| io::ErrorKind::TimedOut)?;
    let data = frame.transpose().map_err(io::Error::other)?.and_then(|frame| frame.into_data().ok());
    Ok(data.inspect(|data| buffer.extend_from_slice(data)).is_some())
}

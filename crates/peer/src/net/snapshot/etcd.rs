//! Sends a Raft snapshot to an etcd member, as a database file that is generated while it is sent.
//!
//! Invariant: a canceled or failed transfer ends short of its declared length, so etcd discards it.

use std::io;
use std::time::Duration;

use cetera_interop::rafthttp::{Connection, Outlet};
use cetera_interop::snapshot::SnapshotBody;
use cetera_net::timeout::within;
use cetera_node::snapshot::SnapshotSend;
use cetera_storage::vfs::background::DISK;

use super::{PATIENCE, blocking};
use crate::dial::DialError;
use crate::kind::Kind;
use crate::net::Net;
use crate::net::link::etcd_dial::dial;
use crate::race::race;

/// etcd syncs the whole file before it responds, and sends nothing in the meantime.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) async fn transfer(net: &Net, snapshot: &SnapshotSend) -> io::Result<()> {
    let planning = snapshot.clone();
    let body = blocking(move || match planning.export() {
        Some((message, state)) => SnapshotBody::new(message, state),
        None => Err(io::Error::other("the member runs etcd, which cannot use this snapshot")),
    });
    let body = body.await?;
    let mut connection = connect(net, snapshot.to()).await?;
    let (outlet, pieces) = Outlet::new(Default::default());
    let bytes = body.bytes();
    let response = async { connection.post_snapshot(bytes, pieces).await.map_err(|refusal| failure(&refusal.into())) };
    let writing = async {
        write(body, outlet, net, snapshot).await?;
        tokio::time::sleep(RESPONSE_TIMEOUT).await;
        Err(io::ErrorKind::TimedOut.into())
    };
    race(response, writing).await
}

async fn connect(net: &Net, to: u64) -> io::Result<Connection> {
    let hello = net.hello(to, Kind::Snapshot);
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the peer has no known URL");
    for url in net.urls_of(to) {
        match dial(&url, &hello, net).await {
            Ok(connection) => return Ok(connection),
            Err(error) => last = failure(&error),
        }
    }
    Err(last)
}

fn failure(error: &DialError) -> io::Error {
    io::Error::other(error.to_string())
}

async fn write(mut body: SnapshotBody, outlet: Outlet, net: &Net, snapshot: &SnapshotSend) -> io::Result<()> {
    loop {
        let piece;
        (piece, body) = blocking(move || {
            DISK.yield_to_log();
            Ok((body.next_piece()?, body))
        })
        .await?;
        let Some(piece) = piece else { return Ok(()) };
        if snapshot.is_cancelled() || !net.speaks_etcd() {
            return Err(io::Error::other("the snapshot is no longer needed"));
        }
        if within(PATIENCE, outlet.write(piece)).await.map_err(|_| io::ErrorKind::TimedOut)?.is_err() {
            // The request has ended, and its result says how.
            return Ok(());
        }
    }
}

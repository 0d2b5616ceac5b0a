//! Makes a store unavailable for a while.

use std::net::SocketAddr;
use std::path::PathBuf;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use crate::backup::archive::Archive;

pub(crate) trait Outages {
    /// Runs `work` while the store is unavailable.
    fn during(&mut self, work: &mut dyn FnMut());
}

/// Replaces an archive's directory with a file, which makes every operation fail, even for root.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn of(archive: &Archive) -> Directory {
        std::fs::write(archive.root().with_extension("away"), "").unwrap();
        Directory(archive.root())
    }
}

impl Outages for Directory {
    fn during(&mut self, work: &mut dyn FnMut()) {
        let swap = || renameat_with(CWD, &self.0, CWD, self.0.with_extension("away"), RenameFlags::EXCHANGE).unwrap();
        swap();
        work();
        swap();
    }
}

/// A TCP proxy on loopback. Its outages alternate between closing connections and leaving them unanswered.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    mode: watch::Sender<Mode>,
    hangs_next: bool,
    _runtime: Runtime,
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Forward,
    Close,
    Hang,
}

impl Proxy {
    pub(crate) fn to(target: SocketAddr) -> Proxy {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let (address, (mode, modes)) = (listener.local_addr().unwrap(), watch::channel(Mode::Forward));
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, target, modes.clone()));
            }
        });
        Proxy { address, mode, hangs_next: false, _runtime: runtime }
    }
}

impl Outages for Proxy {
    fn during(&mut self, work: &mut dyn FnMut()) {
        self.mode.send_replace(if self.hangs_next { Mode::Hang } else { Mode::Close });
        self.hangs_next = !self.hangs_next;
        work();
        self.mode.send_replace(Mode::Forward);
    }
}

/// Forwards a connection until an outage, which may cut off a request or its response.
async fn forward(mut client: TcpStream, target: SocketAddr, mut modes: watch::Receiver<Mode>) {
    let Ok(mut server) = TcpStream::connect(target).await else { return };
    tokio::select! {
        biased;
        _ = modes.wait_for(|mode| *mode != Mode::Forward) => {}
        _ = tokio::io::copy_bidirectional(&mut client, &mut server) => return,
    }
    // An error means that the proxy was dropped.
    let _ = modes.wait_for(|mode| *mode != Mode::Hang).await;
}

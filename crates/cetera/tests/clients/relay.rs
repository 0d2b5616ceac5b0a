//! Provides a TCP relay that counts bytes, and can delay, stall, cut or refuse connections.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Relay {
    pub(crate) endpoint: String,
    bytes: AtomicU64,
    delay_ms: AtomicU64,
    is_refusing: AtomicBool,
    cuts: Notify,
    stalls: Notify,
    connections: AtomicU64,
}

impl Relay {
    pub(crate) async fn to(server: &str) -> io::Result<Arc<Relay>> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let relay = Arc::new(Relay { endpoint: listener.local_addr()?.to_string(), ..Relay::default() });
        let (shared, server) = (Arc::clone(&relay), server.to_owned());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                if !shared.is_refusing.load(Relaxed) {
                    tokio::spawn(Arc::clone(&shared).serve(client, server.clone()));
                }
            }
        });
        Ok(relay)
    }

    /// Returns the bytes relayed in both directions since the last call.
    pub(crate) fn take_bytes(&self) -> u64 {
        self.bytes.swap(0, Relaxed)
    }

    pub(crate) fn delay(&self, delay_ms: u64) {
        self.delay_ms.store(delay_ms, Relaxed);
    }

    /// Closes new connections, and keeps the open ones.
    pub(crate) fn refuse(&self) {
        self.is_refusing.store(true, Relaxed);
    }

    /// Closes the open connections, and discards their delayed data.
    pub(crate) fn cut(&self) {
        self.cuts.notify_waiters();
    }

    /// Silently stops relaying on every open connection except the first.
    pub(crate) fn stall_later_connections(&self) {
        self.stalls.notify_waiters();
    }

    async fn serve(self: Arc<Relay>, mut client: TcpStream, server: String) -> io::Result<()> {
        let is_later = self.connections.fetch_add(1, Relaxed) > 0;
        let mut server = TcpStream::connect(server).await?;
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        let (client, server) = (client.split(), server.split());
        tokio::select! {
            ended = self.copy(client.0, server.1) => ended,
            ended = self.copy(server.0, client.1) => ended,
            () = self.cuts.notified() => Ok(()),
            () = self.stalls.notified(), if is_later => std::future::pending().await,
        }
    }

    async fn copy(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let mut buffer = vec![0; 1 << 16];
        while let len @ 1.. = from.read(&mut buffer).await? {
            self.bytes.fetch_add(len as u64, Relaxed);
            if let delay_ms @ 1.. = self.delay_ms.load(Relaxed) {
                tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            }
            to.write_all(&buffer[..len]).await?;
        }
        Ok(())
    }
}

//! Measures the round-trip time to a peer on a dedicated connection (P-7). The result is used only for a metric.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_config::Url;
use cetera_net::http::Connection;
use cetera_tls::Tls;
use http::Request;
use http::header::HOST;

use super::stream::{connect, look_up};
use crate::metrics::PeerCounters;

/// The probe interval (etcd's `ConnReadTimeout - time.Second`).
pub(super) const EVERY: Duration = Duration::from_secs(4);
const PATIENCE: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 4 << 10;

/// Probes until the task is aborted.
pub(super) async fn run(urls: Rc<RefCell<Vec<Url>>>, counters: Arc<PeerCounters>, tls: Option<Tls>, every: Duration) {
    let mut at = 0;
    let mut line = None;
    loop {
        tokio::time::sleep(every).await;
        let url = {
            let urls = urls.borrow();
            urls.get(at % urls.len().max(1)).cloned()
        };
        let Some(url) = url else { continue };
        // An open connection needs no lookup.
        let addresses = if line.is_none() { look_up(&url).await.unwrap_or_default() } else { Vec::new() };
        match tokio::time::timeout(PATIENCE, ask(line.take(), &url, &addresses, tls.as_ref())).await {
            Ok(Ok((connection, took))) => {
                counters.round_trips.observe(took);
                line = Some(connection);
            }
            // Try the next URL on a new connection.
            Ok(Err(_)) | Err(_) => at += 1,
        }
    }
}

async fn ask(
    line: Option<Connection>,
    url: &Url,
    addresses: &[SocketAddr],
    tls: Option<&Tls>,
) -> io::Result<(Connection, Duration)> {
    let mut connection = match line {
        Some(connection) => connection,
        None => Connection::new(connect(url, addresses, tls, PATIENCE, PATIENCE).await?).await?,
    };
    let begun = Instant::now();
    let request = Request::get("/raft/probing").header(HOST, url.authority());
    if connection.send(request, Bytes::new()).await?.status != 200 {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "unexpected probe response"));
    }
    connection.read_to_end(BODY_BYTES_MAX).await?;
    Ok((connection, begun.elapsed()))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::metrics::PEERS;

    /// Each connection serves two probes. The first then closes, and the second responds with an error.
    #[test]
    fn round_trips_are_measured() {
        const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
        const NOT_FOUND: &[u8] = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n";
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let counters = PEERS.of(0x0bad_cafe);
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            let url = Url::parse(&format!("http://{}", listener.local_addr().expect("bound"))).expect("a URL");
            let urls = Rc::new(RefCell::new(vec![url]));
            let asking = tokio::task::spawn_local(run(urls, Arc::clone(&counters), None, Duration::from_millis(1)));
            for responses in [&[ANSWER, ANSWER][..], &[ANSWER, ANSWER, NOT_FOUND]] {
                let (mut stream, _) = listener.accept().await.expect("asked");
                for response in responses {
                    let mut question = [0; 1024];
                    let count = stream.read(&mut question).await.expect("a question");
                    assert!(question[..count].starts_with(b"GET /raft/probing HTTP/1.1\r\n"));
                    stream.write_all(response).await.expect("taken");
                }
            }
            // A third connection shows that the last response was read.
            listener.accept().await.expect("asked");
            asking.abort();
        });
        assert_eq!(counters.round_trips.count(), 4);
    }
}

//! Reads a member's resident memory from its `/metrics` page.

use crate::connect::http;
use cetera_etcd::Tls;

const METRIC: &str = "process_resident_memory_bytes ";

/// Returns the resident memory of the member at `endpoint`, in bytes. An endpoint without a scheme uses `tls` if set.
pub(super) async fn resident(endpoint: &str, tls: Option<&Tls>) -> Result<f64, String> {
    let body = http::get(endpoint, tls, "/metrics")
        .await
        .map_err(|e| format!("cannot read the metrics of {endpoint}: {e}"))?;
    value(&String::from_utf8_lossy(&body)).ok_or_else(|| format!("{endpoint} does not report {}", METRIC.trim_end()))
}

fn value(metrics: &str) -> Option<f64> {
    metrics.lines().find_map(|line| line.strip_prefix(METRIC))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Serves one request with `response`, followed by `filler` until the client disconnects. Returns the endpoint.
    async fn serve(response: &'static str, filler: Vec<u8>) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(response.as_bytes()).await.unwrap();
            while !filler.is_empty() && stream.write_all(&filler).await.is_ok() {}
        });
        endpoint
    }

    #[tokio::test]
    async fn the_metric_is_found() {
        let response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                        c\r\n# x\nprocess_\r\n1e\r\nresident_memory_bytes 2.5e+07\n\r\n0\r\n\r\n";
        assert_eq!(resident(&serve(response, Vec::new()).await, None).await, Ok(25_000_000.0));
    }

    #[tokio::test]
    async fn the_metric_is_read_over_tls() {
        let dir = tempfile::tempdir().unwrap();
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let (cert, key) = (dir.path().join("cert.pem"), dir.path().join("key.pem"));
        std::fs::write(&cert, identity.cert.pem()).unwrap();
        std::fs::write(&key, identity.signing_key.serialize_pem()).unwrap();
        let url = format!("https://{}", cetera_testbed::process::free_address());
        let options = cetera_testing::Options::new().flag("listen-metrics-urls", &url);
        let _server =
            options.flag("cert-file", cert.to_str().unwrap()).flag("key-file", key.to_str().unwrap()).start().unwrap();
        assert!(resident(&url, Some(&Tls::new().ca_file(&cert))).await.unwrap() > 0.0);
    }

    #[tokio::test]
    async fn stops_reading_an_endless_response() {
        let endpoint = serve("HTTP/1.0 200 OK\r\n\r\n", vec![b'#'; 1 << 16]).await;
        assert_eq!(
            resident(&endpoint, None).await,
            Err(format!("{endpoint} does not report process_resident_memory_bytes"))
        );
    }
}

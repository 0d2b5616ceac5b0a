//! Connects to a member whose clients use TLS.

use std::error::Error;
use std::sync::Arc;

use cetera_pki::verify::Check;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::grpc::GrpcTransport;
use crate::process::Launch;

/// Accepts any certificate, and presents the member's own if its flags have `--cert-file=` and `--key-file=`.
pub(super) async fn connect(launch: &Launch) -> Result<GrpcTransport, Box<dyn Error + Send + Sync>> {
    let socket = TcpStream::connect(&launch.place.client).await?;
    socket.set_nodelay(true)?;
    let host = socket.peer_addr()?.ip();
    let builder = ClientConfig::builder_with_provider(Arc::new(cetera_pki::provider()))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Check::of_server(None, &host.to_string()));
    let file = |prefix| launch.flags.iter().rev().find_map(|flag| flag.strip_prefix(prefix));
    let mut config = match file("--cert-file=").zip(file("--key-file=")) {
        Some((chain, key)) => {
            let chain = CertificateDer::pem_file_iter(chain)?.collect::<Result<_, _>>()?;
            builder.with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(key)?)?
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = TlsConnector::from(Arc::new(config)).connect(host.into(), socket).await?;
    Ok(GrpcTransport::over(stream, "https", &launch.place.client).await?)
}

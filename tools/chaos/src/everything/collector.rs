//! Accepts OTLP exports, and remembers only which hosts have exported the span of a Put.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{HeaderMap, Response};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;

use super::Result;

#[derive(Clone, Default)]
pub(super) struct Collector {
    pub(super) hosts: Rc<RefCell<BTreeSet<String>>>,
}

impl Collector {
    pub(super) const PORT: u16 = 4317;

    pub(super) async fn listen(self, listener: TcpListener) {
        while let Ok((socket, _)) = listener.accept().await {
            spawn_local(self.clone().serve(socket));
        }
    }

    async fn serve(self, socket: TcpStream) -> Result {
        let host = socket.peer_addr()?.ip().to_string();
        let mut connection = h2::server::handshake(socket).await?;
        while let Some((request, respond)) = connection.accept().await.transpose()? {
            spawn_local(self.clone().export(host.clone(), request.into_body(), respond));
        }
        Ok(())
    }

    async fn export(self, host: String, mut body: RecvStream, mut respond: SendResponse<Bytes>) -> Result {
        while let Some(chunk) = body.data().await.transpose()? {
            body.flow_control().release_capacity(chunk.len())?;
            if String::from_utf8_lossy(&chunk).contains("etcdserverpb.KV/Put") {
                self.hosts.borrow_mut().insert(host.clone());
            }
        }
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", 0.into());
        let mut response = respond.send_response(Response::new(()), false)?;
        response.send_data(Bytes::from_static(&[0; 5]), false)?;
        Ok(response.send_trailers(trailers)?)
    }
}

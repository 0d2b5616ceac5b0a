//! Reads a stream from the JSON gateway over HTTP/1.1.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cetera_proto::etcdserverpb::ResponseHeader;
use cetera_testbed::wait::TIMEOUT;
use serde_json::{Value, json};

use super::message::{Request, Response};

pub(super) struct Gateway {
    socket: BufReader<TcpStream>,
    is_renewal: bool,
}

impl Gateway {
    /// Sends one request, because etcd stops reading the body once it responds.
    pub(super) fn post(address: &str, metadata: &[(&str, &str)], request: &Request) -> io::Result<Gateway> {
        let (path, body) = encode(request);
        let body = body.to_string();
        let mut lines = vec![format!("POST /v3/{path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {}", body.len())];
        lines.extend(metadata.iter().map(|(name, value)| format!("Grpc-Metadata-{name}: {value}")));
        lines.extend([String::new(), body]);
        let mut socket = TcpStream::connect(address)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.write_all(lines.join("\r\n").as_bytes())?;
        let mut gateway = Gateway { socket: BufReader::new(socket), is_renewal: matches!(request, Request::Renew(_)) };
        while !gateway.line()?.is_empty() {}
        Ok(gateway)
    }

    /// Returns the next response, or how the stream ended.
    pub(super) fn receive(&mut self) -> io::Result<Result<Response, String>> {
        let message = if self.socket.fill_buf()?.starts_with(b"{") {
            // An immediate rejection need not be chunked.
            serde_json::Deserializer::from_reader(&mut self.socket).into_iter().next().transpose()?
        } else {
            self.chunked_line()?
        };
        let Some(message) = message else { return Ok(Err("OK".to_owned())) };
        let error = message.get("error").unwrap_or(&message);
        let end = || format!("{} {}", code_name(&error["code"]), error["message"].as_str().unwrap_or_default());
        Ok(message.get("result").map(|result| self.decode(result)).ok_or_else(end))
    }

    fn chunked_line(&mut self) -> io::Result<Option<Value>> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            let len = u64::from_str_radix(&self.line()?, 16).map_err(io::Error::other)?;
            if len == 0 {
                break;
            }
            (&mut self.socket).take(len).read_to_end(&mut line)?;
            self.line()?;
        }
        // Like many clients, this fails if two messages share a chunk.
        Ok((!line.is_empty()).then(|| serde_json::from_slice(&line)).transpose()?)
    }

    fn line(&mut self) -> io::Result<String> {
        (&mut self.socket).lines().next().ok_or(io::ErrorKind::UnexpectedEof)?
    }

    fn decode(&self, result: &Value) -> Response {
        let number = |value: &Value| value.as_str().map_or(0, |text| text.parse::<i64>().expect("an integer"));
        let (revision, term) = (number(&result["header"]["revision"]), number(&result["header"]["raft_term"]));
        let pairs = result["events"].as_array().into_iter().flatten().map(|event| &event["kv"]);
        Response {
            header: ResponseHeader { revision, raft_term: term as u64, ..Default::default() },
            watch_id: number(&result["watch_id"]),
            created: result["created"] == true,
            canceled: result["canceled"] == true,
            compact_revision: number(&result["compact_revision"]),
            reason: result["cancel_reason"].as_str().unwrap_or_default().to_owned(),
            events: pairs.chain(result.get("kv")).map(|kv| number(&kv["mod_revision"])).collect(),
            ttl: self.is_renewal.then(|| number(&result["TTL"])),
        }
    }
}

/// Names the codes that end streams, so that an end reads as it does over gRPC.
fn code_name(code: &Value) -> String {
    match code.as_u64() {
        Some(2) => "Unknown".to_owned(),
        Some(14) => "Unavailable".to_owned(),
        _ => code.to_string(),
    }
}

fn encode(request: &Request) -> (&'static str, Value) {
    match request {
        Request::Create(it) => {
            let create = json!({
                "key": STANDARD.encode(&it.key),
                "range_end": STANDARD.encode(&it.range_end),
                "start_revision": it.start_revision,
                "watch_id": it.watch_id,
                "filters": it.filters,
                "progress_notify": it.progress_notify,
            });
            ("watch", json!({ "create_request": create }))
        }
        Request::Renew(id) => ("lease/keepalive", json!({ "ID": id })),
        Request::Observe(name) => ("election/observe", json!({ "name": STANDARD.encode(name) })),
        Request::Cancel(_) | Request::Progress => unreachable!("no stream starts with {request:?}"),
    }
}

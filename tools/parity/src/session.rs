//! Runs the commands of one script against one server.
//!
//! | Command | Effect |
//! |---|---|
//! | `put`, `range`, `delete`, `txn` | see [`crate::request`]; `range .. brief` prints a digest of the keys |
//! | `rangestream` | as `range`, printed merged; `chunks` adds the number of keys of each chunk |
//! | `compact REV [physical]`, `hashkv [rev=]`, `hash`, `status`, `defragment`, `moveleader ID` | maintenance calls |
//! | `alarm get\|activate\|deactivate [KIND] [member=]`, `downgrade ACTION VERSION` | |
//! | `memberlist`, `memberadd URL.. [learner] [as=NAME]` | cluster calls |
//! | `memberremove ID`, `memberupdate ID URL..`, `memberpromote ID` | ID may be `self` |
//! | `grant ID ttl= [as=NAME]`, `revoke ID`, `keepalive ID` | leases; `$NAME` is a server-chosen ID |
//! | `ttl ID [keys]`, `leases`, `past ID` | `past` waits until the lease's deadline has passed |
//! | `watch`, `cancel`, `progress`, `expect`, `drain`, `send`, `close`, `drop` | see [`watch`] |
//! | `lock`, `unlock`, `campaign`, `leader`, `proclaim`, `resign`, `observe`, `answer`, `abandon` | see [`lock`] |
//! | `raw PATH [HEX] [fill=N]` | sends these message bytes, followed by N bytes of `x` |
//! | `metadata NAME=VALUE..` | sent with the next call |
//! | `until TEXT COMMAND..` | repeats the command until its output contains TEXT, and prints that output |
//! | `repeat N COMMAND..` | `{i}` becomes 00000, 00001, ..; prints the last output and stops at the first error |
//! | `restart` | kills the server and starts it on the same data |

mod cluster;
mod lease;
mod lock;
mod maintenance;
pub mod watch;

use crate::render::{self, Place};
use crate::request::{self, Args, Names};
use crate::script::Line;
use crate::transport::Target;
use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use cetera_testbed::calls::{BoxFuture, Duplex, Metadata, Status, Transport};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The timeout for one call or awaited condition.
pub const DEADLINE: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(50);

/// The state of a running script.
pub struct Session {
    target: Box<dyn Target>,
    transport: Arc<dyn Transport>,
    streams: BTreeMap<String, watch::Stream>,
    /// The stream name and watch ID of each named watcher.
    watchers: BTreeMap<String, (String, i64)>,
    /// The names of the watchers that the server rejected.
    rejected: Vec<String>,
    keepalive: Option<Duplex>,
    /// Lock and election calls started with `later=`.
    waiting: BTreeMap<String, lock::Waiting>,
    names: Names,
    /// An upper bound on each lease's deadline, by ID.
    deadlines: BTreeMap<i64, Instant>,
    has_restarted: bool,
    /// Sent with the next call.
    metadata: Metadata,
    /// The highest header revision so far.
    revision: i64,
    /// The cluster and member IDs, which must be the same in every response.
    identity: Option<(u64, u64)>,
}

impl Session {
    pub fn new(target: Box<dyn Target>) -> Session {
        Session {
            transport: target.transport(),
            target,
            streams: BTreeMap::new(),
            watchers: BTreeMap::new(),
            rejected: Vec::new(),
            keepalive: None,
            waiting: BTreeMap::new(),
            names: Names::new(),
            deadlines: BTreeMap::new(),
            has_restarted: false,
            metadata: Metadata::new(),
            revision: 0,
            identity: None,
        }
    }

    /// Runs one command and returns its output, which includes server errors. `Err` aborts the script: the command is
    /// invalid, a wait timed out, or a response violated an invariant.
    pub fn run<'a>(&'a mut self, line: &'a Line) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move {
            if let Some(copies) = request::repeated(line)? {
                return self.run_repeated(&copies).await;
            }
            match line.name() {
                "put" => {
                    let request = request::put(line, &self.names)?;
                    self.call_and_render("/etcdserverpb.KV/Put", request.encode_to_vec()).await
                }
                "delete" => {
                    let request = request::delete(line, &self.names)?;
                    self.call_and_render("/etcdserverpb.KV/DeleteRange", request.encode_to_vec()).await
                }
                "txn" => {
                    let request = request::txn(line, &self.names)?;
                    self.call_and_render("/etcdserverpb.KV/Txn", request.encode_to_vec()).await
                }
                "range" => self.range(line).await,
                "rangestream" => self.range_stream(line).await,
                "raw" => self.raw(line).await,
                "metadata" => {
                    let mut args = Args::new(line, 1, &[], &self.names);
                    self.metadata = args.rest();
                    args.finish().map(|()| String::new())
                }
                "until" => self.until(line).await,
                "restart" => self.restart().await,
                "watch" | "cancel" | "progress" | "expect" | "drain" | "send" | "close" | "drop" => {
                    self.run_watch(line).await
                }
                "grant" | "revoke" | "keepalive" | "ttl" | "leases" | "past" => self.run_lease(line).await,
                "lock" | "unlock" | "campaign" | "leader" | "proclaim" | "resign" | "observe" | "answer"
                | "abandon" => self.run_lock(line).await,
                _ => self.run_maintenance(line).await,
            }
        })
    }

    async fn run_repeated(&mut self, copies: &[Line]) -> Result<String, String> {
        let mut last = String::new();
        for copy in copies {
            last = self.run(copy).await?;
            if is_error(&last) {
                break;
            }
        }
        Ok(last)
    }

    async fn until(&mut self, line: &Line) -> Result<String, String> {
        let wanted = line.words.get(1).ok_or("usage: until TEXT COMMAND..")?;
        let wanted = String::from_utf8_lossy(&wanted.value).into_owned();
        let command = Line { words: line.words[2..].to_vec(), ..line.clone() };
        let deadline = Instant::now() + DEADLINE;
        loop {
            let output = self.run(&command).await?;
            if output.contains(&wanted) {
                return Ok(output);
            }
            if Instant::now() >= deadline {
                return Err(format!("timed out waiting for {wanted:?}; last output:\n{output}"));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn restart(&mut self) -> Result<String, String> {
        self.streams.clear();
        self.watchers.clear();
        self.keepalive = None;
        self.waiting.clear();
        self.target.restart().await?;
        self.transport = self.target.transport();
        self.has_restarted = true;
        Ok("restarted\n".to_owned())
    }

    async fn range(&mut self, line: &Line) -> Result<String, String> {
        let request = request::range(line, &self.names, &["brief"])?;
        if !has_flag(line, "brief") {
            return self.call_and_render("/etcdserverpb.KV/Range", request.encode_to_vec()).await;
        }
        let result = self.call::<pb::RangeResponse>("/etcdserverpb.KV/Range", request.encode_to_vec()).await?;
        self.show(result, |r| (r.header.as_ref(), render::range_brief(r)))
    }

    /// Merges the chunks into one response, which must equal that of Range, and checks each chunk (KV-12).
    async fn range_stream(&mut self, line: &Line) -> Result<String, String> {
        let request = request::range(line, &self.names, &["brief", "chunks"])?;
        let mut stream = self.open("/etcdserverpb.KV/RangeStream");
        send(&mut stream, request.encode_to_vec()).await?;
        stream.send = None;
        let mut chunks: Vec<pb::RangeResponse> = Vec::new();
        let end = loop {
            match receive(&mut stream, Instant::now() + DEADLINE).await? {
                Ok(bytes) => {
                    let chunk: pb::RangeStreamResponse = decode(&bytes)?;
                    chunks.push(chunk.range_response.ok_or("a chunk has no range response")?);
                }
                Err(status) => break status,
            }
        };
        if end.code != "OK" {
            return Ok(error_text(&end));
        }
        let (last, earlier) = chunks.split_last().ok_or("the stream returned no chunks")?;
        if earlier.iter().any(|c| c.header.is_some() || c.more || c.count != 0) {
            return Err("a chunk before the last carries header, more or count".to_owned());
        }
        self.check_header(last.header.as_ref())?;
        let kvs = chunks.iter().flat_map(|c| c.kvs.iter().cloned()).collect();
        let merged = pb::RangeResponse { kvs, ..last.clone() };
        let mut text =
            if has_flag(line, "brief") { render::range_brief(&merged) } else { render::range(&merged, Place::Top) };
        if has_flag(line, "chunks") {
            let sizes: Vec<_> = chunks.iter().map(|c| c.kvs.len().to_string()).collect();
            text.push_str(&format!("  chunks {}\n", sizes.join(" ")));
        }
        Ok(text)
    }

    async fn raw(&mut self, line: &Line) -> Result<String, String> {
        let mut args = Args::new(line, 1, &[], &self.names);
        let path = args.required_text("path")?;
        let mut body = parse_hex(&args.optional().unwrap_or_default())?;
        let fill = usize::try_from(args.number("fill")?).map_err(|e| e.to_string())?;
        args.finish()?;
        body.extend(std::iter::repeat_n(b'x', fill));
        self.call_and_render(&path, body).await
    }

    /// Makes a unary call and renders the response according to its path.
    async fn call_and_render(&mut self, path: &str, body: Vec<u8>) -> Result<String, String> {
        let bytes = match self.unary(path, body).await? {
            Ok(bytes) => bytes,
            Err(status) => return Ok(error_text(&status)),
        };
        let (header, text) = match path {
            "/etcdserverpb.KV/Range" => {
                let r: pb::RangeResponse = decode(&bytes)?;
                (r.header, render::range(&r, Place::Top))
            }
            "/etcdserverpb.KV/Put" => {
                let r: pb::PutResponse = decode(&bytes)?;
                (r.header, render::put(&r, Place::Top))
            }
            "/etcdserverpb.KV/DeleteRange" => {
                let r: pb::DeleteRangeResponse = decode(&bytes)?;
                (r.header, render::delete(&r, Place::Top))
            }
            "/etcdserverpb.KV/Txn" => {
                let r: pb::TxnResponse = decode(&bytes)?;
                (r.header, render::txn(&r, Place::Top))
            }
            "/grpc.health.v1.Health/Check" => {
                let r: cetera_proto::health::HealthCheckResponse = decode(&bytes)?;
                return Ok(format!("health {}\n", r.status().as_str_name()));
            }
            _ => return Ok(format!("answered {path}\n")),
        };
        self.check_header(header.as_ref())?;
        Ok(text)
    }

    async fn call<M: Message + Default>(&mut self, path: &str, body: Vec<u8>) -> Result<Result<M, Status>, String> {
        match self.unary(path, body).await? {
            Ok(bytes) => Ok(Ok(decode(&bytes)?)),
            Err(status) => Ok(Err(status)),
        }
    }

    async fn unary(&mut self, path: &str, body: Vec<u8>) -> Result<Result<Bytes, Status>, String> {
        let metadata = std::mem::take(&mut self.metadata);
        let call = self.transport.unary(path, metadata, body.into());
        tokio::time::timeout(DEADLINE, call).await.map_err(|_| format!("{path} timed out"))
    }

    fn open(&mut self, path: &str) -> Duplex {
        self.transport.stream(path, std::mem::take(&mut self.metadata))
    }

    /// Renders a response or error, and passes the header to [`Session::check_header`].
    fn show<M>(
        &mut self,
        result: Result<M, Status>,
        render: impl FnOnce(&M) -> (Option<&pb::ResponseHeader>, String),
    ) -> Result<String, String> {
        match result {
            Ok(message) => {
                let (header, text) = render(&message);
                self.check_header(header)?;
                Ok(text)
            }
            Err(status) => Ok(error_text(&status)),
        }
    }

    /// Checks that the cluster and member IDs are unchanged, and records the revision.
    fn check_header(&mut self, header: Option<&pb::ResponseHeader>) -> Result<(), String> {
        let Some(header) = header else { return Ok(()) };
        let identity = (header.cluster_id, header.member_id);
        if *self.identity.get_or_insert(identity) != identity {
            return Err(format!("the header's cluster or member ID changed: {header:?}"));
        }
        self.revision = self.revision.max(header.revision);
        Ok(())
    }
}

/// Renders `Code: message`. The leading capital distinguishes errors from other output.
fn error_text(status: &Status) -> String {
    format!("{}: {}\n", status.code, status.message).replace(": \n", "\n")
}

fn is_error(output: &str) -> bool {
    output.starts_with(|c: char| c.is_ascii_uppercase())
}

fn has_flag(line: &Line, flag: &str) -> bool {
    line.words.iter().any(|w| w.name.is_none() && !w.quoted && w.value == flag)
}

/// Decodes a message and checks its re-encoded length, to catch explicit defaults and fields unknown to etcd.
fn decode<M: Message + Default>(bytes: &Bytes) -> Result<M, String> {
    let message = M::decode(bytes.clone()).map_err(|e| format!("response: {e}"))?;
    if message.encoded_len() != bytes.len() {
        return Err(format!("a response of {} bytes re-encodes to {} bytes", bytes.len(), message.encoded_len()));
    }
    Ok(message)
}

async fn send(stream: &mut Duplex, body: Vec<u8>) -> Result<(), String> {
    let sender = stream.send.as_ref().ok_or("the stream is closed")?;
    // The receiver reports the status of a closed stream.
    let _ = sender.send(body.into()).await;
    Ok(())
}

/// Returns the next message or the stream's status. Fails at `deadline`.
async fn receive(stream: &mut Duplex, deadline: Instant) -> Result<Result<Bytes, Status>, String> {
    let next = tokio::time::timeout_at(deadline, stream.receive.recv()).await;
    let ended = Status { code: "OK", message: "the stream had ended before".to_owned() };
    next.map(|item| item.unwrap_or(Err(ended))).map_err(|_| "timed out waiting for a response".to_owned())
}

fn parse_hex(text: &[u8]) -> Result<Vec<u8>, String> {
    let digit = |b: u8| char::from(b).to_digit(16).ok_or("hexadecimal digits expected");
    let pair = |p: &[u8]| -> Result<u8, String> {
        let &[high, low] = p else {
            return Err("an even number of digits expected".to_owned());
        };
        u8::try_from(digit(high)? * 16 + digit(low)?).map_err(|e| e.to_string())
    };
    text.chunks(2).map(pair).collect()
}

//! Relays the responses of unary RPCs, RangeStream and Snapshot as the client reads them.
//!
//! An RPC is retried until the proxy has something to send. After that, a failure ends the RPC with its status,
//! possibly in mid-message.
//!
//! Removing a namespace changes the length of a message, which must be sent first. A large Range is therefore read
//! twice (see [`Remeasured`]), and any other message is buffered within a limit.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cetera_etcd::raw::{ResponseParts, RetryPolicy, Status};
use cetera_etcd::{Client, Code};
use cetera_proto::grpc::prefix;
use cetera_proto::services::MethodId;

use super::admission::{Admission, Charge, exhausted};
use super::answers::ResponseWriter;
use super::caller::{Caller, Retry};
use super::deadline::Deadline;
use super::message::{Payload, end_of_unary};
use super::pool::Member;
use super::remeasure::Remeasured;
use super::{Proxy, namespace};

/// The largest response that is never dropped, such as the confirmation of a write.
const TINY_BYTES: usize = 4 << 10;
/// The largest response that needs no charge. It is no more than an open stream may buffer anyway.
const SMALL_BYTES: usize = 32 << 10;
/// The largest Range response that is buffered to remove a namespace. Typical pages of a list are read only once.
const BUFFERED_RANGE_BYTES: usize = 4 << 20;
/// Why the response to a write found no room.
const CROWDED: &str = "too many large responses are in flight";
const OVERSIZED: &str = "removing its namespace needs a higher --memory-limit";

pub(super) struct Relay {
    pub(super) proxy: Arc<Proxy>,
    pub(super) caller: Caller,
    pub(super) admission: Arc<Admission>,
    pub(super) method: MethodId,
    pub(super) retry: Retry,
    pub(super) deadline: Deadline,
}

/// A unary response that is ready to be sent.
pub(super) enum Started {
    Small(Payload),
    Large(Box<Large>),
}

pub(super) struct Large {
    source: Source,
    charge: Charge,
    member: Arc<Member>,
}

enum Source {
    Unchanged(ResponseParts),
    Remeasured(Remeasured),
    Buffered(Payload, Charge),
}

/// The result of an attempt in which the member responded.
enum Outcome {
    Small(Payload),
    /// Has a charge unless the RPC already had one.
    Large(Box<Source>, Option<Charge>),
    /// There is no room, so the read was canceled. It uses no memory while it waits to be repeated.
    Postponed,
    /// There is no room, so the response was dropped.
    Rejected(Status),
}

impl Relay {
    /// Runs a unary RPC until its response can be sent.
    pub(super) async fn start(&self, request: Payload) -> Result<Started, Status> {
        let delete = (self.method == MethodId::DeleteRange).then(|| request.0.clone());
        let request = &namespace::enter(&self.proxy.namespace, self.method, request)?;
        let attempts = async {
            let mut reserved = None;
            loop {
                let has_charge = reserved.is_some();
                let attempt = |client| self.attempt(client, request, has_charge);
                match self.caller.call(self.retry, attempt).await? {
                    (Outcome::Small(response), _) => return Ok(Started::Small(self.leave(response)?)),
                    (Outcome::Large(source, charge), member) => {
                        let charge = charge.or(reserved).expect("a large response has a new or a reserved charge");
                        return Ok(Started::Large(Box::new(Large { source: *source, charge, member })));
                    }
                    (Outcome::Postponed, _) => reserved = Some(self.admission.admit().await?),
                    (Outcome::Rejected(status), _) if self.retry == Retry::Read => return Err(status),
                    (Outcome::Rejected(status), _) if status.code == Code::ResourceExhausted => {
                        return Err(dropped(OVERSIZED));
                    }
                    (Outcome::Rejected(_), _) => return Err(dropped(CROWDED)),
                }
            }
        };
        let report = |status| namespace::leave_error(&self.proxy.namespace, delete, self.deadline.report(status));
        self.deadline.limit(attempts).await.map_err(report)
    }

    async fn attempt(&self, client: Client, request: &Payload, has_charge: bool) -> Result<Outcome, Status> {
        let client = self.with_deadline(&client);
        let mut parts = client.call_in_parts_raw(self.method, RetryPolicy::No, request).await?;
        let missing = || Status::new(Code::DataLoss, "the server ended the RPC without a response");
        let len = parts.remaining().ok_or_else(missing)?;
        if len > TINY_BYTES && self.admission.unsent.refuses(0) {
            return Ok(Outcome::Rejected(exhausted()));
        }
        if len <= SMALL_BYTES {
            let response = collect(&mut parts).await?;
            return end_of_unary(&mut parts).await.map(|()| Outcome::Small(response));
        }
        let charge = match self.admission.try_admit(len) {
            _ if has_charge => None,
            Some(charge) => Some(charge),
            None if self.retry == Retry::Read => return Ok(Outcome::Postponed),
            None => match self.admission.admit_arriving(len).await {
                Ok(charge) => Some(charge),
                Err(status) => return Ok(Outcome::Rejected(status)),
            },
        };
        let source = if !self.is_rewritten() {
            Source::Unchanged(parts)
        } else if self.method == MethodId::Range && len > BUFFERED_RANGE_BYTES {
            Source::Remeasured(Remeasured::open(&client, &self.proxy.namespace, request, parts).await?)
        } else {
            let buffer = match self.admission.admit_buffer(len).await {
                Ok(buffer) => buffer,
                Err(status) => return Ok(Outcome::Rejected(status)),
            };
            let response = collect(&mut parts).await?;
            end_of_unary(&mut parts).await?;
            Source::Buffered(self.leave(response)?, buffer)
        };
        Ok(Outcome::Large(Box::new(source), charge))
    }

    /// Sends a large unary response.
    pub(super) async fn finish(&self, large: Box<Large>, answers: &ResponseWriter) -> Result<(), Status> {
        let Large { source, charge, member } = *large;
        let sent = match source {
            Source::Unchanged(mut parts) => {
                let relay = async {
                    copy(&mut parts, answers, &charge).await?;
                    end_of_unary(&mut parts).await
                };
                self.supervise(&member, relay).await
            }
            Source::Remeasured(range) => {
                self.supervise(&member, range.send(&self.proxy.namespace, answers, &charge)).await
            }
            Source::Buffered(response, buffer) => {
                self.deadline.limit(send_buffered(response, answers, [&charge, &buffer])).await
            }
        };
        sent.map_err(|status| if self.retry == Retry::Write { dropped(&status.message) } else { status })
    }

    /// Relays a server-streaming RPC that transfers bulk data.
    pub(super) async fn stream(&self, request: Payload, answers: &ResponseWriter) -> Result<(), Status> {
        let request = &namespace::enter(&self.proxy.namespace, self.method, request)?;
        let open = |client: Client| async move {
            self.with_deadline(&client).call_in_parts_raw(self.method, RetryPolicy::No, request).await
        };
        let charge = self.deadline.limit(self.admission.admit()).await?;
        let (mut parts, member) = self.deadline.limit(self.caller.call(self.retry, open)).await?;
        let relay = async {
            while let Some(len) = parts.remaining() {
                if self.is_rewritten() {
                    let buffer = self.admission.admit_buffer(len).await?;
                    let response = self.leave(collect(&mut parts).await?)?;
                    send_buffered(response, answers, [&charge, &buffer]).await?;
                } else {
                    copy(&mut parts, answers, &charge).await?;
                }
                parts.next_message().await?;
            }
            Ok(())
        };
        self.supervise(&member, relay).await
    }

    fn is_rewritten(&self) -> bool {
        !self.proxy.namespace.is_root() && namespace::has_keys(self.method)
    }

    fn leave(&self, response: Payload) -> Result<Payload, Status> {
        namespace::leave(&self.proxy.namespace, self.method, response)
    }

    fn with_deadline(&self, client: &Client) -> Client {
        client.with_timeout(self.deadline.remaining())
    }

    /// Runs a transfer that can no longer move to another member.
    async fn supervise(&self, member: &Member, relay: impl Future<Output = Result<(), Status>>) -> Result<(), Status> {
        self.deadline.limit(member.unless_stalled(self.retry.tolerance_once_started(), relay)).await
    }
}

/// Returns the error for a write whose response cannot be delivered. No client resends a write after this code.
fn dropped(cause: &str) -> Status {
    let cause = cause.strip_prefix("grpc-proxy: ").unwrap_or(cause);
    Status::new(Code::DataLoss, format!("grpc-proxy: the request was executed, but its response was dropped: {cause}"))
}

/// Reads the current message into memory.
async fn collect(parts: &mut ResponseParts) -> Result<Payload, Status> {
    let first = parts.part().await?.unwrap_or_default();
    let Some(remaining @ 1..) = parts.remaining() else { return Ok(Payload(first)) };
    let mut message = BytesMut::with_capacity(first.len() + remaining);
    message.extend_from_slice(&first);
    while let Some(part) = parts.part().await? {
        message.extend_from_slice(&part);
    }
    Ok(Payload(message.freeze()))
}

/// Forwards the current message unchanged.
async fn copy(parts: &mut ResponseParts, answers: &ResponseWriter, charge: &Charge) -> Result<(), Status> {
    let len = parts.remaining().unwrap_or_default();
    answers.write(Bytes::copy_from_slice(&prefix(len)), || charge.is_wanted()).await?;
    while let Some(part) = parts.part().await? {
        answers.write(part, || charge.is_wanted()).await?;
    }
    Ok(())
}

async fn send_buffered(response: Payload, answers: &ResponseWriter, charges: [&Charge; 2]) -> Result<(), Status> {
    let is_wanted = || charges.iter().any(|charge| charge.is_wanted());
    answers.write(Bytes::copy_from_slice(&prefix(response.0.len())), is_wanted).await?;
    answers.write(response.0, is_wanted).await
}

//! Provides an in-memory frontend that drives the services in tests, without sockets.

use std::collections::BTreeMap;

use bytes::Bytes;
use cetera_proto::services::{self, Kind};

use crate::transport::{CallId, CallMetadata, Inbound, Mail, Outbound, PREFIX_BYTES, Services, Status, prefix};

pub struct MemoryFrontend<S> {
    services: S,
    queue: Vec<Inbound>,
    responses: BTreeMap<CallId, MemoryResponse>,
    next: u64,
}

/// The output that an RPC has received so far.
#[derive(Clone, Debug, Default)]
pub struct MemoryResponse {
    pub messages: Vec<Bytes>,
    /// The pieces of an incomplete message, including its prefix. [`MemoryFrontend::drained`] requests the next one.
    pub partial: Vec<u8>,
    /// The final status, once the RPC has ended.
    pub status: Option<Status>,
}

impl<S: Services> MemoryFrontend<S> {
    pub fn new(services: S) -> Self {
        MemoryFrontend { services, queue: Vec::new(), responses: BTreeMap::new(), next: 0 }
    }

    pub fn services(&mut self) -> &mut S {
        &mut self.services
    }

    /// Opens an RPC. Nothing reaches the services until [`turn`](Self::turn) is called.
    ///
    /// # Panics
    /// Panics if the path is unknown.
    pub fn open(&mut self, path: &str, metadata: CallMetadata) -> CallId {
        let method = services::method(path).expect("the path names a known method");
        let call = CallId(self.next);
        self.next += 1;
        self.responses.insert(call, MemoryResponse::default());
        self.queue.push(Inbound::Open { call, method, metadata });
        call
    }

    pub fn send(&mut self, call: CallId, message: &impl prost::Message) {
        self.send_bytes(call, message.encode_to_vec().into());
    }

    pub fn send_bytes(&mut self, call: CallId, body: Bytes) {
        self.queue.push(Inbound::Message { call, body });
    }

    pub fn half_close(&mut self, call: CallId) {
        self.queue.push(Inbound::HalfClose { call });
    }

    pub fn cancel(&mut self, call: CallId) {
        self.queue.push(Inbound::Cancel { call });
    }

    /// Reports that the output of a full stream has drained.
    pub fn drained(&mut self, call: CallId) {
        self.queue.push(Inbound::Drained { call });
    }

    /// Opens an RPC and sends one message. Also closes the client's side, unless the RPC is bidirectional.
    pub fn call(&mut self, path: &str, message: &impl prost::Message) -> CallId {
        let call = self.open(path, CallMetadata::default());
        self.send(call, message);
        if services::method(path).is_some_and(|method| method.kind != Kind::Bidi) {
            self.half_close(call);
        }
        call
    }

    /// Passes all queued events to the services as one batch, and then delivers `mail`.
    pub fn turn(&mut self, mail: &mut Vec<Mail>) {
        let mut out = Vec::new();
        self.services.handle(&mut self.queue, &mut out);
        self.queue.clear();
        self.services.deliver(mail, &mut out);
        mail.clear();
        self.take(out);
    }

    pub fn tick(&mut self, now_ms: u64) {
        let mut out = Vec::new();
        self.services.tick(now_ms, &mut out);
        self.take(out);
    }

    /// Runs turns until the services have no pending work.
    pub fn settle(&mut self) {
        while self.services.pending() {
            self.pending_turn();
        }
    }

    /// Runs one turn of the services' pending work.
    pub(crate) fn pending_turn(&mut self) {
        let mut out = Vec::new();
        self.services.turn(&mut out);
        self.take(out);
    }

    fn take(&mut self, out: Vec<Outbound>) {
        for outbound in out {
            match outbound {
                Outbound::Message { call, slices } => {
                    let response = self.responses.get_mut(&call).expect("services only respond to open RPCs");
                    assert!(response.status.is_none(), "a message after the end of {call:?}");
                    response.messages.push(slices.concat().into());
                }
                Outbound::Messages { call, messages } => {
                    let response = self.responses.get_mut(&call).expect("services only respond to open RPCs");
                    assert!(response.status.is_none(), "messages after the end of {call:?}");
                    response.messages.extend(messages.into_messages());
                }
                Outbound::Part { call, data, is_last } => {
                    let response = self.responses.get_mut(&call).expect("services only respond to open RPCs");
                    assert!(response.status.is_none(), "a part after the end of {call:?}");
                    response.partial.extend_from_slice(&data);
                    if is_last {
                        let mut message = Bytes::from(std::mem::take(&mut response.partial));
                        let head = message.split_to(PREFIX_BYTES);
                        assert_eq!(head[..], prefix(message.len()), "the announced length of {call:?}");
                        response.messages.push(message);
                    }
                }
                Outbound::Rejected { .. } | Outbound::Identified { .. } | Outbound::Queued { .. } => {}
                Outbound::Finish { call, status } | Outbound::Refused { call, status } => {
                    let response = self.responses.get_mut(&call).expect("services only end open RPCs");
                    assert!(response.status.is_none(), "{call:?} ended twice");
                    response.status = Some(status);
                }
            }
        }
    }

    pub fn response(&self, call: CallId) -> &MemoryResponse {
        &self.responses[&call]
    }

    /// Takes the messages that an RPC has received since they were last taken.
    pub fn take_messages(&mut self, call: CallId) -> Vec<Bytes> {
        self.responses.get_mut(&call).map(|response| std::mem::take(&mut response.messages)).unwrap_or_default()
    }
}

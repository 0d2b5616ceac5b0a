//! Implements the standard gRPC health service (G-15). The only known service name is `""`, which is serving unless
//! one of this member's conditions says otherwise.

use std::collections::BTreeMap;

use bytes::Bytes;
use cetera_proto::health::{
    HealthCheckRequest, HealthCheckResponse, HealthListResponse, health_check_response::ServingStatus,
};
use cetera_proto::services::{MethodId, ServiceId};
use prost::Message as _;

use crate::access::NodeAccess;
use crate::calls::Call;
use crate::context::{Context, decode, decode_of_stream};
use crate::service::{CallResult, Service};
use crate::status::{Code, other, unimplemented};
use crate::transport::{CallId, Outbound};

#[derive(Default)]
pub(crate) struct Health {
    watchers: BTreeMap<CallId, Watcher>,
}

/// A Watch stream for the known service name.
struct Watcher {
    sent: ServingStatus,
    /// While the stream is under backpressure, changes are not queued. It gets the latest status once it has drained.
    is_full: bool,
}

impl Health {
    /// Sends the status to the streams that last received a different one.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        let status = current(cx);
        for (call, watcher) in &mut self.watchers {
            if watcher.sent != status && !watcher.is_full {
                watcher.sent = status;
                send(cx, *call, status);
            }
        }
    }

    /// Returns whether a tick has nothing to do.
    pub(crate) fn is_quiet(&self) -> bool {
        self.watchers.is_empty()
    }
}

impl<N: NodeAccess> Service<N> for Health {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::HealthCheck => {
                let request: HealthCheckRequest = decode(body)?;
                if !request.service.is_empty() {
                    return Err(other(Code::NotFound, "unknown service"));
                }
                let response = serving(current(cx));
                cx.respond(call.id, vec![response.encode_to_vec().into()]);
            }
            MethodId::HealthList => {
                let statuses = [(String::new(), serving(current(cx)))].into();
                cx.respond(call.id, vec![HealthListResponse { statuses }.encode_to_vec().into()]);
            }
            MethodId::HealthWatch => {
                let request: HealthCheckRequest = decode_of_stream(body)?;
                let mut status = ServingStatus::ServiceUnknown;
                if request.service.is_empty() {
                    status = current(cx);
                    self.watchers.insert(call.id, Watcher { sent: status, is_full: false });
                }
                send(cx, call.id, status);
                cx.stream(call.id, ServiceId::Health);
            }
            _ => return Err(unimplemented(call.method)),
        }
        Ok(())
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.watchers.remove(&call);
    }

    fn full(&mut self, _: &mut Context<N>, call: CallId) {
        self.watchers.entry(call).and_modify(|watcher| watcher.is_full = true);
    }

    fn drained(&mut self, _: &mut Context<N>, call: CallId) {
        self.watchers.entry(call).and_modify(|watcher| watcher.is_full = false);
    }
}

fn current<N: NodeAccess>(cx: &Context<N>) -> ServingStatus {
    if cx.conditions.any(|row| row.is_not_serving) { ServingStatus::NotServing } else { ServingStatus::Serving }
}

fn send<N: NodeAccess>(cx: &mut Context<N>, call: CallId, status: ServingStatus) {
    cx.out.push(Outbound::Message { call, slices: vec![serving(status).encode_to_vec().into()] });
}

fn serving(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status as i32 }
}

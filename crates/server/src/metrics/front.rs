//! Counts RPCs per frontend thread and sums the counters when they are scraped.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use cetera_proto::grpc::Code;
use cetera_proto::services::{Kind, METHODS, Method, MethodId};

use super::count::Count;
use super::durations::{self, Durations};
use super::latency::{self, Latencies};

/// As in etcd, a read counts as a success if it returned OK, and a write if it has any definite outcome.
fn is_success(method: MethodId, code: Code) -> bool {
    let is_decided = !matches!(code, Code::Canceled | Code::DeadlineExceeded | Code::Internal | Code::Unavailable);
    code == Code::Ok || (method != MethodId::Range && is_decided)
}

#[derive(Debug, Default)]
struct MethodCounters {
    started: Count,
    handled: [Count; Code::ALL.len()],
    received: Count,
    sent: Count,
    took: Durations,
}

/// The counters of one frontend thread. Only that thread may update them.
#[derive(Debug)]
pub struct FrontendCounters {
    methods: Vec<MethodCounters>,
    received_bytes: Count,
    sent_bytes: Count,
    /// Unary calls by [`latency::bucket`].
    took: [Count; Latencies::BUCKETS],
}

#[derive(Clone, Debug, Default)]
pub(super) struct FrontendTotals {
    /// Calls that ended with an error other than `Canceled`.
    pub(super) failed: u64,
    /// Open watch streams.
    pub(super) watches: u64,
    pub(super) took: Latencies,
}

static ALL: Mutex<Vec<Weak<FrontendCounters>>> = Mutex::new(Vec::new());

impl FrontendCounters {
    pub fn register() -> Arc<FrontendCounters> {
        let counters = Arc::new(FrontendCounters {
            methods: METHODS.iter().map(|_| MethodCounters::default()).collect(),
            received_bytes: Count::default(),
            sent_bytes: Count::default(),
            took: Default::default(),
        });
        let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|counters| counters.strong_count() > 0);
        all.push(Arc::downgrade(&counters));
        counters
    }

    pub(crate) fn started(&self, method: &Method) {
        self.methods[method.id as usize].started.add(1);
    }

    /// Counts the status that ended a call.
    pub(crate) fn handled(&self, method: &Method, code: u32) {
        self.methods[method.id as usize].handled[Code::from_number(code) as usize].add(1);
    }

    /// Records the latency of a call.
    pub(crate) fn measured(&self, method: &Method, code: u32, took: Duration) {
        self.methods[method.id as usize].took.add(took, is_success(method.id, Code::from_number(code)));
        if method.kind == Kind::Unary {
            self.took[latency::bucket(took)].add(1);
        }
    }

    pub fn received(&self, method: &Method, bytes: usize) {
        self.methods[method.id as usize].received.add(1);
        self.received_bytes.add(bytes as u64);
    }

    pub(crate) fn sent(&self, method: &Method, messages: usize, bytes: usize) {
        self.methods[method.id as usize].sent.add(messages as u64);
        self.sent_bytes.add(bytes as u64);
    }
}

pub(super) fn totals() -> FrontendTotals {
    let mut totals = FrontendTotals::default();
    let all: Vec<_> = ALL.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade).collect();
    for counters in all {
        for method in &counters.methods {
            let failed =
                Code::ALL.iter().zip(&method.handled).filter(|(code, _)| !matches!(code, Code::Ok | Code::Canceled));
            totals.failed += failed.map(|(_, count)| count.get()).sum::<u64>();
        }
        let watch = &counters.methods[MethodId::Watch as usize];
        let ended: u64 = watch.handled.iter().map(Count::get).sum();
        totals.watches += watch.started.get().saturating_sub(ended);
        for (bucket, count) in counters.took.iter().enumerate() {
            totals.took.add(bucket, count.get());
        }
    }
    totals
}

fn kind_label(kind: Kind) -> &'static str {
    match kind {
        Kind::Unary => "unary",
        Kind::ServerStream => "server_stream",
        Kind::ClientStream => "client_stream",
        Kind::Bidi => "bidi_stream",
    }
}

/// Renders every method and code, including zeros. `extensive` adds `grpc_server_handling_seconds`.
pub(super) fn render(out: &mut String, extensive: bool) {
    let all: Vec<_> = ALL.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade).collect();
    let sum = |get: &dyn Fn(&FrontendCounters) -> u64| all.iter().map(|counters| get(counters)).sum::<u64>();
    for (name, help, bytes) in [
        ("received", "received from grpc clients", sum(&|c| c.received_bytes.get())),
        ("sent", "sent to grpc clients", sum(&|c| c.sent_bytes.get())),
    ] {
        let name = format!("etcd_network_client_grpc_{name}_bytes_total");
        let _ = writeln!(out, "# HELP {name} The total number of bytes {help}.\n# TYPE {name} counter\n{name} {bytes}");
    }
    let methods: Vec<(&Method, String)> = METHODS
        .iter()
        .map(|method| {
            let (kind, name, service) = (kind_label(method.kind), method.name, method.service);
            (method, format!("grpc_method=\"{name}\",grpc_service=\"{service}\",grpc_type=\"{kind}\""))
        })
        .collect();
    let name = "grpc_server_handled_total";
    let help = "Total number of RPCs completed on the server, regardless of success or failure.";
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} counter");
    for (method, labels) in &methods {
        for (code, code_name) in Code::ALL.map(Code::name).iter().enumerate() {
            let count = sum(&|c| c.methods[method.id as usize].handled[code].get());
            let _ = writeln!(out, "{name}{{grpc_code=\"{code_name}\",{labels}}} {count}");
        }
    }
    type Number = fn(&MethodCounters) -> u64;
    let numbers: [(&str, &str, Number); 3] = [
        ("grpc_server_started_total", "RPCs started on the server", |method| method.started.get()),
        ("grpc_server_msg_received_total", "RPC stream messages received on the server", |method| {
            method.received.get()
        }),
        ("grpc_server_msg_sent_total", "gRPC stream messages sent by the server", |method| method.sent.get()),
    ];
    for (name, help, number) in numbers {
        let _ = writeln!(out, "# HELP {name} Total number of {help}.\n# TYPE {name} counter");
        for (method, labels) in &methods {
            let _ = writeln!(out, "{name}{{{labels}}} {}", sum(&|c| number(&c.methods[method.id as usize])));
        }
    }
    let took = |method: &Method| all.iter().map(|c| &c.methods[method.id as usize].took).collect::<Vec<_>>();
    let name = "etcd_server_request_duration_seconds";
    let help = "Response latency distribution in seconds for each type.";
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} histogram");
    for (method, _) in &methods {
        if let Some(kind) = durations::request_type(method) {
            durations::render_requests(out, name, &kind, &took(method));
        }
    }
    if extensive {
        let name = "grpc_server_handling_seconds";
        let help =
            "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.";
        let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} histogram");
        for (method, labels) in &methods {
            durations::render_handling(out, name, labels, &took(method));
        }
    }
}

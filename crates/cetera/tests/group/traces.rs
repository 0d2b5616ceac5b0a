//! Tests the OpenTelemetry spans that members export.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use cetera_etcd::Client;
use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_otlp::messages::{KeyValue, Span, boolean, int, span::SpanKind, status::StatusCode, text};
use cetera_proto::etcdserverpb::{self as pb, compare::TargetUnion, request_op::Request, watch_request::RequestUnion};
use cetera_proto::grpc::Code;
use cetera_proto::services::MethodId;
use cetera_testbed::Member;
use cetera_testbed::process::{Server, free_address};
use cetera_testbed::wait::until;
use prost::Message;

use super::noisy::findings;
use super::sole;
use crate::collector::Collector;
use crate::ctl::Ctl as _;
use crate::programs::CETERA;

const PUT: &str = "etcdserverpb.KV/Put";
const CALLER: u64 = 7;
const SECRET: &str = "never-exported";
const ALWAYS: &str = "--distributed-tracing-sampling-rate=1000000";

fn start(member: &Member, collector: &str, flags: &[&str]) {
    let tracing = ["--enable-distributed-tracing", "--distributed-tracing-address", collector];
    member.start_with(&[&tracing, flags].concat()).await_ready();
}

fn traced(flags: &[&str]) -> (Member, Collector) {
    let (mut member, address) = (sole("one"), free_address());
    member.launch.set_env("OTEL_RESOURCE_ATTRIBUTES", "zone=a%20b,service.name=overridden");
    member.launch.set_env("OTEL_EXPORTER_OTLP_HEADERS", "Tenant=blue");
    let collector = Collector::start(&address);
    start(&member, &address, flags);
    (member, collector)
}

fn sampled(trace: u128) -> String {
    format!("00-{trace:032x}-{CALLER:016x}-01")
}

fn client(address: &str, parent: &str) -> Client {
    let mut context = http::HeaderMap::new();
    context.insert("traceparent", parent.parse().expect("a header"));
    context.insert("tracestate", "a=1, b=2".parse().expect("a header"));
    Client::builder(address).wait_for_connection().build().expect("a client").forwarding(Some(context.into()))
}

fn call(client: Client, method: MethodId, request: &impl Message) -> Result<(), Status> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(client.call_raw(method, RetryPolicy::No, request))
}

fn put_request(key: &[u8]) -> pb::PutRequest {
    pb::PutRequest { key: key.to_vec().into(), value: SECRET.into(), ..Default::default() }
}

fn put(address: &str, parent: &str, key: &[u8]) {
    call(client(address, parent), MethodId::Put, &put_request(key)).expect("a put");
}

fn first_attributes(collector: &Collector, name: &str) -> Vec<KeyValue> {
    collector.spans().iter().filter(|span| span.name == name).map(|span| span.attributes[0].clone()).collect()
}

/// Checks that a write's phases are consecutive and within their parent, and returns their durations.
fn phases(collector: &Collector, trace: u128, parent: &str) -> [Duration; 3] {
    let parent = collector.span(trace, parent);
    let mut at = parent.start_time_unix_nano;
    ["wait", "consensus", "apply"].map(|name| {
        let span = collector.span(trace, name);
        assert_eq!((&span.parent_span_id, span.start_time_unix_nano), (&parent.span_id, at));
        assert!((at..=parent.end_time_unix_nano).contains(&span.end_time_unix_nano), "{span:?}");
        at = span.end_time_unix_nano;
        Duration::from_nanos(at - span.start_time_unix_nano)
    })
}

#[test]
fn spans_join_the_callers_trace_directly_and_through_the_proxy_and_the_gateway() {
    let (member, collector) = traced(&["--distributed-tracing-instance-id=m1"]);
    put(member.address(), &sampled(1), b"k");
    let (proxy, mut command) = (free_address(), Command::new(CETERA));
    command.args(["grpc-proxy", "start", "--listen-addr", &proxy, "--endpoints", member.address()]);
    let process = Server::spawn(&mut command, &member.data_dir().with_extension("proxy")).unwrap();
    put(&proxy, &sampled(2), b"k");
    drop(process);
    for (trace, prefix) in [(3, ""), (4, "Grpc-Metadata-")] {
        let head = "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 14";
        let context = format!("{prefix}Traceparent: {}\r\n{prefix}Tracestate: a=1,b=2", sampled(trace));
        let mut stream = TcpStream::connect(member.address()).unwrap();
        write!(stream, "{head}\r\n{context}\r\n\r\n{{\"key\":\"aw==\"}}").unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap();
    }
    let (host, port) = member.address().split_once(':').unwrap();
    let attributes = [
        text("rpc.method", PUT),
        text("rpc.system.name", "grpc"),
        text("server.address", host),
        int("server.port", port.parse().unwrap()),
        text("rpc.response.status_code", "OK"),
    ];
    for trace in 1..=4 {
        let (server, put) = (collector.span(trace, PUT), collector.span(trace, "put"));
        assert_eq!((server.kind(), &server.parent_span_id[..]), (SpanKind::Server, &CALLER.to_be_bytes()[..]));
        assert_eq!((&server.attributes[..], &server.trace_state[..]), (&attributes[..], "a=1,b=2"));
        assert_eq!((put.parent_span_id, put.attributes), (server.span_id, vec![text("key", "k")]));
        phases(&collector, trace, "put");
    }
    let state = collector.state();
    let resource = [text("service.instance.id", "m1"), text("service.name", "etcd"), text("zone", "a b")];
    assert_eq!(state.accepted[0].resource.as_ref().unwrap().attributes, resource);
    assert_eq!(state.headers["tenant"], "blue");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_rate_applies_only_without_a_valid_parent() {
    for (rate, expected) in [(0, 0..=0), (250_000, 15..=95), (1_000_000, 200..=200)] {
        let (member, collector) =
            traced(&[&format!("--distributed-tracing-sampling-rate={rate}"), "--unsafe-no-fsync"]);
        let plain = member.client();
        (0..199).for_each(|_| _ = plain.put("root", "").unwrap());
        put(member.address(), &sampled(0), b"root");
        put(member.address(), &sampled(1).replace("-01", "-00"), b"unsampled");
        put(member.address(), &sampled(2), b"sampled");
        collector.span(2, PUT);
        let is_root = |span: &&Span| span.name == PUT && span.parent_span_id.is_empty();
        let roots = collector.spans().iter().filter(is_root).count();
        assert!(expected.contains(&roots), "{roots} traces at a rate of {rate}");
        assert_eq!(first_attributes(&collector, "put").len(), roots + 1);
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn spans_show_bounded_keys_and_no_secrets() {
    let (member, collector) = traced(&[ALWAYS]);
    let within = |trace| client(member.address(), &sampled(trace));
    put(member.address(), &sampled(1), &[b"\xffk", "é".repeat(9_000).as_bytes()].concat());
    let target_union = Some(TargetUnion::Value(SECRET.into()));
    let compare = vec![pb::Compare { key: "c".into(), target: 3, target_union, ..Default::default() }];
    let success = vec![pb::RequestOp { request: Some(Request::RequestPut(put_request(b"k"))) }];
    call(within(2), MethodId::Txn, &pb::TxnRequest { compare, success, failure: Vec::new() }).unwrap();
    call(within(3), MethodId::Put, &put_request(b"")).unwrap_err();
    // The name is not UTF-8, so this request is malformed.
    call(within(4), MethodId::UserAdd, &put_request(b"\xff")).unwrap_err();
    member.ok(&["user", "add", &format!("root:{SECRET}")]);
    member.ok(&["auth", "enable"]);
    let login = |name: &str| pb::AuthenticateRequest { name: name.into(), password: SECRET.into() };
    call(within(5), MethodId::Authenticate, &login(SECRET)).unwrap_err();
    let pb::AuthenticateResponse { token, .. } = collector
        .runtime
        .block_on(within(6).call_raw(MethodId::Authenticate, RetryPolicy::No, &login("root")))
        .unwrap();
    call(within(7).with_token_raw(Some(SECRET)), MethodId::Put, &put_request(b"k")).unwrap_err();
    call(within(8).with_token_raw(Some(&token)), MethodId::Put, &put_request(b"k")).unwrap();

    collector.span(8, PUT);
    let exported = format!("{:?}", collector.state().accepted);
    assert!(!exported.contains(SECRET) && !exported.contains(&token), "{exported}");
    assert_eq!(collector.span(1, "put").attributes, [text("key", format!("\\xffk{}", "é".repeat(253)))]);
    let txn = collector.span(2, "txn").attributes;
    assert_eq!(txn[..2], [text("compare_first_key", "c"), text("success_first_key", "k")]);
    assert!(txn.contains(&boolean("read_only", false)));
    let invalid = collector.span(3, PUT);
    assert!(
        invalid.status.is_none() && invalid.attributes.contains(&text("rpc.response.status_code", "INVALID_ARGUMENT"))
    );
    let status = collector.span(4, "etcdserverpb.Auth/UserAdd").status.unwrap();
    assert_eq!((status.code(), &status.message[..]), (StatusCode::Error, ""));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn watchers_and_renewals_have_spans_before_their_streams_end() -> Result<(), Status> {
    let (member, collector) = traced(&[]);
    let client = client(member.address(), &sampled(1));
    member.client().put("b", &"x".repeat(100_000)).unwrap();
    let request = |union| pb::WatchRequest { request_union: Some(union) };
    let (id, streams) = collector.runtime.block_on(async {
        let mut watch = client.stream_raw::<_, pb::WatchResponse>(MethodId::Watch).await?;
        // The second range is empty, so the member rejects it.
        for (key, end) in [("a", ""), ("z", "a"), ("b", "")].into_iter().chain([("more", ""); 300]) {
            let (key, range_end) = (key.into(), end.into());
            let create = pb::WatchCreateRequest { key, range_end, start_revision: 1, ..Default::default() };
            watch.send(&request(RequestUnion::CreateRequest(create))).await?;
        }
        for _ in 0..304 {
            watch.message().await?;
        }
        watch.send(&request(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 1 }))).await?;
        let grant = pb::LeaseGrantRequest { ttl: 600, id: 0 };
        let pb::LeaseGrantResponse { id, .. } = client.call_raw(MethodId::LeaseGrant, RetryPolicy::No, &grant).await?;
        let mut renewals = client.stream_raw::<_, ()>(MethodId::LeaseKeepAlive).await?;
        renewals.send(&pb::LeaseKeepAliveRequest { id }).await?;
        Ok::<_, Status>((id, (watch, renewals)))
    })?;
    assert_eq!(collector.span(1, "lease_grant").attributes, [int("id", id), int("ttl", 600)]);
    assert_eq!(collector.span(1, "lease_renew").attributes, [int("id", id)]);
    let canceled = collector.span(1, "watch");
    assert_eq!(first_attributes(&collector, "watch"), [text("key", "b")]);
    drop(streams);
    assert_eq!(collector.span(1, "etcdserverpb.Watch/Watch").span_id, canceled.parent_span_id);
    // The rejected watcher may have held a place while the others arrived.
    assert!((255..=256).contains(&first_attributes(&collector, "watch").len()));
    Ok(())
}

#[cfg(feature = "fault-hooks")]
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_slow_quorum_is_shown_as_consensus_on_every_kind_of_member() {
    let address = free_address();
    let (collector, flag) = (Collector::start(&address), format!("--distributed-tracing-address={address}"));
    let mut cluster = super::three(&["--initial-cluster-state=auto", "--enable-distributed-tracing", &flag]);
    cluster.iter_mut().for_each(super::enable_faults);
    let voters = [&cluster[0], &cluster[1]];
    for voter in voters.map(|voter| voter.start_with(&[&super::listing(voters)])) {
        voter.await_ready();
    }
    cluster[2].start_with(&["--read-replica"]).await_ready();
    voters.iter().for_each(|voter| super::set_faults(voter, "sync_delay_us 100000"));
    let (slow, mut trace) = (Duration::from_millis(100), 0);
    for member in cluster.iter() {
        // A busy machine can prolong any phase of one write.
        until("a write that only consensus delays", || {
            trace += 1;
            call(client(member.address(), &sampled(trace)), MethodId::Put, &put_request(b"k")).is_ok()
                && phases(&collector, trace, "put").map(|took| took >= slow) == [false, true, false]
        });
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn only_transient_failures_are_retried() {
    let (member, collector) = traced(&[]);
    for (trace, code) in [(1, Code::InvalidArgument), (2, Code::Unavailable)] {
        collector.state().code = code as u32;
        call(client(member.address(), &sampled(trace)), MethodId::Status, &()).unwrap();
        until("a rejected export", || collector.state().rejections >= trace as usize);
    }
    collector.state().code = 0;
    assert_eq!(vec![collector.span(2, "etcdserverpb.Maintenance/Status")], collector.spans());
    assert!(member.http_get("/metrics").unwrap().contains("\ncetera_trace_dropped_spans_total 1\n"));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_silent_collector_loses_spans_and_delays_neither_requests_nor_shutdown() {
    let (member, silent) = (sole("one"), TcpListener::bind("127.0.0.1:0").unwrap());
    start(&member, &silent.local_addr().unwrap().to_string(), &[ALWAYS, "--memory-limit=64MiB", "--unsafe-no-fsync"]);
    let (client, key) = (member.client(), "k".repeat(500));
    (0..1_300).for_each(|_| _ = client.put(&key, "").unwrap());
    assert!(!member.http_get("/metrics").unwrap().contains("\ncetera_trace_dropped_spans_total 0\n"));
    until("a warning", || !findings(&member, "tracing_failing").is_empty());
    drop(client);
    let began = Instant::now();
    member.stop();
    // Each of the queued batches would take this long.
    assert!(began.elapsed() < Duration::from_secs(10));
}

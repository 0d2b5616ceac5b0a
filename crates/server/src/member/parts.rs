//! Creates a member's listeners, peer transport, audit log, trace exporter and frontend threads.

mod listeners;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cetera_config::Config;
use cetera_otlp::Exporter;
use cetera_services::NodeAccess as _;
use cetera_services::hub::HubOptions;
use cetera_tls::Tls;

pub(super) use self::listeners::{bind, bind_peers, check_client_urls, check_distinct};
use crate::bootstrap::Running;
use crate::front::thread::{Bound, FrontendOptions, Frontends, Handlers};
use crate::http::Endpoints;
use crate::http::peer::PeerEndpoints;
use crate::node_thread::MailBox;
use crate::overview::Overview;
use crate::peer::{PeerListener, PeerOptions, Peers, PeersHandle};
use crate::requests::RequestObserver;
use crate::requests::audit;
use crate::requests::slow::Slow;
use crate::requests::trace::{Tracer, Tracing};
use crate::rpc::{RpcServices, Settings, watch::WatchService};

/// Request messages may exceed `--max-request-bytes` by this much (G-2).
const MESSAGE_OVERHEAD_BYTES: usize = 512 << 10;
/// Unsent spans may take this much, which holds about 10,000 writes, or a fraction of the memory limit if that is less.
const SPAN_BYTES_MAX: usize = 8 << 20;
const SPAN_MEMORY_DIVISOR: usize = 64;

pub(super) fn start_peers(
    config: &Config,
    running: &Running,
    settings: Arc<Settings>,
    handle: PeersHandle,
    listeners: Vec<PeerListener>,
    tls: Tls,
) -> Result<Peers, String> {
    let options = PeerOptions {
        member_id: running.member_id,
        cluster_id: running.cluster_id,
        advertise_peer: config.advertise_peer.clone(),
        remotes: running.remotes.clone(),
        inquiry: running.inquiry.clone(),
        snapshots: Arc::clone(&running.snapshots),
        dial_timeout: Duration::from_millis(1_000 + config.election_ms),
        read_timeout: config.raft_read_timeout,
        write_timeout: config.raft_write_timeout,
        backlog_bytes: crate::memory::backlog_bytes(config.memory_limit),
        tls: Some(tls),
    };
    let mut http = PeerEndpoints::new(running.handle.clone(), settings, config.is_auto());
    http.verifies_peers = config.verifies_peers();
    let node = Arc::new(running.handle.clone());
    Peers::start(handle, options, listeners, node, Arc::new(http)).map_err(|error| error.to_string())
}

pub(super) fn settings(config: &Config, running: &Running) -> Arc<Settings> {
    Arc::new(Settings {
        max_request_bytes: config.max_request_bytes,
        max_txn_ops: config.max_txn_ops,
        quota_bytes: config.quota_bytes,
        heartbeat_ms: config.heartbeat_ms,
        election_ms: config.election_ms,
        strict_reconfig_check: config.strict_reconfig_check,
        max_learners: config.max_learners,
        ids: Arc::clone(&running.ids),
    })
}

pub(super) fn open_audit_log(config: &Config) -> Result<Option<(audit::Writer, bool)>, String> {
    let Some((path, reads)) = &config.audit_log else { return Ok(None) };
    let failed = |error: std::io::Error| format!("--audit-log: cannot write to {}: {error}", path.display());
    Ok(Some((audit::Writer::open(path, config.log_rotation.as_ref()).map_err(failed)?, *reads)))
}

pub(super) fn start_tracing(config: &Config, running: &Running) -> Result<Option<Exporter>, String> {
    let Some(tracing) = &config.tracing else { return Ok(None) };
    let bytes_max = SPAN_BYTES_MAX.min(crate::memory::available_bytes(config.memory_limit) / SPAN_MEMORY_DIVISOR);
    let exporter = Exporter::start(&tracing.address, &tracing.service_name, &tracing.instance_id, bytes_max)
        .map_err(|error| format!("cannot start the trace exporter's thread: {error}"))?;
    running.handle.tracing().get_or_init(|| Arc::new(Tracing::new(exporter.queue(), tracing)));
    cetera_log::info!("distributed tracing setup enabled");
    Ok(Some(exporter))
}

pub(super) fn start_frontends(
    config: &Config,
    running: &Running,
    settings: Arc<Settings>,
    listeners: Vec<Bound>,
    cores: usize,
    overview: Arc<Overview>,
    command_line: Vec<String>,
) -> Result<Frontends, String> {
    let options = FrontendOptions {
        threads: cores.saturating_sub(1).max(1),
        max_message_bytes: config.max_request_bytes + MESSAGE_OVERHEAD_BYTES,
        max_concurrent_streams: config.max_concurrent_streams,
        keepalive_min_time: config.keepalive_min_time,
        keepalive_interval: config.keepalive_interval,
        progress_notify_interval: config.progress_notify_interval,
        keepalive_timeout: config.keepalive_timeout,
    };
    let inboxes = Frontends::inboxes(options.threads);
    for (number, inbox) in inboxes.iter().enumerate() {
        running.handle.register(number as u16, Arc::clone(inbox) as Arc<dyn MailBox>);
    }
    let hub = HubOptions {
        fragment_bytes: config.max_request_bytes + MESSAGE_OVERHEAD_BYTES,
        notify_ms: match config.progress_notify_interval.as_millis() {
            0 => HubOptions::default().notify_ms,
            ms => u64::from(u32::try_from(ms).unwrap_or(u32::MAX)),
        },
        seed: running.member_id,
        ..HubOptions::default()
    };
    let handle = running.handle.clone();
    let quota_bytes = config.quota_bytes;
    let metrics_options = Arc::new(config.metrics_options.clone());
    let request_timeout_ms = settings.request_timeout_ms();
    let (access, gateway, console) = (Arc::new(config.access.clone()), config.gateway, config.console);
    let client_cert_auth = config.client_tls.client_cert_auth;
    let command_line = Arc::new(command_line);
    let (apply, unary) = config.slow;
    let handlers = move |frontend: u16| {
        let (source, users, names) = (handle.clone(), handle.clone(), handle.clone());
        let hub = HubOptions { seed: hub.seed.wrapping_add(u64::from(frontend)), ..hub.clone() };
        let watch = WatchService::new(hub, &handle.published());
        Handlers {
            observer: RequestObserver {
                users: Box::new(move |token, name| users.user(token, name)),
                auth: Box::new(move || Arc::clone(&names.published().auth)),
                slow: Some(Slow::new(apply, unary)),
                audit: handle.audit_log().get().cloned(),
                tracer: handle.tracing().get().map(|tracing| Tracer::new(Arc::clone(tracing), frontend)),
            },
            memory: handle.memory(),
            services: Box::new(RpcServices::new(frontend, handle.clone(), Arc::clone(&settings), watch)),
            http: Rc::new(Endpoints {
                published: Arc::new(move || source.published()),
                overview: Arc::clone(&overview),
                quota_bytes,
                metrics_options: Arc::clone(&metrics_options),
                request_timeout_ms,
                command_line: Arc::clone(&command_line),
                access: Arc::clone(&access),
                gateway,
                console,
                client_cert_auth,
            }),
        }
    };
    Frontends::start(inboxes, &options, listeners, handlers).map_err(|error| error.to_string())
}

//! Defines the `grpc-proxy` command and its flags.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, Values};
use cetera_discovery::srv::Target;
use cetera_etcd::Client;
use cetera_formats::{Size, Url};
use cetera_log::{Format, Level, configure};
use cetera_net::bind::{explain, listen};
use cetera_net::socket::{Accepting, Listener};
use cetera_tls::{Generated, Port, Settings, Tls};

use super::admission::WINDOW_BYTES;
use super::{GrpcProxy, Limits, Options, watch};
use crate::discover::Discovery;

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of both keepalive timeouts. As in Go's gRPC, a timeout of zero selects it.
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// The smallest `--memory-limit`, as for a member.
const MEMORY_MIN: Size = Size(64 << 20);

static DEFAULT_MEMORY_LIMIT: OnceLock<fn() -> Option<usize>> = OnceLock::new();

/// Registers the function that finds the memory limit if `--memory-limit` is not set.
pub fn set_default_memory_limit(find: fn() -> Option<usize>) {
    DEFAULT_MEMORY_LIMIT.get_or_init(|| find);
}

pub(crate) const COMMAND: Command = Command {
    usage: "grpc-proxy <subcommand>",
    short: "grpc-proxy related command",
    children: &[Command {
        usage: "start",
        short: "start the grpc proxy",
        flags: FLAGS,
        run: Some(start),
        ..Command::EMPTY
    }],
    ..Command::EMPTY
};

const FLAGS: &[Flag] = &[
    Flag::text("listen-addr", "127.0.0.1:23790", "listen address"),
    Flag::text("discovery-srv", "", "domain name to query for SRV records describing cluster endpoints"),
    Flag::text("discovery-srv-name", "", "service name to query when using DNS discovery"),
    Flag::text("metrics-addr", "", "listen for endpoint /metrics requests on an additional interface"),
    Flag::bool("insecure-discovery", "accept insecure SRV records"),
    Flag::texts("endpoints", "127.0.0.1:2379", "comma separated etcd cluster endpoints"),
    Flag::duration("endpoints-auto-sync-interval", "0s", "etcd endpoints auto sync interval (disabled by default)"),
    Flag::duration("dial-keepalive-time", "0s", "interval between pings to members (at least 10s; 0 to disable)"),
    Flag::duration("dial-keepalive-timeout", "20s", "keepalive timeout for connections to members"),
    Flag::bool("permit-without-stream", NO_EFFECT),
    Flag::text(
        "advertise-client-url",
        "127.0.0.1:23790",
        "address to advertise to clients (must be reachable by them)",
    ),
    Flag::text(
        "resolver-prefix",
        "",
        "prefix to use for registering proxy (must be shared with other grpc-proxy members)",
    ),
    Flag::int("resolver-ttl", "0", "specify TTL, in seconds, when registering proxy endpoints").seconds(),
    Flag::text("namespace", "", "string to prefix to all keys for namespacing requests"),
    Flag::bool("enable-pprof", NO_EFFECT),
    Flag::text("data-dir", "default.proxy", "directory for the --auto-tls certificate"),
    Flag::int("max-send-bytes", "1572864", "maximum size of a request to a member, in bytes").bytes(),
    Flag::int("max-recv-bytes", "2147483647", "maximum size of a response from a member, in bytes").bytes(),
    Flag::duration("grpc-keepalive-min-time", "5s", NO_EFFECT),
    Flag::duration("grpc-keepalive-interval", "2h0m0s", "idle time before the proxy pings a client (0 to disable)"),
    Flag::duration("grpc-keepalive-timeout", "20s", "time to wait for a ping response before closing the connection"),
    Flag::text("cert", "", "identify secure connections with etcd servers using this TLS certificate file"),
    Flag::text("key", "", "identify secure connections with etcd servers using this TLS key file"),
    Flag::text("cacert", "", "verify certificates of TLS-enabled secure etcd servers using this CA bundle"),
    Flag::bool("insecure-skip-tls-verify", "skip authentication of etcd server TLS certificates (for tests only)"),
    Flag::text("cert-file", "", "identify secure connections to the proxy using this TLS certificate file"),
    Flag::text("key-file", "", "identify secure connections to the proxy using this TLS key file"),
    Flag::text("trusted-ca-file", "", "verify client certificates using this CA bundle"),
    Flag::texts("listen-cipher-suites", "", "comma-separated TLS cipher suites for client connections"),
    Flag::bool("auto-tls", "proxy TLS using generated certificates"),
    Flag::text("client-crl-file", "", "proxy client certificate revocation list file"),
    Flag::uint("self-signed-cert-validity", "1", "validity of the --auto-tls certificate, in years").years(),
    Flag::text("tls-min-version", "TLS1.2", "minimum TLS version for client connections: TLS1.2, TLS1.3"),
    Flag::text("tls-max-version", "", "maximum TLS version for client connections: TLS1.2, TLS1.3"),
    Flag::bool("experimental-serializable-ordering", NO_EFFECT),
    Flag::text("experimental-leasing-prefix", "", NO_EFFECT),
    Flag::bool("experimental-enable-grpc-logging", "log every RPC"),
    Flag::bool("debug", "enable debug logging"),
    Flag::uint("max-concurrent-streams", "4294967295", "maximum concurrent streams per client connection"),
    Flag::text("memory-limit", "", "memory to stay within, such as 512MiB (0 for none; the cgroup's limit by default)")
        .bytes(),
];

const NO_EFFECT: &str = "accepted for etcd compatibility; has no effect";

fn start(invocation: &Invocation) -> Result<(), Exit> {
    let flags = invocation.flags.clone();
    if flags.bool("debug") {
        configure(Level::Debug, Format::Json, &["stderr".to_string()], None)?;
    }
    for flag in flags.all().filter(|flag| flag.usage == NO_EFFECT && flags.changed(flag.name)) {
        say!(Warn, "flag has no effect", "flag" = flag.name);
    }
    let mut options = options(&flags).map_err(Exit::error)?;
    if let Some(bytes) = memory_limit(flags.text("memory-limit")).map_err(Exit::error)? {
        say!(Info, "configured the memory limit", "limit" = Size(bytes).to_string());
        options.limits = Limits::within(bytes);
        watch::limit_memory(bytes);
    }
    let to_clients = tls_to_clients(&flags).map_err(Exit::error)?;
    let to_members = tls_to_members(&flags).map_err(Exit::error)?;
    cetera_formats::check_url_passwords(flags.text("endpoints")).map_err(Exit::error)?;
    crate::run(async move {
        let discovery = Discovery::of(&flags);
        let found = discovery.run().await?;
        let endpoints = match found.is_empty() {
            true => flags.texts("endpoints"),
            false => found.iter().map(Target::url).collect(),
        };
        let client = client(&flags, endpoints)?;
        let proxy = GrpcProxy::new(client, to_members, options);
        let listener = listen(flags.text("listen-addr"), "--listen-addr")?;
        let metrics = match flags.text("metrics-addr") {
            "" => None,
            url => Some(bind_metrics(url, to_clients.as_ref())?),
        };
        say!(Info, "started gRPC proxy", "address" = flags.text("listen-addr"));
        crate::tell_systemd();
        let pages = async {
            if let Some((listener, tls)) = metrics {
                proxy.serve_metrics(listener, tls).await;
            }
        };
        tokio::join!(proxy.serve(listener, to_clients), pages, proxy.register());
        Ok(())
    })
}

/// Binds `--metrics-addr`. An `https` URL uses the TLS settings of `--listen-addr` and never falls back to plaintext.
fn bind_metrics(url: &str, tls: Option<&Tls>) -> Result<(Accepting, Option<Tls>), String> {
    let (scheme, address) = url.split_once("://").unwrap_or(("http", url));
    let scheme = scheme.to_ascii_lowercase();
    let is_secure = matches!(scheme.as_str(), "https" | "unixs");
    if is_secure && tls.is_none() {
        return Err(format!(
            "--metrics-addr={url} needs a certificate; set --cert-file and --key-file, or use http://"
        ));
    }
    let listener = if scheme.starts_with("unix") {
        let listener = Listener::bind(&Url::parse(url)?).and_then(Listener::serve);
        listener.map_err(|error| explain("unix", address, "--metrics-addr", &error))?
    } else {
        listen(address.trim_end_matches('/'), "--metrics-addr")?.into()
    };
    Ok((listener, tls.filter(|_| is_secure).cloned()))
}

fn options(flags: &Values) -> Result<Options, String> {
    let (prefix, ttl, advertised) =
        (flags.text("resolver-prefix"), flags.int("resolver-ttl"), flags.text("advertise-client-url"));
    match (prefix, ttl) {
        ("", 1..) => return Err("invalid resolver-prefix \"\"".to_string()),
        ("", _) => {}
        (_, ..1) => return Err(format!("invalid resolver-ttl {ttl}")),
        _ if advertised.is_empty() => return Err("invalid advertise-client-url \"\"".to_string()),
        _ => {}
    }
    Ok(Options {
        namespace: flags.text("namespace").to_string(),
        advertised: advertised.to_string(),
        prefix: prefix.to_string(),
        ttl: Duration::from_secs(u64::try_from(ttl).unwrap_or_default()),
        ping_after: flags.duration("grpc-keepalive-interval"),
        ping_timeout: ping_timeout(flags, "grpc-keepalive-timeout"),
        max_streams: match flags.uint("max-concurrent-streams") {
            0 => u32::MAX,
            limit => u32::try_from(limit).unwrap_or(u32::MAX),
        },
        log_calls: flags.bool("experimental-enable-grpc-logging"),
        sync_every: flags.duration("endpoints-auto-sync-interval"),
        limits: Limits::default(),
    })
}

fn memory_limit(text: &str) -> Result<Option<usize>, String> {
    match Size::parse(text) {
        _ if text.is_empty() || text.eq_ignore_ascii_case("auto") => {
            Ok(DEFAULT_MEMORY_LIMIT.get().and_then(|find| find()))
        }
        Some(Size(0)) => Ok(None),
        Some(Size(bytes)) if bytes >= MEMORY_MIN.0 => Ok(Some(bytes)),
        _ => Err(format!("--memory-limit: {text:?} is invalid; set a size of at least {MEMORY_MIN}, or 0 for none")),
    }
}

/// Converts `--dial-keepalive-time`, where zero disables pings, to the client's interval.
fn ping_interval(time: Duration) -> Duration {
    if time.is_zero() { Duration::MAX } else { time }
}

fn ping_timeout(flags: &Values, name: &str) -> Duration {
    Some(flags.duration(name)).filter(|timeout| !timeout.is_zero()).unwrap_or(PING_TIMEOUT)
}

fn tls_to_clients(flags: &Values) -> Result<Option<Tls>, String> {
    let text = |name: &str| flags.text(name).to_string();
    let named = ["cert-file", "key-file", "trusted-ca-file"].iter().any(|name| !flags.text(name).is_empty());
    if !named && !flags.bool("auto-tls") {
        return Ok(None);
    }
    let listen = flags.text("listen-addr");
    let host = listen.rsplit_once(':').map_or(listen, |(host, _)| host).trim_matches(['[', ']']);
    let generated = Generated {
        dir: PathBuf::from(flags.text("data-dir")).join("fixtures/proxy"),
        hosts: vec![if host.is_empty() { "localhost" } else { host }.to_string()],
        years: flags.uint("self-signed-cert-validity"),
    };
    let tls = cetera_net::tls::load(Settings {
        cert: text("cert-file"),
        key: text("key-file"),
        ca: text("trusted-ca-file"),
        crl: text("client-crl-file"),
        cipher_suites: flags.texts("listen-cipher-suites"),
        min_version: text("tls-min-version"),
        max_version: text("tls-max-version"),
        generated: (!named).then_some(generated),
        protocols: &["h2", "http/1.1"],
        ..Settings::default()
    })?;
    tls.keep_generated()?;
    Ok(Some(tls))
}

/// Loads the TLS settings for fetching members' metrics.
fn tls_to_members(flags: &Values) -> Result<Option<Tls>, String> {
    let text = |name: &str| flags.text(name).to_string();
    let settings = Settings { cert: text("cert"), key: text("key"), ca: text("cacert"), ..Settings::default() };
    let unverified = flags.bool("insecure-skip-tls-verify");
    if settings.cert.is_empty() && settings.ca.is_empty() && !unverified {
        return Ok(None);
    }
    let tls = cetera_net::tls::load(Settings { port: Port::Proxy, ..settings })?;
    if unverified {
        tls.accept_any_server();
    }
    match tls.common_name() {
        Some(name) if !name.is_empty() => Err(format!(
            "cert has non empty Common Name ({name}): {}\nHint: set --cert to a certificate without a Common Name; \
             members would authenticate the proxy's clients as that user",
            flags.text("cert")
        )),
        _ => Ok(Some(tls)),
    }
}

fn client(flags: &Values, endpoints: Vec<String>) -> Result<Client, String> {
    let bytes = |name: &str, limit: usize| match flags.int(name) {
        ..1 => limit,
        bytes => usize::try_from(bytes).unwrap_or(limit),
    };
    let mut builder = Client::builder(endpoints)
        .dial_timeout(DIAL_TIMEOUT)
        .stream_window_raw(WINDOW_BYTES)
        .max_send_bytes(bytes("max-send-bytes", 2 << 20))
        .max_receive_bytes(bytes("max-recv-bytes", i32::MAX as usize));
    builder = builder.keep_alive(
        ping_interval(flags.duration("dial-keepalive-time")),
        ping_timeout(flags, "dial-keepalive-timeout"),
    );
    let [certificate, key, authorities] = ["cert", "key", "cacert"].map(|name| flags.text(name));
    let unverified = flags.bool("insecure-skip-tls-verify");
    if !certificate.is_empty() || !authorities.is_empty() || unverified {
        let mut tls = cetera_etcd::Tls::new();
        if !authorities.is_empty() {
            tls = tls.ca_file(authorities);
        }
        if !certificate.is_empty() {
            tls = tls.identity_files(certificate, key);
        }
        if unverified {
            say!(Warn, "--insecure-skip-tls-verify was given: member certificates are not verified");
            tls = tls.danger_accept_any_certificate();
        }
        builder = builder.tls(tls.flag_prefix("--"));
    } else {
        builder = builder.tls(cetera_etcd::Tls::new().https_only().flag_prefix("--"));
    }
    builder.build().map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keepalive_time_of_zero_disables_pings() {
        assert_eq!(ping_interval(Duration::ZERO), Duration::MAX);
        assert_eq!(ping_interval(Duration::from_secs(30)), Duration::from_secs(30));
    }
}

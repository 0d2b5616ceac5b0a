//! Builds a member's validated, typed configuration from flags, environment variables and the configuration file.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! The server and the offline restore share [`found`] and [`urls`], which interpret `--initial-cluster`, and
//! [`wal_dir`], which implements `--wal-dir`.
//!
//! Invariant: no password appears in a log. Pass flag values through [`flags::shown`] before displaying them.

#![forbid(unsafe_code)]

mod auto;
mod backup;
mod console;
mod container;
mod discovery;
#[cfg(test)]
mod file_tests;
pub mod flags;
pub mod found;
mod memory;
mod metrics;
mod retention;
mod tls;
mod tracing;
pub mod urls;
pub mod wal_dir;

use std::ffi::OsString;
use std::net::{IpAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use cetera_formats::Url;
use cetera_json_api::Access;
use cetera_log::{self as log, Format, Level, Rotation};
use cetera_state::auth::token_options::{JwtOptions, TokenOptions};
use cetera_tls::Settings;

pub use self::backup::BackupConfig;
pub use self::console::ConsoleMode;
pub use self::discovery::{Discovery, RegistryOptions};
pub use self::found::Founding;
pub use self::memory::MemoryLimit;
pub use self::metrics::MetricsConfig;
pub use self::retention::Retention;
pub use self::tracing::TracingConfig;
use crate::flags::{Note, Origin, Stop, Values};

/// The etcd release that Cetera is compatible with, and reports as its version.
pub const VERSION: &str = "3.7.5";
/// The storage version reported by Status and `/version`.
pub const STORAGE_VERSION: &str = "3.7.0";
/// Cetera's name and version, reported in place of the commit if that is unknown.
pub const GIT_SHA: &str = concat!("cetera-", env!("CARGO_PKG_VERSION"));
/// The quota when `--quota-backend-bytes` is 0 (`DefaultQuotaBytes`).
pub(crate) const QUOTA_DEFAULT_BYTES: u64 = 2 << 30;
/// `DefaultInitialAdvertisePeerURLs`.
const PEER_URL_DEFAULT: &str = "http://localhost:2380";
/// `DefaultAdvertiseClientURLs`.
const CLIENT_URL_DEFAULT: &str = "http://localhost:2379";
/// Shorter peer timeouts are raised to this (`rafthttp.ConnReadTimeout`, `ConnWriteTimeout`).
const RAFT_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// gRPC's default keepalive interval and timeout.
const GRPC_KEEPALIVE: (Duration, Duration) = (Duration::from_secs(2 * 60 * 60), Duration::from_secs(20));
/// `maxElectionMs`.
const ELECTION_MS_MAX: u64 = 50_000;
/// Replaces a zero `--auth-token-ttl` (`simpleTokenTTLDefault`).
const TOKEN_TTL_DEFAULT: Duration = Duration::from_secs(300);
/// Replaces a zero `--warning-unary-request-duration` (`DefaultWarningUnaryRequestDuration`).
const SLOW_UNARY_DEFAULT: Duration = Duration::from_millis(300);
/// `bcrypt.MinCost` and `MaxCost`. Any other cost is replaced by `DefaultCost`.
const BCRYPT_COSTS: RangeInclusive<u32> = 4..=31;
const BCRYPT_COST_DEFAULT: u32 = 10;
/// Caps `--max-request-bytes`, so that a key and its value fit the 1 GiB of a snapshot entry (D-13).
const REQUEST_BYTES_MAX: usize = (1 << 30) - 1_024;
/// The most CPUs that a member uses.
pub const THREADS_MAX: usize = 256;
/// A larger `--max-request-bytes` logs a warning (`recommendedMaxRequestBytes`).
const REQUEST_BYTES_RECOMMENDED: u64 = 10 << 20;

#[derive(Clone, Debug)]
pub struct Config {
    pub name: String,
    /// `--data-dir`, or `<name>.etcd`.
    pub data_dir: PathBuf,
    pub wal_dir: Option<PathBuf>,
    pub listen_peer: Vec<Url>,
    pub listen_client: Vec<Url>,
    /// `--listen-client-http-urls`. If set, `listen_client` serves only gRPC (H-15).
    pub listen_client_http: Vec<Url>,
    pub listen_metrics: Vec<Url>,
    /// `--initial-advertise-peer-urls`, sorted.
    pub advertise_peer: Vec<String>,
    /// `--advertise-client-urls`, sorted.
    pub advertise_client: Vec<String>,
    /// `--initial-cluster`, unparsed because only the first start uses it (F-9). Empty with discovery.
    pub initial_cluster: String,
    /// The source of the initial cluster.
    pub discovery: Discovery,
    /// Whether `--initial-cluster-state` is `existing`.
    pub join_existing: bool,
    /// `--initial-cluster-token`, or `--discovery-token`.
    pub initial_cluster_token: String,
    /// `--quota-backend-bytes`. `None` means unlimited.
    pub quota_bytes: Option<u64>,
    pub nospace_alarm_clears: bool,
    pub compact_when_full: bool,
    pub memory_limit: MemoryLimit,
    /// `--threads`. `None` means automatic.
    pub threads: Option<usize>,
    /// `--metrics` and `--feature-gates`.
    pub metrics_options: MetricsConfig,
    /// `--audit-log` and `--audit-log-reads`.
    pub audit_log: Option<(PathBuf, bool)>,
    /// The `--backup-*` flags, if `--backup-url` is set.
    pub backup: Option<BackupConfig>,
    /// The `--distributed-tracing-*` flags, if tracing is enabled.
    pub tracing: Option<TracingConfig>,
    /// `--warning-apply-duration` and `--warning-unary-request-duration`.
    pub slow: (Duration, Duration),
    pub max_txn_ops: usize,
    pub max_request_bytes: usize,
    pub max_concurrent_streams: u32,
    pub keepalive_min_time: Duration,
    pub keepalive_interval: Option<Duration>,
    pub keepalive_timeout: Duration,
    /// `--heartbeat-interval` in milliseconds.
    pub heartbeat_ms: u64,
    /// `--election-timeout` in milliseconds.
    pub election_ms: u64,
    pub election_tick_advance: bool,
    /// TLS settings for the client port.
    pub client_tls: Settings,
    /// TLS settings for the peer port.
    pub peer_tls: Settings,
    /// `--auth-token`.
    pub tokens: TokenOptions,
    pub token_ttl: Duration,
    pub bcrypt_cost: u32,
    pub raft_read_timeout: Duration,
    pub raft_write_timeout: Duration,
    pub pre_vote: bool,
    pub stalled_leader_steps_down: bool,
    pub strict_reconfig_check: bool,
    pub max_learners: usize,
    pub max_learners_before_upgrade: Option<u64>,
    pub force_new_cluster: bool,
    /// `--auto-compaction-mode` and `--auto-compaction-retention`.
    pub auto_compaction: Option<Retention>,
    pub gateway: bool,
    /// `--cors` and `--host-whitelist`.
    pub access: Access,
    /// `--console`, with `auto` resolved.
    pub console: ConsoleMode,
    pub progress_notify_interval: Duration,
    pub unsafe_no_fsync: bool,
    pub log_level: Level,
    pub log_format: Format,
    pub log_outputs: Vec<String>,
    /// `--enable-log-rotation` and `--log-rotation-config-json`.
    pub log_rotation: Option<Rotation>,
    pub flags: Values,
}

impl Config {
    /// Returns whether `--compression` is on.
    pub fn compresses(&self) -> bool {
        matches!(self.flags.text("compression"), "on" | "true")
    }

    /// Reads the arguments that follow the program name, the environment and the configuration file.
    ///
    /// # Errors
    /// Returns the reason to exit. Messages match etcd's where etcd has the same check.
    pub fn read(
        arguments: &[OsString],
        environment: impl Iterator<Item = (String, String)>,
        notes: &mut Vec<Note>,
    ) -> Result<Config, Stop> {
        Config::parse(arguments, environment.collect(), notes).map_err(Stop::printable)
    }

    fn parse(
        arguments: &[OsString],
        environment: Vec<(String, String)>,
        notes: &mut Vec<Note>,
    ) -> Result<Config, Stop> {
        let mut values = Values::defaults();
        values.parse(&container::arguments(arguments, &environment), notes)?;
        if values.bool("version") {
            return Err(Stop::Version);
        }
        values.parse_environment(environment.into_iter(), notes)?;
        values.replace_by_file(notes)?;
        values.check_effects(notes)?;
        let mut config = Config::from_values(values).map_err(Stop::Failure)?;
        config.drop_unused_peer_checks(notes);
        Ok(config)
    }

    fn from_values(values: Values) -> Result<Config, String> {
        let urls = |name: &str| -> Result<Vec<Url>, String> {
            values.list(name).iter().map(|text| Url::parse(text)).collect()
        };
        let name = values.text("name").to_string();
        let (listen_peer, listen_client) = (urls("listen-peer-urls")?, urls("listen-client-urls")?);
        let mut advertise_peer = urls("initial-advertise-peer-urls")?;
        let mut advertise_client = urls("advertise-client-urls")?;
        advertise_own_address(&mut advertise_peer, &listen_peer, PEER_URL_DEFAULT);
        advertise_own_address(&mut advertise_client, &listen_client, CLIENT_URL_DEFAULT);
        let (keepalive_interval, keepalive_timeout) = keepalive(&values);
        let data_dir = match values.text("data-dir") {
            "" => default_data_dir(&name, values.origin("name"), Path::exists),
            dir => PathBuf::from(dir),
        };
        let discovery = Discovery::read(&values)?;
        let listen_client_http = urls("listen-client-http-urls")?;
        let is_local = listen_client.iter().chain(&listen_client_http).all(Url::is_loopback);
        let console = ConsoleMode::parse(values.text("console")).unwrap_or(if is_local {
            ConsoleMode::ReadOnly
        } else {
            ConsoleMode::Off
        });
        let config = Config {
            client_tls: tls::client_settings(&values, &data_dir, listen_client.iter().chain(&advertise_client))?,
            peer_tls: tls::peer_settings(&values, &data_dir, listen_peer.iter().chain(&advertise_peer))?,
            data_dir,
            wal_dir: match values.text("wal-dir") {
                "" => None,
                dir => Some(dir.into()),
            },
            listen_peer,
            listen_client,
            listen_client_http,
            listen_metrics: urls("listen-metrics-urls")?,
            initial_cluster: initial_cluster(&values, &name, &advertise_peer),
            advertise_peer: advertise_peer.iter().map(Url::to_string).collect(),
            advertise_client: advertise_client.iter().map(Url::to_string).collect(),
            name,
            join_existing: values.text("initial-cluster-state") == "existing",
            initial_cluster_token: discovery.token().unwrap_or(values.text("initial-cluster-token")).to_string(),
            discovery,
            metrics_options: MetricsConfig::new(&values),
            audit_log: match values.text("audit-log") {
                "" => None,
                path => Some((path.into(), values.bool("audit-log-reads"))),
            },
            backup: BackupConfig::read(&values)?,
            tracing: TracingConfig::read(&values)?,
            slow: (
                values.duration("warning-apply-duration"),
                nonzero_or(values.duration("warning-unary-request-duration"), SLOW_UNARY_DEFAULT),
            ),
            quota_bytes: match number::<i64>(&values, "quota-backend-bytes")? {
                0 => Some(QUOTA_DEFAULT_BYTES),
                bytes => u64::try_from(bytes).ok(),
            },
            nospace_alarm_clears: values.bool("nospace-alarm-clears"),
            compact_when_full: values.bool("compact-when-full"),
            memory_limit: MemoryLimit::parse(values.text("memory-limit"))?,
            threads: match number(&values, "threads")? {
                0 => None,
                threads @ 1..=THREADS_MAX => Some(threads),
                _ => Err(format!("--threads is too large; set at most {THREADS_MAX}, or 0 to choose automatically"))?,
            },
            max_txn_ops: number(&values, "max-txn-ops")?,
            max_request_bytes: number::<usize>(&values, "max-request-bytes")?.min(REQUEST_BYTES_MAX),
            max_concurrent_streams: number(&values, "max-concurrent-streams")?,
            keepalive_min_time: values.duration("grpc-keepalive-min-time"),
            keepalive_interval: Some(keepalive_interval),
            keepalive_timeout,
            heartbeat_ms: number(&values, "heartbeat-interval")?,
            election_ms: number(&values, "election-timeout")?,
            election_tick_advance: values.bool("initial-election-tick-advance"),
            tokens: TokenOptions::parse(values.text("auth-token"), cetera_formats::parse_unsigned_duration)
                .map_err(|error| format!("invalid value for flag -auth-token: {error}"))?,
            token_ttl: nonzero_or(Duration::from_secs(number(&values, "auth-token-ttl")?), TOKEN_TTL_DEFAULT),
            bcrypt_cost: values
                .number("bcrypt-cost")
                .filter(|cost| BCRYPT_COSTS.contains(cost))
                .unwrap_or(BCRYPT_COST_DEFAULT),
            raft_read_timeout: values.duration("raft-read-timeout").max(RAFT_TIMEOUT_MIN),
            raft_write_timeout: values.duration("raft-write-timeout").max(RAFT_TIMEOUT_MIN),
            pre_vote: values.bool("pre-vote"),
            stalled_leader_steps_down: values.bool("stalled-leader-steps-down"),
            strict_reconfig_check: values.bool("strict-reconfig-check"),
            max_learners: number(&values, "max-learners")?,
            max_learners_before_upgrade: number::<i64>(&values, "max-learners-before-upgrade")?.try_into().ok(),
            force_new_cluster: values.bool("force-new-cluster"),
            auto_compaction: Retention::parse(
                values.text("auto-compaction-mode"),
                values.text("auto-compaction-retention"),
            )?,
            gateway: values.bool("enable-grpc-gateway"),
            access: Access::new(origins(&values)?, values.list("host-whitelist")),
            console,
            progress_notify_interval: values.duration("watch-progress-notify-interval"),
            unsafe_no_fsync: values.bool("unsafe-no-fsync"),
            log_level: Level::parse(values.text("log-level")).expect("the level was validated"),
            log_format: match values.text("log-format") {
                "console" => Format::Console,
                _ => Format::Json,
            },
            log_outputs: log_outputs(&values),
            log_rotation: log_rotation(&values)?,
            flags: values,
        };
        config.validate()?;
        Ok(config)
    }

    /// Clears the restrictions on peer certificates if peer TLS is not configured, in which case etcd never reads them.
    fn drop_unused_peer_checks(&mut self, notes: &mut Vec<Note>) {
        let tls = &mut self.peer_tls;
        if !tls.is_empty() || !tls.ca.is_empty() {
            return;
        }
        tls.crl.clear();
        tls.allowed_common_names.clear();
        tls.allowed_hostnames.clear();
        let flags = ["peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"];
        notes.extend(flags.into_iter().filter(|flag| !self.flags.is_default(flag)).map(Note::NeedsPeerTls));
    }

    fn validate(&self) -> Result<(), String> {
        for url in self.listeners() {
            url.check_bindable()?;
        }
        tls::check(self)?;
        auto::check(self)?;
        for url in &self.listen_client_http {
            if self.listen_client.contains(url) {
                return Err(format!(
                    "{url} is in both --listen-client-urls and --listen-client-http-urls; give each its own address"
                ));
            }
        }
        if self.heartbeat_ms == 0 {
            return Err(format!("--heartbeat-interval must be >0 (set to {}ms)", self.heartbeat_ms));
        }
        if self.election_ms == 0 {
            return Err(format!("--election-timeout must be >0 (set to {}ms)", self.election_ms));
        }
        if self.heartbeat_ms.saturating_mul(5) > self.election_ms {
            return Err(format!(
                "--election-timeout[{}ms] should be at least as 5 times as --heartbeat-interval[{}ms]",
                self.election_ms, self.heartbeat_ms
            ));
        }
        if self.election_ms > ELECTION_MS_MAX {
            return Err(format!(
                "--election-timeout[{}ms] is too long, and should be set less than {ELECTION_MS_MAX}ms",
                self.election_ms
            ));
        }
        let replaces = self.flags.text("initial-cluster-replaces");
        if !replaces.is_empty() && self.replaced_cluster_id().is_none() {
            return Err(format!("--initial-cluster-replaces must be a hexadecimal cluster ID (set to {replaces:?})"));
        }
        // As in etcd, this check does not apply to a configuration file.
        let is_explicit = |name| !matches!(self.flags.origin(name), Origin::Default | Origin::File);
        if is_explicit("listen-client-urls") && !is_explicit("advertise-client-urls") {
            return Err("--advertise-client-urls is required when --listen-client-urls is set explicitly".to_string());
        }
        Ok(())
    }

    pub fn has_token(&self) -> bool {
        self.flags.is_set("initial-cluster-token") || self.discovery.token().is_some()
    }

    /// Returns `--initial-cluster-replaces`.
    pub fn replaced_cluster_id(&self) -> Option<u64> {
        u64::from_str_radix(self.flags.text("initial-cluster-replaces"), 16).ok()
    }

    /// Returns the request timeout in milliseconds (G-13).
    pub fn request_timeout_ms(&self) -> u64 {
        cetera_node::limits::request_timeout_ms(self.election_ms)
    }

    /// Returns the web console's URL, or `None` if the console is unusable or no listener has a fixed TCP port.
    pub fn console_url(&self) -> Option<String> {
        if self.console == ConsoleMode::Off || !self.gateway {
            return None;
        }
        let listeners = if self.listen_client_http.is_empty() { &self.listen_client } else { &self.listen_client_http };
        let mut url = listeners.iter().find(|url| !url.is_unix() && url.port != 0)?.clone();
        if url.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            url.host = "localhost".to_owned();
        }
        Some(format!("{url}/ui/"))
    }

    fn listeners(&self) -> impl Iterator<Item = &Url> {
        [&self.listen_peer, &self.listen_client, &self.listen_client_http, &self.listen_metrics].into_iter().flatten()
    }

    /// Logs the notes from parsing, and warnings about questionable settings.
    pub fn log_notes(&self, notes: &[Note]) {
        notes.iter().for_each(log_note);
        if self.max_request_bytes as u64 > REQUEST_BYTES_RECOMMENDED {
            log::warning!(
                "exceeded recommended request limit",
                "max-request-bytes" = self.max_request_bytes,
                "recommended-request-bytes" = REQUEST_BYTES_RECOMMENDED
            );
        }
        if self.flags.is_set("max-snapshots") {
            log::warning!("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8");
        }
        if self.flags.is_set("v2-deprecation") {
            log::warning!(
                "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input"
            );
        }
        tls::log_notes(self);
        retention::log_notes(self.auto_compaction, self.flags.text("auto-compaction-retention"));
        if let TokenOptions::Jwt(JwtOptions { unknown, .. }) = &self.tokens
            && !unknown.is_empty()
        {
            log::warning!("unknown JWT options", "keys" = unknown);
        }
        if self.flags.number("bcrypt-cost") != Some(self.bcrypt_cost) {
            log::warning!(
                "use default bcrypt cost instead of the invalid given cost",
                "min-cost" = *BCRYPT_COSTS.start(),
                "max-cost" = *BCRYPT_COSTS.end(),
                "default-cost" = BCRYPT_COST_DEFAULT,
                "given-cost" = self.flags.text("bcrypt-cost")
            );
        }
        // A trial on a terminal has a single member, whose name does not matter.
        if self.name == "default" && self.log_format != Format::Terminal {
            log::warning!(
                "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members have the same default name",
                "name" = self.name
            );
        }
    }
}

pub fn log_note(note: &Note) {
    match note {
        Note::Used(name, value) => {
            log::info!("recognized and used environment variable", "variable-name" = name, "variable-value" = value);
        }
        Note::Unrecognized(pair) => log::warning!("unrecognized environment variable", "environment-variable" = pair),
        Note::Shadowed(variable) => {
            log::warning!("ignoring an environment variable because its flag is set", "environment-variable" = variable)
        }
        Note::FromFile(path) => log::info!(
            "loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
            "path" = path
        ),
        Note::OverriddenByFile(name) => {
            log::warning!("ignoring a flag because --config-file is set; move it to the file", "flag-name" = name)
        }
        Note::UnknownKey(key) => log::warning!("ignoring an unknown key in the configuration file", "key" = key),
        Note::NeedsPeerTls(name) => {
            log::warning!("ignoring a flag because peer TLS is not configured", "flag-name" = name)
        }
        Note::DuplicateKey(key) => {
            log::warning!("the configuration file sets a key more than once; using the last value", "key" = key)
        }
        Note::FlagAsKey(key) => {
            log::warning!("applying a key that etcd ignores at the top level of the configuration file", "key" = key)
        }
        Note::Unquoted(key, value) => log::warning!(
            "reading a number or boolean in the configuration file as a string; quote it, as etcd requires",
            "key" = key,
            "value" = value
        ),
        Note::Expected(..) => {}
        Note::NeedsTrue(variable) => log::warning!(
            "ignoring an environment variable; write `true` to disable this TLS check",
            "environment-variable" = variable
        ),
        Note::LaterDocuments => {
            log::warning!("ignoring everything after the first YAML document in the configuration file")
        }
        Note::Renamed(name, replacement) => {
            log::warning!(
                "flag was removed in etcd 3.7; applying its replacement",
                "flag-name" = name,
                "use" = replacement
            );
        }
        Note::Version(value) => {
            log::warning!("cannot set special environment variable", "key" = "ETCD_VERSION", "value" = value);
        }
        Note::Ignored(name) => log::warning!("flag is no longer supported - ignoring", "flag-name" = name),
        Note::NoEffect(name, value) => {
            log::warning!("flag has no effect in Cetera", "flag-name" = name, "flag-value" = value);
        }
    }
}

static COMMIT: std::sync::OnceLock<&str> = std::sync::OnceLock::new();

/// Sets the Git commit of this build, which is empty if unknown. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    let _ = COMMIT.set(commit);
}

/// Returns the Git commit of this build, or [`GIT_SHA`] if it is unknown.
pub fn commit() -> &'static str {
    COMMIT.get().filter(|commit| !commit.is_empty()).unwrap_or(&GIT_SHA)
}

/// Returns etcd's `--version` output.
pub fn version_text() -> String {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {VERSION}\nGit SHA: {}\nGo Version: none\nGo OS/Arch: {}/{arch}\n",
        commit(),
        std::env::consts::OS
    )
}

fn nonzero_or(duration: Duration, default: Duration) -> Duration {
    if duration.is_zero() { default } else { duration }
}

/// Returns `--log-outputs`, with `file:` URLs converted to paths.
fn log_outputs(values: &Values) -> Vec<String> {
    let path = |output: String| match ["file:///", "file://localhost/", "file:/"]
        .iter()
        .find_map(|url| output.strip_prefix(url))
    {
        Some(path) => format!("/{path}"),
        None => output,
    };
    let outputs: Vec<String> = values.list("log-outputs").into_iter().map(path).collect();
    if outputs.is_empty() { vec!["default".to_owned()] } else { outputs }
}

fn log_rotation(values: &Values) -> Result<Option<Rotation>, String> {
    if !values.bool("enable-log-rotation") {
        return Ok(None);
    }
    let outputs = log_outputs(values);
    let files = outputs.iter().filter(|output| log::is_file(output)).count();
    if files > 1 || (files == 0 && outputs.len() == 1 && outputs[0] != "systemd/journal") {
        let text = "--log-outputs requires a single file path when --log-rotate-config-json is defined";
        return Err(text.to_string());
    }
    Rotation::parse(values.text("log-rotation-config-json")).map(Some)
}

/// Returns the keepalive interval and timeout, or gRPC's defaults if either is zero (`serveClients`).
fn keepalive(values: &Values) -> (Duration, Duration) {
    let set = (values.duration("grpc-keepalive-interval"), values.duration("grpc-keepalive-timeout"));
    if set.0.is_zero() || set.1.is_zero() { GRPC_KEEPALIVE } else { set }
}

fn origins(values: &Values) -> Result<Vec<String>, String> {
    let origin = |text: String| if text == "*" { Ok(text) } else { Url::parse(&text).map(|url| url.to_string()) };
    values.list("cors").into_iter().map(origin).collect()
}

fn number<N: std::str::FromStr>(values: &Values, name: &str) -> Result<N, String> {
    values
        .number(name)
        .ok_or_else(|| format!("invalid value {:?} for flag -{name}: value out of range", values.text(name)))
}

/// Replaces the default advertised URL with this host's address if the member listens on 0.0.0.0, because other hosts
/// could not reach `localhost` (`UpdateDefaultClusterFromName`).
fn advertise_own_address(advertised: &mut [Url], listening: &[Url], default: &str) {
    if let ([advertised], [first, ..]) = (advertised, listening)
        && advertised.to_string() == default
        && first.host == "0.0.0.0"
        && let Some(host) = own_address()
    {
        advertised.host = host.to_string();
        advertised.port = first.port;
    }
}

/// Returns the source address of the default route. Connecting a UDP socket sends no packets.
fn own_address() -> Option<IpAddr> {
    let probes: [(&str, (&str, u16)); 2] = [("0.0.0.0:0", ("192.0.2.1", 9)), ("[::]:0", ("2001:db8::1", 9))];
    probes.into_iter().find_map(|(any, remote)| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(remote).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}

/// Returns `--initial-cluster`. It defaults to this member alone (F-8), or to empty with discovery.
fn initial_cluster(values: &Values, name: &str, advertise_peer: &[Url]) -> String {
    // As in etcd, spelling out the default does not pin a renamed member to it.
    let is_renamed = name != "default" && values.is_default("initial-cluster");
    if values.is_set("initial-cluster") && !is_renamed {
        return values.text("initial-cluster").to_owned();
    }
    let is_given = |flag| !values.text(flag).is_empty();
    // A service name without a domain prevents a bootstrap, except in the configuration file.
    let has_suffix = is_given("discovery-srv-name") && values.origin("discovery-srv-name") != Origin::File;
    if has_suffix || is_given("discovery-srv") || is_given("discovery-endpoints") {
        return String::new();
    }
    let pairs: Vec<String> = advertise_peer.iter().map(|url| format!("{name}={url}")).collect();
    pairs.join(",")
}

/// Returns all flags and their redacted values, for the startup log line.
pub fn shown(flags: &Values) -> Vec<(&'static str, String)> {
    flags
        .iter()
        .filter(|(flag, _)| flag.effect != flags::Effect::Ignored)
        .map(|(flag, text)| (flag.name, flags::shown(flag.name, text)))
        .collect()
}

/// Returns `<name>.etcd`. Cetera 0.1.0b read an unquoted `name: 001` in the file as `1.0`, so a member that has its
/// data under that name keeps using it.
fn default_data_dir(name: &str, origin: Origin, exists: impl Fn(&Path) -> bool) -> PathBuf {
    let dir = PathBuf::from(format!("{name}.etcd"));
    let older = name.parse::<f64>().ok().map(|number| PathBuf::from(format!("{number:?}.etcd")));
    let has_data = |dir: &Path| exists(&dir.join("member"));
    let is_retyped = origin == Origin::File && (name.starts_with('0') || name.parse::<i64>().is_err());
    older.filter(|older| is_retyped && has_data(older) && !has_data(&dir)).unwrap_or(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn read(arguments: &[&str]) -> Result<Config, Stop> {
        let arguments: Vec<OsString> = arguments.iter().map(OsString::from).collect();
        Config::read(&arguments, std::iter::empty(), &mut Vec::new())
    }

    #[test]
    fn defaults() {
        let config = read(&[]).expect("defaults are valid");
        assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
        assert_eq!(config.quota_bytes, Some(2_147_483_648));
        assert_eq!(config.max_request_bytes, 1_572_864);
        assert_eq!(config.initial_cluster, "default=http://localhost:2380");
        assert_eq!(config.keepalive_interval, Some(Duration::from_secs(7200)));
        assert_eq!((config.heartbeat_ms, config.election_ms), (100, 1000));
    }

    #[test]
    fn data_under_a_name_that_older_releases_retyped_is_found() {
        let dir = |name, origin, existing: &[&str]| {
            default_data_dir(name, origin, |path| existing.iter().any(|dir| path.starts_with(dir)))
        };
        assert_eq!(dir("001", Origin::File, &["1.0.etcd"]), Path::new("1.0.etcd"));
        assert_eq!(dir("1.10", Origin::File, &["1.1.etcd"]), Path::new("1.1.etcd"));
        assert_eq!(dir("001", Origin::File, &["1.0.etcd", "001.etcd"]), Path::new("001.etcd"));
        assert_eq!(dir("001", Origin::File, &[]), Path::new("001.etcd"));
        assert_eq!(dir("1", Origin::File, &["1.0.etcd"]), Path::new("1.etcd"));
        assert_eq!(dir("001", Origin::CommandLine, &["1.0.etcd"]), Path::new("001.etcd"));
    }

    #[test]
    fn keepalive_uses_grpc_defaults_unless_both_durations_are_set() {
        let pings = |arguments: &[&str]| {
            let config = read(arguments).expect("valid");
            (config.keepalive_interval.map(|interval| interval.as_secs()), config.keepalive_timeout.as_secs())
        };
        assert_eq!(pings(&["--grpc-keepalive-timeout=0"]), (Some(7200), 20));
        assert_eq!(pings(&["--grpc-keepalive-interval=0", "--grpc-keepalive-timeout=5s"]), (Some(7200), 20));
        assert_eq!(pings(&["--grpc-keepalive-interval=10s", "--grpc-keepalive-timeout=5s"]), (Some(10), 5));
    }

    #[test]
    fn the_name_determines_the_default_cluster_and_data_directory() {
        let config = read(&["--name=a", "--initial-advertise-peer-urls=http://10.0.0.1:2380"]).expect("valid");
        assert_eq!(config.initial_cluster, "a=http://10.0.0.1:2380");
        assert_eq!(config.data_dir, PathBuf::from("a.etcd"));
    }

    #[test]
    fn a_wildcard_peer_listener_advertises_the_host_address() {
        let own = own_address().map_or("localhost".to_owned(), |address| address.to_string());
        let everywhere = "--listen-peer-urls=http://0.0.0.0:1380";
        let config = read(&["--name=a", everywhere]).expect("valid");
        let port = if own == "localhost" { 2380 } else { 1380 };
        assert_eq!(config.advertise_peer, [format!("http://{own}:{port}")]);
        assert_eq!(config.initial_cluster, format!("a=http://{own}:{port}"));
        assert_eq!(config.advertise_client, [CLIENT_URL_DEFAULT]);
        let explicit = read(&[everywhere, "--initial-advertise-peer-urls=http://10.0.0.1:2380"]).expect("valid");
        assert_eq!(explicit.advertise_peer, ["http://10.0.0.1:2380"]);
    }

    #[test]
    fn conflicting_flags_fail_with_etcds_messages() {
        for (arguments, text) in [
            (
                &["--listen-client-urls=http://127.0.0.1:2379"][..],
                "--advertise-client-urls is required when --listen-client-urls is set explicitly",
            ),
            (
                &["--election-timeout=400"],
                "--election-timeout[400ms] should be at least as 5 times as --heartbeat-interval[100ms]",
            ),
            (
                &["--election-timeout=50001"],
                "--election-timeout[50001ms] is too long, and should be set less than 50000ms",
            ),
            (
                &["--enable-log-rotation"],
                "--log-outputs requires a single file path when --log-rotate-config-json is defined",
            ),
            (&["--heartbeat-interval=0"], "--heartbeat-interval must be >0 (set to 0ms)"),
            (&["--listen-peer-urls=http://example.com:1"], "expected IP in URL for binding (http://example.com:1)"),
            (
                &["--max-concurrent-streams=4294967296"],
                "invalid value \"4294967296\" for flag -max-concurrent-streams: value out of range",
            ),
        ] {
            assert_eq!(read(arguments).expect_err("must stop"), Stop::Failure(text.to_string()), "{arguments:?}");
        }
        assert_eq!(read(&["--version", "--name=x"]).expect_err("must stop"), Stop::Version);
    }

    #[test]
    fn auth_flags_are_parsed() {
        let config = read(&["--auth-token=simple", "--auth-token-ttl=7", "--bcrypt-cost=4"]).expect("valid");
        assert_eq!((config.tokens, config.token_ttl.as_secs(), config.bcrypt_cost), (TokenOptions::Simple, 7, 4));
        assert_eq!(read(&["--auth-token="]).expect("valid").tokens, TokenOptions::Off);
        assert_eq!(read(&["--bcrypt-cost=3"]).expect("as in etcd").bcrypt_cost, 10);
        for (token, why) in [("jwt,sign-method=HS256", "needs priv-key"), ("opaque", "unknown token type")] {
            match read(&[&format!("--auth-token={token}")]) {
                Err(Stop::Failure(text)) => assert!(text.contains(why), "{text}"),
                other => panic!("{token}: {other:?}"),
            }
        }
    }

    #[test]
    fn console_url_follows_the_http_listener() {
        let on = "--console=read-write";
        for (listen, flags, expected) in [
            ("http://127.0.0.1:1", &[][..], Some("http://127.0.0.1:1/ui/")),
            ("https://localhost:1", &["--auto-tls"], Some("https://localhost:1/ui/")),
            ("http://[::1]:1", &[], Some("http://[::1]:1/ui/")),
            ("http://0.0.0.0:1", &[on], Some("http://localhost:1/ui/")),
            ("http://[::]:1", &[on], Some("http://localhost:1/ui/")),
            ("unix:///run/a,http://127.0.0.1:1", &[], Some("http://127.0.0.1:1/ui/")),
            ("http://127.0.0.1:1", &["--listen-client-http-urls=http://127.0.0.1:2"], Some("http://127.0.0.1:2/ui/")),
            ("http://127.0.0.1:1", &["--listen-client-http-urls=unix:///run/a"], None),
            ("unix:///run/a", &[on], None),
            ("http://127.0.0.1:0", &[], None),
            ("http://0.0.0.0:1", &[], None),
            ("http://127.0.0.1:1", &["--console=off"], None),
            ("http://127.0.0.1:1", &["--enable-grpc-gateway=false"], None),
        ] {
            let urls = ["--listen-client-urls", listen, "--advertise-client-urls=http://127.0.0.1:1"];
            let config = read(&[&urls[..], flags].concat()).expect("valid");
            assert_eq!(config.console_url().as_deref(), expected, "{listen} {flags:?}");
        }
    }

    #[test]
    fn accepts_the_unusual_values_that_etcd_accepts() {
        let config = read(&[
            "--name=a",
            "--initial-cluster=default=http://localhost:2380",
            "--listen-peer-urls=",
            "--initial-advertise-peer-urls=",
            "--log-format=",
            "--log-outputs=file:///var/log/etcd.log",
            "--metrics=all",
            "--peer-crl-file=missing",
            "--bcrypt-cost=99999999999",
            "--auth-token-ttl=0",
            "--grpc-keepalive-interval=-1s",
            "--warning-unary-request-duration=0",
            "--feature-gates=LeaseCheckpoint=true",
            "--feature-gates=LeaseCheckpointPersist=true",
        ]);
        let config = config.expect("valid");
        assert_eq!(config.initial_cluster, "a=http://localhost:2380");
        assert_eq!(config.listen_peer[0].to_string(), PEER_URL_DEFAULT);
        assert_eq!(config.peer_tls.crl, "");
        assert_eq!(config.log_outputs, ["/var/log/etcd.log"]);
        assert_eq!((config.bcrypt_cost, config.token_ttl, config.slow.1), (10, TOKEN_TTL_DEFAULT, SLOW_UNARY_DEFAULT));
        assert_eq!((config.keepalive_interval, config.metrics_options.extensive), (Some(GRPC_KEEPALIVE.0), false));
        let config = read(&["--discovery-srv=", "--enable-log-rotation", "--log-outputs=stderr,stdout"]);
        assert_eq!(config.expect("valid").initial_cluster, "default=http://localhost:2380");
    }

    #[test]
    fn variables_that_etcd_ignores_do_not_override_or_fail() {
        let variables = [
            ("ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION", "1s"),
            ("ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST", "true"),
            ("ETCD_ETCD_NAME", "a"),
            ("ETCD_name", "a"),
            ("ETCD_ROOT_PASSWORD", "hunter2"),
        ];
        let variables = variables.iter().map(|(name, text)| (name.to_string(), text.to_string()));
        let mut notes = Vec::new();
        let config = Config::read(&["--warning-apply-duration=2s".into()], variables, &mut notes).expect("valid");
        assert_eq!((config.name.as_str(), config.slow.0.as_secs()), ("default", 2));
        assert!(!format!("{notes:?}").contains("hunter2"), "{notes:?}");

        let variables = [("ETCD_CONFIG_FILE", "/dev/null"), ("ETCD_HEARTBEAT_INTERVAL", "soon")];
        let variables = variables.iter().map(|(name, text)| (name.to_string(), text.to_string()));
        let config = Config::read(&["--config-file=".into()], variables, &mut notes).expect("the file replaces them");
        assert_eq!(config.flags.text("config-file"), "/dev/null");
    }

    /// D-13.
    #[test]
    fn a_request_fits_a_snapshot_entry() {
        assert!(read(&["--max-request-bytes=2000000000"]).expect("valid").max_request_bytes < 1 << 30);
    }

    #[test]
    fn version_is_four_lines() {
        let text = version_text();
        assert_eq!(text.lines().count(), 4);
        assert!(text.starts_with("etcd Version: 3.7.5\nGit SHA: cetera-"));
    }
}

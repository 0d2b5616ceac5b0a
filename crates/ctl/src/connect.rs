//! Builds a client from the global flags and provides the session that each command runs in.

mod discover;
pub mod hint;
pub mod http;
pub(crate) mod rpc;
mod tls;
pub(crate) mod unreachable;

use crate::printer::{Format, Output, Text};
use crate::prompt;
use cetera_args::exit::{BAD_CONNECTION, BAD_FEATURE, Exit};
use cetera_args::log;
use cetera_args::{Flag, Invocation, Values, print, warn};
use cetera_etcd::raw::ParsedEndpoint;
use cetera_etcd::{Client, ClientBuilder, Endpoints, Tls};
use cetera_formats as go;
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::MemberListRequest;
use cetera_proto::services::MethodId;
use std::future::Future;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
pub(crate) use tls::tls;
use tokio::runtime::{Builder, Runtime};

/// The global flags (contract T-1).
pub const GLOBAL_FLAGS: &[Flag] = &[
    Flag::texts("endpoints", "127.0.0.1:2379", "gRPC endpoints"),
    Flag::bool("debug", "enable client-side debug logging"),
    Flag::text("write-out", "simple", "set the output format (fields, json, protobuf, simple, table)").letter('w'),
    Flag::bool("hex", "print byte strings as hex encoded strings"),
    Flag::duration("dial-timeout", "2s", "dial timeout for client connections"),
    Flag::duration("command-timeout", "5s", "timeout for short running command (excluding dial timeout)"),
    Flag::duration("keepalive-time", "2s", "keepalive time for client connections"),
    Flag::duration("keepalive-timeout", "6s", "keepalive timeout for client connections"),
    Flag::int(
        "max-request-bytes",
        "0",
        "client-side request send limit in bytes (if 0, it defaults to 2.0 MiB (2 * 1024 * 1024).)",
    )
    .bytes(),
    Flag::int(
        "max-recv-bytes",
        "0",
        "client-side response receive limit in bytes (if 0, it defaults to \"math.MaxInt32\")",
    )
    .bytes(),
    Flag::bool("insecure-transport", "disable transport security for client connections").default("true"),
    Flag::bool("insecure-discovery", "accept insecure SRV records describing cluster endpoints").default("true"),
    Flag::bool(
        "insecure-skip-tls-verify",
        "skip server certificate verification (CAUTION: this option should be enabled only for testing purposes)",
    ),
    Flag::text("cert", "", "identify secure client using this TLS certificate file"),
    Flag::text("key", "", "identify secure client using this TLS key file"),
    Flag::text("cacert", "", "verify certificates of TLS-enabled secure servers using this CA bundle"),
    Flag::text(
        "auth-jwt-token",
        "",
        "JWT token used for authentication (if this option is used, --user and --password should not be set)",
    ),
    Flag::text("user", "", "username[:password] for authentication (prompt if password is not supplied)"),
    Flag::text(
        "password",
        "",
        "password for authentication (if this option is used, --user option shouldn't include password)",
    ),
    Flag::text("discovery-srv", "", "domain name to query for SRV records describing cluster endpoints").letter('d'),
    Flag::text("discovery-srv-name", "", "service name to query when using DNS discovery"),
];

/// Recognized environment variables that have no flag: the obsolete API version and the key range of `watch`.
const OTHER_VARIABLES: [&str; 3] = ["ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];

/// The client, output format and runtime of one command.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) format: Format,
    /// The endpoints from `--endpoints` or DNS discovery. Never empty.
    pub(crate) endpoints: Vec<String>,
    /// `--command-timeout`, if it was set explicitly. Long-running commands ignore the default.
    pub(crate) explicit_timeout: Option<Duration>,
    pub(crate) config: Config,
    runtime: Runtime,
}

/// The connection settings from the global flags.
#[derive(Clone)]
pub struct Config {
    pub dial_timeout: Duration,
    pub command_timeout: Duration,
    keep_alive_time: Duration,
    keep_alive_timeout: Duration,
    pub(crate) max_send_bytes: Option<usize>,
    pub(crate) max_receive_bytes: Option<usize>,
    pub user: Option<(String, String)>,
    pub token: Option<String>,
    pub tls: Option<Tls>,
    /// The start of the TLS flags' names, for error messages.
    tls_flag_prefix: &'static str,
}

impl Config {
    /// Reads the connection flags. Also returns the endpoints from `--endpoints` or DNS discovery.
    pub fn read(flags: &Values, runtime: &Runtime) -> Result<(Config, Vec<String>), Exit> {
        go::check_url_passwords(flags.text("endpoints")).map_err(Exit::bad_args)?;
        let tls = tls::from_flags(flags)?;
        let found = runtime.block_on(discover::endpoints(flags))?;
        let endpoints: Vec<String> = match found.is_empty() {
            true => flags.text("endpoints").addresses().into_iter().map(masked).collect(),
            false => found,
        };
        let (user, token) = credentials(flags)?;
        let limit = |name| usize::try_from(flags.int(name)).ok().filter(|bytes| *bytes > 0);
        let config = Config {
            dial_timeout: flags.duration("dial-timeout"),
            command_timeout: flags.duration("command-timeout"),
            keep_alive_time: flags.duration("keepalive-time"),
            keep_alive_timeout: flags.duration("keepalive-timeout"),
            max_send_bytes: limit("max-request-bytes"),
            max_receive_bytes: limit("max-recv-bytes"),
            user,
            token,
            tls,
            tls_flag_prefix: "--",
        };
        Ok((config, endpoints))
    }

    /// Returns a builder whose client waits for a connection until the request times out, as clientv3 does.
    pub(crate) fn builder(&self, endpoints: impl Endpoints) -> ClientBuilder {
        self.plain_builder(endpoints).wait_for_connection().on_failed_attempt(Arc::new(rpc::on_failed_attempt))
    }

    /// Returns a builder without clientv3's waiting and logging.
    pub fn plain_builder(&self, endpoints: impl Endpoints) -> ClientBuilder {
        let mut builder = Client::builder(endpoints)
            .dial_timeout(self.dial_timeout)
            .timeout(self.command_timeout)
            .keep_alive(self.keep_alive_time, self.keep_alive_timeout);
        if let Some(bytes) = self.max_send_bytes {
            builder = builder.max_send_bytes(bytes);
        }
        if let Some(bytes) = self.max_receive_bytes {
            builder = builder.max_receive_bytes(bytes);
        }
        if let Some((name, password)) = &self.user {
            builder = builder.user(name, password);
        }
        if let Some(token) = &self.token {
            builder = builder.token(token);
        }
        builder.tls(self.effective_tls())
    }

    /// Returns the TLS settings. Without TLS flags, they apply only to endpoints whose scheme requires TLS.
    pub(crate) fn effective_tls(&self) -> Tls {
        self.tls.clone().unwrap_or_else(|| Tls::new().https_only()).flag_prefix(self.tls_flag_prefix)
    }

    fn client(&self, endpoints: impl Endpoints) -> Result<Client, Exit> {
        self.builder(endpoints).build().map_err(Exit::bad_args)
    }
}

impl Session {
    /// Opens a session from the global flags, which fall back to environment variables (contract T-2).
    pub(crate) fn open(invocation: &Invocation) -> Result<Session, Exit> {
        let session = Session::open_lazily(invocation)?;
        session.log_in()?;
        Ok(session)
    }

    /// Opens a session that authenticates only when a request needs it.
    pub(crate) fn open_lazily(invocation: &Invocation) -> Result<Session, Exit> {
        let mut flags = invocation.flags.clone();
        read_environment(&mut flags);
        if !flags.text("auth-jwt-token").is_empty() {
            invocation.warn_about_flags(&["user", "password"], "--auth-jwt-token is set");
        } else if flags.text("user").is_empty() && !flags.text("password").is_empty() {
            invocation.warn_about_flags(&["password"], "--user is not set");
        }
        if flags.bool("debug") {
            print_environment(&flags);
            rpc::log_attempts();
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (config, endpoints) = Config::read(&flags, &runtime)?;
        hint::begin(invocation, &config, &endpoints);
        let format = Format::named(flags.text("write-out"), flags.bool("hex"))
            .ok_or_else(|| Exit::new(BAD_FEATURE, "unsupported output format"))?;
        if endpoints.is_empty() {
            return Err(Exit::new(BAD_CONNECTION, "etcdclient: no available endpoints"));
        }
        let client = config.client(&endpoints)?;
        let explicit_timeout = flags.changed("command-timeout").then_some(config.command_timeout);
        Ok(Session { client, format, endpoints, explicit_timeout, config, runtime })
    }

    /// Authenticates up front, as clientv3 does, so that every command reports a wrong password in the same way.
    fn log_in(&self) -> Result<(), Exit> {
        if self.config.user.is_none() {
            return Ok(());
        }
        let limit = if self.config.dial_timeout.is_zero() { Duration::MAX } else { self.config.dial_timeout };
        let error = match self.block_on(async { tokio::time::timeout(limit, self.client.log_in_raw()).await }) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(status)) => rpc::Error::from(status),
            // The client already knows why it has no connection.
            Err(_elapsed) => {
                self.connection_error(Duration::from_millis(1)).unwrap_or_else(rpc::Error::deadline_exceeded)
            }
        };
        rpc::log_failed_attempt(&self.endpoints[0], MethodId::Authenticate.method().path, 0, &error);
        Err(Exit::new(BAD_CONNECTION, error))
    }

    /// Sends a request and waits up to `--command-timeout` for the response.
    pub(crate) fn call<R: rpc::Request>(&self, request: &R) -> Result<R::Response, rpc::Error> {
        self.call_with(&self.client, request)
    }

    /// Like [`Session::call`], for a `command` that only Cetera supports.
    pub(crate) fn call_own<R: rpc::Request>(&self, command: &str, request: &R) -> Result<R::Response, Exit> {
        self.block_on(rpc::quietly(rpc::paced(&self.client, request))).map_err(|error| match error.0.code {
            cetera_etcd::Code::Unimplemented if error.0.reason() != Cause::NotInNamespace => Exit::error(format!(
                "this server does not support {command}: it is etcd or a Cetera release before 0.3.0"
            )),
            _ if error.0.is_etcd() => Exit::error(error.0.message),
            _ => error.into(),
        })
    }

    /// Sends a request through another client and waits for the response.
    pub(crate) fn call_with<R: rpc::Request>(&self, client: &Client, request: &R) -> Result<R::Response, rpc::Error> {
        self.block_on(rpc::call(client, request))
    }

    /// Returns a client that ignores `--command-timeout`.
    pub(crate) fn without_timeout(&self) -> Client {
        self.client.with_timeout(None)
    }

    /// Returns the session's endpoints or, with `--cluster`, the client URLs of all members.
    pub(crate) fn target_endpoints(&self, invocation: &Invocation) -> Result<Vec<String>, Exit> {
        if !invocation.flags.bool("cluster") {
            return Ok(self.endpoints.clone());
        }
        let members = self
            .call(&MemberListRequest { linearizable: true })
            .map_err(|e| Exit::error(format!("failed to fetch endpoints from etcd cluster member list: {e}")))?;
        Ok(members.members.into_iter().flat_map(|m| m.client_urls).map(masked).collect())
    }

    pub(crate) fn endpoint_client(&self, endpoint: &str) -> Result<Client, Exit> {
        self.config.client(endpoint)
    }

    /// Returns a client with the session's endpoints and settings, but its own connections.
    pub(crate) fn new_client(&self) -> Result<Client, Exit> {
        self.config.client(&self.endpoints)
    }

    /// Returns a client for another cluster, which has its own credentials and `--dest-*` TLS flags.
    pub(crate) fn other_cluster_client(
        &self,
        endpoint: &str,
        user: Option<(String, String)>,
        tls: Option<Tls>,
    ) -> Result<(Client, Option<hint::Target>), Exit> {
        go::check_url_passwords(endpoint).map_err(Exit::bad_args)?;
        let config = Config { user, token: None, tls, tls_flag_prefix: "--dest-", ..self.config.clone() };
        Ok((config.client(endpoint)?, hint::target().map(|target| target.at(endpoint, &config))))
    }

    /// Returns the subject of a hint about one endpoint.
    pub(crate) fn hint_target(&self, endpoint: &str) -> Option<hint::Target> {
        hint::target().map(|target| target.at(endpoint, &self.config))
    }

    /// Prints `text` about a failure at one endpoint, for a command that continues with the others.
    pub(crate) fn report_at(&self, endpoint: &str, error: &rpc::Error, text: &str) {
        let label = if crate::program::is_cetera() { "Error: " } else { "" };
        cetera_args::report::note(format_args!("{label}{text}"));
        hint::blame_at(&error.0, self.hint_target(endpoint));
    }

    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    pub(crate) fn show(&self, output: &Output<'_>) -> Result<(), Exit> {
        show(self.format, output)
    }
}

/// Masks the unused password in a valid endpoint, because commands print their endpoints.
fn masked(endpoint: String) -> String {
    ParsedEndpoint::parse(&endpoint).map_or(endpoint, |parsed| parsed.text)
}

pub(crate) fn show(format: Format, output: &Output<'_>) -> Result<(), Exit> {
    let Text { out, err } = format.text(output)?;
    std::io::stderr().write_all(&err)?;
    print(&out)
}

/// Runs `write` on another thread, so that a full pipe or a paused terminal does not stall renewals and watches.
pub(crate) async fn in_background(write: impl FnOnce() -> Result<(), Exit> + Send + 'static) -> Result<(), Exit> {
    tokio::task::spawn_blocking(write).await?
}

/// Returns how much input a command reads for one request.
pub(crate) fn input_limit(flags: &Values) -> usize {
    let mut flags = flags.clone();
    apply_environment(&mut flags);
    crate::input::limit(flags.int("max-request-bytes"))
}

fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// Keeps a spelling that etcdctl ignores from disabling a TLS check. The other `insecure-*` flags default to true.
fn check_variable(flag: &str, value: &str) -> Result<(), String> {
    if flag == "insecure-skip-tls-verify" && go::parse_bool(value) == Ok(true) && go::parse_go_bool(value).is_err() {
        return Err("write `true` to disable this TLS check".to_owned());
    }
    Ok(())
}

/// Fills in unset flags from `ETCDCTL_*` variables. Returns the variables with invalid values, which etcdctl ignores.
pub(crate) fn apply_environment(flags: &mut Values) -> Vec<String> {
    let mut invalid = Vec::new();
    for flag in GLOBAL_FLAGS {
        let name = variable(flag.name);
        if !flags.changed(flag.name)
            && flags.find(flag.name).is_some()
            && let Ok(value) = std::env::var(&name)
            && !value.is_empty()
            && let Err(error) = check_variable(flag.name, &value).and_then(|()| flags.set(flag.name, &value))
        {
            invalid.push(format!("{name}: {error}"));
        }
    }
    invalid
}

/// Fills in unset flags from `ETCDCTL_*` variables, and warns about invalid and unrecognized variables.
pub fn read_environment(flags: &mut Values) {
    for invalid in apply_environment(flags) {
        warn(format_args!("ignoring {invalid}"));
    }
    // etcdctl also reports an empty variable as unrecognized.
    let has_value = |flag| std::env::var(variable(flag)).is_ok_and(|value| !value.is_empty());
    let is_known = |flag: &&Flag| flags.changed(flag.name) || flags.find(flag.name).is_none() || has_value(flag.name);
    let known: Vec<String> = GLOBAL_FLAGS.iter().filter(is_known).map(|flag| variable(flag.name)).collect();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if name.starts_with("ETCDCTL_") && !known.contains(&name) && !OTHER_VARIABLES.contains(&name.as_str()) {
            // Any unknown or misspelled variable may hold a password.
            let assignment = format!("{name}={}", if value.is_empty() { "" } else { go::MASK });
            let quoted = go::json_string(assignment.as_bytes());
            log::line("warn", None, "unrecognized environment variable", &[("environment-variable", quoted)]);
        }
    }
}

/// Prints the effective settings for `--debug`, with secrets masked.
fn print_environment(flags: &Values) {
    let mut names: Vec<&Flag> = GLOBAL_FLAGS.iter().collect();
    names.sort_by_key(|f| f.name);
    for flag in names {
        let text = flags.text(flag.name);
        let shown = match flag.name {
            "endpoints" => format!("[{}]", go::redact_value(text)),
            "password" | "auth-jwt-token" if !text.is_empty() => go::MASK.to_string(),
            "user" => text.split(':').next().unwrap_or_default().to_string(),
            _ => go::redact_value(text),
        };
        let _ = writeln!(std::io::stderr(), "{}={}", variable(flag.name), go::escape(&shown));
    }
}

type Credentials = (Option<(String, String)>, Option<String>);

/// Reads the credentials from `--auth-jwt-token`, `--user name:password`, or `--user name` with `--password` or a
/// prompt (contract T-7).
fn credentials(flags: &Values) -> Result<Credentials, Exit> {
    let (user, password, token) = (flags.text("user"), flags.text("password"), flags.text("auth-jwt-token"));
    if !token.is_empty() {
        return Ok((None, Some(token.to_string())));
    }
    Ok((user_and_password(user, password, "Password: ", "ETCDCTL_PASSWORD")?, None))
}

/// Resolves a `name[:password]` flag and its password flag, and prompts if neither has the password.
pub(crate) fn user_and_password(
    user: &str,
    password: &str,
    ask: &str,
    source: &str,
) -> Result<Option<(String, String)>, Exit> {
    if user.is_empty() {
        return Ok(None);
    }
    let (name, password) = match (password, user.split_once(':')) {
        ("", Some((name, password))) => (name, password.to_string()),
        ("", None) => {
            let explain = |exit: Exit| exit.hint(format_args!("to log in without a prompt, set {source}"));
            (user, prompt::password(ask).map_err(explain)?)
        }
        (password, _) => (user, password.to_string()),
    };
    Ok(Some((name.to_string(), password)))
}

//! From the global flags to a client, and what a command needs around it.

mod discover;
mod tls;

use crate::cli::{Flag, Invocation, print};
use crate::exit::{BAD_ARGS, BAD_CONNECTION, BAD_FEATURE, Exit};
use crate::go;
use crate::log;
use crate::printer::{Answer, Format, Text};
use crate::prompt;
use cetera_client::{Client, Code, Config, Error, FailedAttempt};
use cetera_etcd::raw::RetryPolicy;
use cetera_etcd::{ClientBuilder, Tls};
use cetera_proto::services::MethodId;
use prost::Message;
use std::future::Future;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
pub(crate) use tls::tls;
use tokio::runtime::{Builder, Runtime};

/// The flags of the root (contract T-1).
pub(crate) const GLOBAL_FLAGS: &[Flag] = &[
    Flag::texts("endpoints", "127.0.0.1:2379", "gRPC endpoints").hidden(),
    Flag::bool("debug", "enable client-side debug logging").hidden(),
    Flag::text("write-out", "simple", "set the output format (fields, json, protobuf, simple, table)")
        .letter('w')
        .hidden(),
    Flag::bool("hex", "print byte strings as hex encoded strings").hidden(),
    Flag::duration("dial-timeout", "2s", "dial timeout for client connections").hidden(),
    Flag::duration("command-timeout", "5s", "timeout for short running command (excluding dial timeout)").hidden(),
    Flag::duration("keepalive-time", "2s", "keepalive time for client connections").hidden(),
    Flag::duration("keepalive-timeout", "6s", "keepalive timeout for client connections").hidden(),
    Flag::int(
        "max-request-bytes",
        "0",
        "client-side request send limit in bytes (if 0, it defaults to 2.0 MiB (2 * 1024 * 1024).)",
    )
    .hidden(),
    Flag::int(
        "max-recv-bytes",
        "0",
        "client-side response receive limit in bytes (if 0, it defaults to \"math.MaxInt32\")",
    )
    .hidden(),
    Flag::bool("insecure-transport", "disable transport security for client connections").default("true").hidden(),
    Flag::bool("insecure-discovery", "accept insecure SRV records describing cluster endpoints")
        .default("true")
        .hidden(),
    Flag::bool(
        "insecure-skip-tls-verify",
        "skip server certificate verification (CAUTION: this option should be enabled only for testing purposes)",
    )
    .hidden(),
    Flag::text("cert", "", "identify secure client using this TLS certificate file").hidden(),
    Flag::text("key", "", "identify secure client using this TLS key file").hidden(),
    Flag::text("cacert", "", "verify certificates of TLS-enabled secure servers using this CA bundle").hidden(),
    Flag::text(
        "auth-jwt-token",
        "",
        "JWT token used for authentication (if this option is used, --user and --password should not be set)",
    )
    .hidden(),
    Flag::text("user", "", "username[:password] for authentication (prompt if password is not supplied)").hidden(),
    Flag::text(
        "password",
        "",
        "password for authentication (if this option is used, --user option shouldn't include password)",
    )
    .hidden(),
    Flag::text("discovery-srv", "", "domain name to query for SRV records describing cluster endpoints")
        .letter('d')
        .hidden(),
    Flag::text("discovery-srv-name", "", "service name to query when using DNS discovery").hidden(),
];

/// Variables that are no flag's but known all the same: the API version of old, and the words of `watch`.
const OTHER_VARIABLES: [&str; 3] = ["ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];

/// A client with the output format that was asked for, and the runtime both run on.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) format: Format,
    /// `--command-timeout`, if it was given: commands that may take long heed no other.
    pub(crate) timeout: Option<Duration>,
    config: Config,
    tls: Option<Tls>,
    runtime: Runtime,
}

impl Session {
    /// Reads the global flags, with the environment behind them (contract T-2).
    pub(crate) fn open(invocation: &Invocation) -> Result<Session, Exit> {
        let mut flags = invocation.flags.clone();
        read_environment(&mut flags);
        if flags.bool("debug") {
            print_environment(&flags);
        }
        for name in ["cert", "key", "cacert"] {
            if flags.changed(name) && flags.text(name).is_empty() {
                return Err(Exit::bad_args(format!("empty string is passed to --{name} option")));
            }
        }
        let tls = tls::of_session(&flags)?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let found = runtime.block_on(discover::endpoints(&flags))?;
        let mut config = Config::new(match found.is_empty() {
            true => flags.texts("endpoints").iter().map(|endpoint| endpoint.trim().to_string()).collect(),
            false => found,
        });
        config.dial_timeout = flags.duration("dial-timeout");
        config.keep_alive_time = flags.duration("keepalive-time");
        config.keep_alive_timeout = flags.duration("keepalive-timeout");
        config.timeout = Some(flags.duration("command-timeout"));
        if let Ok(bytes @ 1..) = usize::try_from(flags.int("max-request-bytes")) {
            config.max_send_bytes = bytes;
        }
        if let Ok(bytes @ 1..) = usize::try_from(flags.int("max-recv-bytes")) {
            config.max_receive_bytes = bytes;
        }
        (config.user, config.token) = credentials(&flags)?;
        config.on_failed_attempt = Some(Arc::new(log::failed_attempt));
        let format = Format::named(flags.text("write-out"), flags.bool("hex"))
            .ok_or_else(|| Exit::new(BAD_FEATURE, "unsupported output format"))?;
        let client = {
            let _inside = runtime.enter();
            connected(config.clone(), tls.as_ref(), |builder| builder)
                .map_err(|e| Exit::new(if config.endpoints.is_empty() { BAD_CONNECTION } else { BAD_ARGS }, e))?
        };
        let timeout = flags.changed("command-timeout").then(|| flags.duration("command-timeout"));
        let session = Session { client, format, timeout, config, tls, runtime };
        session.log_in()?;
        Ok(session)
    }

    /// Logs in before anything else, as clientv3 does: a wrong password is told as such, whatever is asked for.
    fn log_in(&self) -> Result<(), Exit> {
        if self.config.user.is_none() {
            return Ok(());
        }
        let client = self.client.etcd();
        let limit = self.config.dial_timeout;
        let error = match self.block_on(async { tokio::time::timeout(limit, client.log_in_raw()).await }) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(status)) => Error::from(status),
            Err(_late) => Error::new(Code::DeadlineExceeded, "context deadline exceeded"),
        };
        let (endpoint, method) = (&self.config.endpoints[0], MethodId::Authenticate.method().path);
        log::failed_attempt(&FailedAttempt { endpoint, method, attempt: 0, error: &error });
        Err(Exit::new(BAD_CONNECTION, error))
    }

    /// A call whose answer is shown as it comes.
    pub(crate) fn call<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        repeat: RetryPolicy,
        request: &Q,
    ) -> Result<S, Error> {
        Ok(self.block_on(self.client.etcd().call_raw(method, repeat, request))?)
    }

    /// `--dial-timeout`.
    pub(crate) fn dial_timeout(&self) -> Duration {
        self.config.dial_timeout
    }

    /// A client that is not bound by `--command-timeout`.
    pub(crate) fn unhurried(&self) -> Client {
        self.client.with_timeout(None)
    }

    /// The endpoints given, or with `--cluster` those of all members.
    pub(crate) fn endpoints(&self, invocation: &Invocation) -> Result<Vec<String>, Exit> {
        if !invocation.flags.bool("cluster") {
            return Ok(self.client.endpoints().to_vec());
        }
        let members = self
            .block_on(self.client.member_list(true))
            .map_err(|e| Exit::error(format!("failed to fetch endpoints from etcd cluster member list: {e}")))?;
        Ok(members.members.into_iter().flat_map(|m| m.client_urls).collect())
    }

    /// A client of one endpoint alone, otherwise alike.
    pub(crate) fn client_of(&self, endpoint: &str) -> Result<Client, Exit> {
        self.client_of_with(endpoint, |builder| builder)
    }

    /// The same, with more to its settings.
    pub(crate) fn client_of_with(
        &self,
        endpoint: &str,
        more: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<Client, Exit> {
        let config = Config { endpoints: vec![endpoint.to_string()], ..self.config.clone() };
        self.client(config, self.tls.as_ref(), more)
    }

    /// A client like the session's own, with connections of its own.
    pub(crate) fn another_client(&self) -> Result<Client, Exit> {
        self.client(self.config.clone(), self.tls.as_ref(), |builder| builder)
    }

    /// A client of one endpoint of another cluster.
    pub(crate) fn client_for(
        &self,
        endpoint: &str,
        user: Option<(String, String)>,
        tls: Option<&Tls>,
    ) -> Result<Client, Exit> {
        let config = Config { endpoints: vec![endpoint.to_string()], user, token: None, ..self.config.clone() };
        self.client(config, tls, |builder| builder)
    }

    fn client(
        &self,
        config: Config,
        tls: Option<&Tls>,
        more: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<Client, Exit> {
        let _inside = self.runtime.enter();
        connected(config, tls, more).map_err(Exit::bad_args)
    }

    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    /// Prints an answer in the format that was asked for.
    pub(crate) fn show(&self, answer: &Answer<'_>) -> Result<(), Exit> {
        show(self.format, answer)
    }
}

fn connected(
    config: Config,
    tls: Option<&Tls>,
    more: impl FnOnce(ClientBuilder) -> ClientBuilder,
) -> Result<Client, Error> {
    Client::new_with(config, |builder| {
        more(match tls {
            Some(tls) => builder.tls(tls.clone()),
            None => builder,
        })
    })
}

/// Prints an answer.
pub(crate) fn show(format: Format, answer: &Answer<'_>) -> Result<(), Exit> {
    let Text { out, err } = format.text(answer)?;
    std::io::stderr().write_all(&err)?;
    print(&out)
}

fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// Flags that were not given take their value from the environment.
fn read_environment(flags: &mut crate::cli::Values) {
    let mut known = Vec::new();
    for flag in GLOBAL_FLAGS {
        let name = variable(flag.name);
        if flags.changed(flag.name) {
            known.push(name);
        } else if let Ok(value) = std::env::var(&name)
            && !value.is_empty()
        {
            // As in etcdctl a value that makes no sense is passed over.
            let _ = flags.set(flag.name, &value);
            known.push(name);
        }
    }
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if name.starts_with("ETCDCTL_") && !known.contains(&name) && !OTHER_VARIABLES.contains(&name.as_str()) {
            let both = format!("{name}={}", value.to_string_lossy());
            let quoted = go::json_string(both.as_bytes());
            log::line("warn", None, "unrecognized environment variable", &[("environment-variable", quoted)]);
        }
    }
}

/// `--debug`: what is in force, without the password.
fn print_environment(flags: &crate::cli::Values) {
    let mut names: Vec<&Flag> = GLOBAL_FLAGS.iter().collect();
    names.sort_by_key(|f| f.name);
    for flag in names {
        let text = flags.text(flag.name);
        let shown = match flag.name {
            "endpoints" => format!("[{text}]"),
            "password" | "auth-jwt-token" if !text.is_empty() => "********".to_string(),
            "user" => text.split(':').next().unwrap_or_default().to_string(),
            _ => crate::redact_keys(text).into_owned(),
        };
        // Nothing is left to do about a closed stderr.
        let _ = writeln!(std::io::stderr(), "{}={shown}", variable(flag.name));
    }
}

type Credentials = (Option<(String, String)>, Option<String>);

/// `--auth-jwt-token`, or `--user name:password`, or `--user name` with `--password` or a prompt (contract T-7).
fn credentials(flags: &crate::cli::Values) -> Result<Credentials, Exit> {
    let (user, password, token) = (flags.text("user"), flags.text("password"), flags.text("auth-jwt-token"));
    if !token.is_empty() {
        return Ok((None, Some(token.to_string())));
    }
    if user.is_empty() {
        return Ok((None, None));
    }
    let (name, password) = match (password, user.split_once(':')) {
        ("", Some((name, password))) => (name, password.to_string()),
        ("", None) => (user, prompt::password("Password: ")?),
        (password, _) => (user, password.to_string()),
    };
    Ok((Some((name.to_string(), password)), None))
}

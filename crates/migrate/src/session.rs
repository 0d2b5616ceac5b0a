//! Reads the flags that all commands share, and connects to members with them.

use std::time::Duration;

use cetera_args::exit::Exit;
use cetera_args::{Flag, Invocation, Values};
use cetera_ctl::connect::{self, Config, GLOBAL_FLAGS};
use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_etcd::{Client, Code};
use cetera_proto::cause::Cause;
use cetera_proto::services::MethodId;
use prost::Message;
use tokio::runtime::{Builder, Runtime};

use crate::output::Format;

/// The default timeout for HashKV and Finalize. Hashing reads a member's whole database.
const SLOW_CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// etcdctl's global flags, without those that only shape its own output.
pub(crate) const FLAGS: [Flag; GLOBAL_FLAGS.len() - 2] = {
    let mut flags = [Flag::text("write-out", "simple", "output format (json, simple)").letter('w'); _];
    let (mut from, mut to) = (0, 1);
    while from < GLOBAL_FLAGS.len() {
        if !matches!(GLOBAL_FLAGS[from].name.as_bytes(), b"debug" | b"hex" | b"write-out") {
            flags[to] = GLOBAL_FLAGS[from];
            to += 1;
        }
        from += 1;
    }
    flags
};

/// Returns the command's flags, with unset ones taken from `ETCDCTL_*` variables, and the output format.
pub(crate) fn read_flags(invocation: &Invocation) -> Result<(Values, Format), Exit> {
    let mut flags = invocation.flags.clone();
    connect::read_environment(&mut flags);
    let format = Format::named(flags.text("write-out"))?;
    Ok((flags, format))
}

pub(crate) struct Session {
    /// The endpoints that the operator gave. Never empty.
    pub(crate) endpoints: Vec<String>,
    pub(crate) config: Config,
    pub(crate) slow_timeout: Duration,
    pub(crate) runtime: Runtime,
}

impl Session {
    pub(crate) fn open(invocation: &Invocation, flags: &Values) -> Result<Session, Exit> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (config, endpoints) = Config::read(flags, &runtime)?;
        connect::hint::begin(invocation, &config, &endpoints);
        // This reports an empty or malformed endpoint and an unreadable certificate as errors in the flags.
        config.plain_builder(&endpoints).build()?;
        let slow_timeout = if flags.changed("command-timeout") { config.command_timeout } else { SLOW_CALL_TIMEOUT };
        Ok(Session { endpoints, config, slow_timeout, runtime })
    }

    /// Returns a client for one endpoint. It does not log in, because learners and fenced members refuse logins.
    pub(crate) fn client(&self, endpoint: &str) -> Result<Client, Status> {
        Ok(self.config.plain_builder(endpoint).build()?.with_token_raw(None))
    }

    /// Reads an HTTP page from a member's client port.
    pub(crate) async fn page(&self, endpoint: &str, path: &str) -> Result<Vec<u8>, String> {
        let page = connect::http::get(endpoint, self.config.tls.as_ref(), path);
        match tokio::time::timeout(self.config.command_timeout, page).await {
            Ok(page) => page.map_err(|error| format!("GET {path} failed: {error}")),
            Err(_) => Err(format!("GET {path} timed out")),
        }
    }
}

pub(crate) async fn call<R: Message + Default>(
    client: &Client,
    method: MethodId,
    request: impl Message,
) -> Result<R, Status> {
    client.call_raw(method, RetryPolicy::No, &request).await
}

/// Returns whether a member refused a request because of its credentials.
pub(crate) fn is_denied(status: &Status) -> bool {
    // etcd 3.5 returns some of these errors with the code Unknown.
    let causes =
        [Cause::UserEmpty, Cause::PermissionDenied, Cause::AuthFailed, Cause::NoPasswordUser, Cause::InvalidAuthToken];
    matches!(status.code, Code::PermissionDenied | Code::Unauthenticated) || causes.contains(&status.reason())
}

//! Sends the requests of a long transfer, and limits the size of each response.
//!
//! etcd limits a response by its number of keys, not by bytes. The client therefore rejects a large response before it
//! is buffered, and the caller asks again for fewer keys.

use crate::connect::{Config, Session, rpc, unreachable};
use cetera_args::exit::Exit;
use cetera_etcd::{Client, ClientBuilder, Code};

/// The largest response for several keys. It bounds the client's memory.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// A client that applies `--command-timeout` to each request. It does not log failed attempts, because expired tokens
/// and oversized requests are routine during a transfer.
pub(crate) struct Bounded {
    several: Client,
    /// Reads a single key of any size. It connects on first use.
    single: Client,
}

impl Bounded {
    pub(crate) fn new(session: &Session) -> Result<Bounded, Exit> {
        Bounded::with(session.config.plain_builder(&session.endpoints).wait_for_connection(), &session.config)
    }

    pub(crate) fn with(builder: ClientBuilder, config: &Config) -> Result<Bounded, Exit> {
        let limit = config.max_receive_bytes.unwrap_or(usize::MAX).min(RESPONSE_BYTES_MAX);
        let several = builder.clone().max_receive_bytes(limit).build().map_err(Exit::bad_args)?;
        Ok(Bounded { several, single: builder.build().map_err(Exit::bad_args)? })
    }

    /// Sends a request whose response has at most `keys` pairs.
    pub(crate) async fn call<R: rpc::Request>(&self, request: &R, keys: usize) -> Result<R::Response, rpc::Error> {
        match rpc::paced(&self.several, request).await {
            Err(error) if keys == 1 && is_too_large(&error) => rpc::paced(&self.single, request).await,
            result => result,
        }
    }
}

/// Returns whether a request or its response exceeded a limit of the client, a proxy or the server.
pub(crate) fn is_too_large(error: &rpc::Error) -> bool {
    error.0.reason().is_too_large()
}

/// Describes a failed request, with the remedy for connection problems and timeouts.
pub(crate) fn describe(error: &rpc::Error) -> String {
    match error.0.code {
        _ if error.0.unreachable => unreachable::sentence(&error.0.message),
        Code::DeadlineExceeded => format!("{error}; to wait longer for each request, raise --command-timeout"),
        _ => error.to_string(),
    }
}

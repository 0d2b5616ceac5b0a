//! Sends the HTTP requests to the store and to the source of its credentials.

use std::collections::HashMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, FutureExt, Shared};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use crate::store::failure::Described;

/// Enough for S3's occasional internal errors. The archiver retries longer outages itself.
pub(super) const RETRIES: usize = 2;
/// With [`RETRIES`], reports an endpoint that drops packets within eight seconds.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);
/// The further wait for a name server. The C library gives each dead one five seconds before it asks the next.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the result of a lookup is reused, if it succeeded and if it failed.
const ADDRESS_LIFETIME: Duration = Duration::from_secs(10);
const FAILURE_LIFETIME: Duration = Duration::from_secs(1);
/// S3 closes connections that are idle for about 20 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: reqwest::Client,
    resolver: Arc<Resolver>,
}

#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Route {
    Direct,
    /// Through the proxy in `HTTP_PROXY`, `HTTPS_PROXY` or `ALL_PROXY`, except for the hosts in `NO_PROXY`.
    Environment,
}

impl Transport {
    pub(super) fn new(ca_bundle: Option<&str>, route: Route) -> Result<Self, String> {
        Self::with(ca_bundle, route, look_up, CONNECT_TIMEOUT)
    }

    fn with(ca_bundle: Option<&str>, route: Route, look_up: LookUp, connect_timeout: Duration) -> Result<Self, String> {
        let resolver = Arc::new(Resolver { look_up, lookups: Mutex::default() });
        // The caller limits the time of each request.
        let builder = reqwest::Client::builder()
            .user_agent(concat!("cetera/", env!("CARGO_PKG_VERSION")))
            .tls_backend_preconfigured(super::tls::config(ca_bundle)?)
            .dns_resolver(resolver.clone())
            .connect_timeout(connect_timeout)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .http1_only()
            // A redirect would carry a token to another host, and invalidates the signature anyway.
            .redirect(reqwest::redirect::Policy::none());
        let builder = if route == Route::Direct { builder.no_proxy() } else { builder };
        Ok(Self { client: builder.build().map_err(|error| format!("cannot set up the S3 client: {error}"))?, resolver })
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    /// The connect timeout includes the name lookup, so a request that a lookup has held up gets another attempt.
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let result = self.client.call(request.clone()).await;
        let timed_out = result.as_ref().is_err_and(|error| error.kind() == HttpErrorKind::Timeout);
        let Some((host, lookup)) = timed_out.then(|| self.resolver.unfinished()).flatten() else { return result };
        if tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await.is_err() {
            let cause = format!("cannot resolve {host}: the name server does not respond");
            return Err(HttpError::new(HttpErrorKind::Unknown, Described(cause)));
        }
        self.client.call(request).await
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

type LookUp = fn(&str) -> std::io::Result<Vec<SocketAddr>>;
/// Yields the addresses, and the time until which they are reused.
type Lookup = Shared<BoxFuture<'static, (Result<Vec<SocketAddr>, String>, Instant)>>;

/// Runs one lookup at a time for each host, which outlives the connection attempt that started it.
#[derive(Debug)]
struct Resolver {
    look_up: LookUp,
    /// The hosts are those of the configuration, because redirects are not followed.
    lookups: Mutex<HashMap<String, Lookup>>,
}

impl Resolver {
    fn lookups(&self) -> MutexGuard<'_, HashMap<String, Lookup>> {
        self.lookups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unfinished(&self) -> Option<(String, Lookup)> {
        let lookups = self.lookups();
        lookups.iter().find(|(_, lookup)| lookup.peek().is_none()).map(|(host, it)| (host.clone(), it.clone()))
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let (host, look_up, mut lookups) = (name.as_str().to_owned(), self.look_up, self.lookups());
        lookups.retain(|_, lookup| lookup.clone().now_or_never().is_none_or(|(_, until)| Instant::now() < until));
        let lookup = lookups.entry(host.clone()).or_insert_with(|| {
            let task = tokio::task::spawn_blocking(move || {
                let found = look_up(&host).map_err(|error| format!("cannot resolve {host}: {error}"));
                let lifetime = if found.is_ok() { ADDRESS_LIFETIME } else { FAILURE_LIFETIME };
                (found, Instant::now() + lifetime)
            });
            task.map(|result| result.unwrap_or_else(|error| (Err(error.to_string()), Instant::now()))).boxed().shared()
        });
        let lookup = lookup.clone();
        Box::pin(async move { Ok(Box::new(lookup.await.0.map_err(Described)?.into_iter()) as Addrs) })
    }
}

fn look_up(host: &str) -> std::io::Result<Vec<SocketAddr>> {
    // RFC 6761 reserves these names for loopback, but not every C library knows that.
    if host.ends_with(".localhost") {
        return Ok(vec![(Ipv4Addr::LOCALHOST, 0).into(), (Ipv6Addr::LOCALHOST, 0).into()]);
    }
    Ok((host, 0).to_socket_addrs()?.collect())
}

#[cfg(test)]
mod tests {
    use object_store::client::HttpRequestBody;

    use super::*;
    use crate::store::tests::mock::{Mock, response};
    use crate::store::{TIMEOUT, runtime::Runtime};

    #[test]
    fn a_slow_lookup_outlasts_the_connect_timeout() {
        const CONNECT: Duration = Duration::from_millis(500);
        let slow: LookUp = |host| {
            std::thread::sleep(CONNECT + CONNECT / 2);
            if host == "store.localhost" { look_up(host) } else { Err(std::io::Error::other("no such host")) }
        };
        let (mock, runtime) = (Mock::start(|_| response(204, "")), Runtime::start().unwrap());
        let [found, missing] = ["store.localhost", "missing.localhost"].map(|host| {
            let request = http::Request::get(mock.url.replace("127.0.0.1", host)).body(HttpRequestBody::empty());
            let transport = Transport::with(None, Route::Direct, slow, CONNECT).unwrap();
            runtime.spawn(async move { Ok(transport.call(request.unwrap()).await?.status()) })
        });
        assert_eq!(found.wait(TIMEOUT).unwrap(), 204);
        let message = missing.wait(TIMEOUT).unwrap_err().of("list", "a").message;
        assert_eq!(message, "cannot list a: cannot resolve missing.localhost: no such host");
    }
}

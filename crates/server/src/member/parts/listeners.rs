//! Binds a member's client, metrics and peer listeners.

use std::net::IpAddr;

use cetera_config::{Config, Url};
use cetera_net::bind::{Options, explain};
use cetera_net::socket::{Listener, PortGuard};
use cetera_tls::Tls;

use crate::front::http1::Serving;
use crate::front::thread::Bound;
use crate::peer::PeerListener;

/// Rejects an address that is meant for gRPC alone and for HTTP alone.
pub(in crate::member) fn check_client_urls(config: &Config) -> Result<(), String> {
    let is_shared = |url: &&Url| config.listen_client.iter().any(|other| is_same_address(url, other));
    if let Some(url) = config.listen_client_http.iter().filter(|url| url.is_unix() || url.port != 0).find(is_shared) {
        return Err(format!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
        ));
    }
    Ok(())
}

/// Finds a TCP address that two listeners would bind.
pub(in crate::member) fn check_distinct(config: &Config) -> Result<(), String> {
    let all = [
        (&config.listen_client, "--listen-client-urls"),
        (&config.listen_client_http, "--listen-client-http-urls"),
        (&config.listen_metrics, "--listen-metrics-urls"),
        (&config.listen_peer, "--listen-peer-urls"),
    ];
    let is_exclusive = |url: &&Url| !url.is_unix() && url.port != 0 && !config.flags.bool("socket-reuse-port");
    for (at, (urls, flag)) in all.iter().enumerate() {
        for url in urls.iter().filter(is_exclusive) {
            if let Some((_, other)) = all[..at].iter().find(|(urls, _)| urls.iter().any(|it| is_same_address(url, it)))
            {
                return Err(format!("{} is in both {other} and {flag}; give each its own address", url.authority()));
            }
        }
    }
    Ok(())
}

/// Binds the client and metrics listeners. `tls` is set if any URL needs it.
pub(in crate::member) fn bind(config: &Config, tls: Option<&Tls>) -> Result<Vec<Bound>, String> {
    let client = if config.listen_client_http.is_empty() { Serving::All } else { Serving::Grpc };
    let all: [(&[Url], Serving, &str); 3] = [
        (&config.listen_client, client, "--listen-client-urls"),
        (&config.listen_client_http, Serving::Http, "--listen-client-http-urls"),
        (&config.listen_metrics, Serving::Metrics, "--listen-metrics-urls"),
    ];
    let mut bound = Vec::new();
    for (urls, serving, flag) in all {
        for (number, url) in urls.iter().enumerate() {
            // URLs with the same address share one listener (H-21).
            if urls[..number].iter().any(|earlier| is_same_address(url, earlier)) {
                continue;
            }
            let has =
                |is_secure| urls.iter().any(|other| is_same_address(url, other) && other.is_secure() == is_secure);
            let (listener, guard) = listen(config, url, flag)?;
            let listener = Bound { guard, ..Bound::new(listener, serving) };
            bound.push(match tls.filter(|_| has(true)) {
                Some(tls) if has(false) => listener.optionally_secured(tls.clone()),
                Some(tls) => listener.secured(tls.clone()),
                None => listener,
            });
        }
    }
    Ok(bound)
}

pub(in crate::member) fn bind_peers(config: &Config) -> Result<(Vec<PeerListener>, Vec<PortGuard>), String> {
    let bind = |url| {
        let (listener, guard) = listen(config, url, "--listen-peer-urls")?;
        Ok((PeerListener { listener, secure: url.is_secure() }, guard))
    };
    config.listen_peer.iter().map(bind).collect()
}

fn listen(config: &Config, url: &Url, flag: &str) -> Result<(Listener, PortGuard), String> {
    let reuse_port = config.flags.bool("socket-reuse-port");
    let options = Options { reuse_port, single_family: !reuse_port && has_other_family(config, url) };
    let guarded = |listener| PortGuard::new(&listener).map(|guard| (listener, guard));
    Listener::bind_with(url, options).and_then(guarded).map_err(|error| match url.is_unix() {
        true => explain("unix", &url.host, flag, &error),
        false => explain("tcp", &url.authority(), flag, &error),
    })
}

fn is_same_address(a: &Url, b: &Url) -> bool {
    (a.is_unix(), &a.host, a.listen_port()) == (b.is_unix(), &b.host, b.listen_port())
}

/// Returns whether another URL has the same port in the other address family, as in
/// `http://0.0.0.0:2379,http://[::1]:2379`. A dual-stack wildcard would conflict with it.
fn has_other_family(config: &Config, url: &Url) -> bool {
    let is_ipv6 = |url: &Url| url.host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_ipv6());
    let all = [&config.listen_client, &config.listen_client_http, &config.listen_metrics, &config.listen_peer];
    let port = url.listen_port().filter(|port| *port != 0);
    port.is_some()
        && all.into_iter().flatten().any(|other| other.listen_port() == port && is_ipv6(other) != is_ipv6(url))
}

//! Implements `etcd gateway start`, a TCP proxy in front of a cluster. It forwards bytes unchanged and does not
//! terminate TLS.

mod pick;

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use cetera_discovery::srv::Target;
use cetera_etcd::raw::ParsedEndpoint;
use cetera_formats::Url;
use cetera_net::bind;
use cetera_rng::Rng;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::time::sleep;

use crate::discover::{Discovery, connect};
use pick::Remotes;

const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

pub(crate) const COMMAND: Command = Command {
    usage: "gateway <subcommand>",
    short: "gateway related command",
    children: &[Command {
        usage: "start",
        short: "start the gateway",
        flags: &[
            Flag::text("listen-addr", "127.0.0.1:23790", "listen address"),
            Flag::text("discovery-srv", "", "DNS domain used to bootstrap initial cluster"),
            Flag::text("discovery-srv-name", "", "service name to query when using DNS discovery"),
            Flag::bool("insecure-discovery", "accept insecure SRV records"),
            Flag::text("trusted-ca-file", "", "accepted for etcd compatibility; member certificates are not verified"),
            Flag::texts("endpoints", "127.0.0.1:2379", "comma separated etcd cluster endpoints"),
            Flag::duration("retry-delay", "1m0s", "duration of delay before retrying failed endpoints"),
        ],
        run: Some(start),
        ..Command::EMPTY
    }],
    ..Command::EMPTY
};

fn start(invocation: &Invocation) -> Result<(), Exit> {
    let flags = &invocation.flags;
    cetera_formats::check_url_passwords(flags.text("endpoints")).map_err(Exit::error)?;
    let discovery = Discovery::of(flags);
    let listen = flags.text("listen-addr").to_string();
    let retry_delay = flags.duration("retry-delay");
    let named: Result<Vec<Target>, String> = flags.texts("endpoints").iter().map(|text| parse_endpoint(text)).collect();
    crate::run(async move {
        let found = discovery.run().await?;
        let targets = if found.is_empty() { named? } else { found };
        if targets.is_empty() {
            return Err("no endpoints found".to_string());
        }
        let listener = bind::listen(&listen, "--listen-addr")?;
        let own = listener.local_addr().map_err(|error| format!("listen tcp {listen}: {error}"))?;
        refuse_itself(&listen, own, &targets).await?;
        crate::tell_systemd();
        serve(listener, targets, retry_delay).await
    })
}

/// Parses an endpoint. As in etcd's gateway, it needs a port, and any scheme stands for TCP.
pub fn parse_endpoint(text: &str) -> Result<Target, String> {
    let malformed = || format!("error parsing endpoint {text:?}");
    let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
    let endpoint = ParsedEndpoint::parse(&format!("http://{}", rest.trim())).map_err(|_| malformed())?;
    let Url { host, port, .. } = endpoint.url(false);
    if !endpoint.authority.ends_with(&format!(":{port}")) {
        return Err(malformed());
    }
    Ok(Target { host, port, priority: 0, weight: 0, is_secure: scheme.eq_ignore_ascii_case("https") })
}

/// Rejects a gateway that is its own endpoint, which would loop until it ran out of file descriptors.
async fn refuse_itself(listen: &str, own: SocketAddr, targets: &[Target]) -> Result<(), String> {
    let is_own = |address: SocketAddr| {
        let is_local = address.ip().is_loopback() || address.ip().is_unspecified();
        address.port() == own.port() && (address.ip() == own.ip() || own.ip().is_unspecified() && is_local)
    };
    for target in targets {
        let of_target = lookup_host((target.host.as_str(), target.port)).await;
        let mut of_target =
            of_target.map_err(|error| format!("failed to resolve endpoint host: {}: {error}", target.host))?;
        if of_target.any(|address| is_own(bind::canonical(address))) {
            let address = target.address();
            return Err(format!(
                "SRV or endpoint ({address}) should not resolve to the gateway listen addr ({listen})"
            ));
        }
    }
    Ok(())
}

/// Forwards connections from `listener` forever. An unreachable endpoint is skipped, and probed every `retry_delay`
/// until it recovers.
pub async fn serve(listener: TcpListener, targets: Vec<Target>, retry_delay: Duration) -> Result<(), String> {
    let addresses: Vec<String> = targets.iter().map(Target::address).collect();
    say!(Info, "ready to proxy client requests", "endpoints" = addresses);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let gateway = Arc::new(Gateway {
        remotes: Remotes::new(targets),
        rng: Mutex::new(Rng::new(now.as_nanos() as u64)),
        retry_delay,
    });
    tokio::spawn(Arc::clone(&gateway).retry());
    loop {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(Arc::clone(&gateway).pass_on(client))),
            Err(error) => {
                say!(Warn, "failed to accept a connection", "error" = error.to_string());
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

struct Gateway {
    remotes: Remotes,
    rng: Mutex<Rng>,
    retry_delay: Duration,
}

impl Gateway {
    async fn pass_on(self: Arc<Gateway>, mut client: TcpStream) {
        let Some(mut member) = self.connect().await else { return };
        let _ = client.set_nodelay(true).and_then(|()| member.set_nodelay(true));
        // Either side may disconnect at any time.
        let _ = copy_bidirectional(&mut client, &mut member).await;
    }

    /// Connects to the next reachable endpoint, if any.
    async fn connect(&self) -> Option<TcpStream> {
        loop {
            let remote = self.remotes.pick(&mut self.rng.lock().unwrap_or_else(PoisonError::into_inner))?;
            match connect(&remote.target).await {
                Ok(stream) => return Some(stream),
                Err(error) => {
                    remote.is_active.store(false, Ordering::Relaxed);
                    say!(
                        Warn,
                        "deactivated endpoint",
                        "address" = remote.target.address(),
                        "interval" = self.retry_delay,
                        "error" = error
                    );
                }
            }
        }
    }

    async fn retry(self: Arc<Gateway>) {
        loop {
            sleep(self.retry_delay).await;
            for remote in self.remotes.all.iter().filter(|remote| !remote.is_active.load(Ordering::Relaxed)) {
                if connect(&remote.target).await.is_ok() {
                    remote.is_active.store(true, Ordering::Relaxed);
                    say!(Info, "activated", "address" = remote.target.address());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn targets(list: &[(u16, u16)]) -> Vec<Target> {
        let target =
            |(port, (priority, weight))| Target { port, priority, weight, ..parse_endpoint("a:1").expect("good") };
        (0..).zip(list.iter().copied()).map(target).collect()
    }

    fn picked(remotes: &Remotes, times: usize) -> Vec<usize> {
        let mut rng = Rng::new(1);
        let mut counts = vec![0; remotes.all.len()];
        for _ in 0..times {
            let port = remotes.pick(&mut rng).expect("one is active").target.port;
            counts[usize::from(port)] += 1;
        }
        counts
    }

    #[test]
    fn endpoints_are_selected_by_priority_and_weight() {
        assert_eq!(picked(&Remotes::new(targets(&[(0, 0), (0, 0), (1, 0)])), 10), [5, 5, 0]);
        let counts = picked(&Remotes::new(targets(&[(2, 90), (1, 30), (1, 10), (1, 0)])), 4_000);
        assert!(counts[0] == 0 && counts[3] == 0 && (2_800..3_200).contains(&counts[1]), "{counts:?}");
        let remotes = Remotes::new(targets(&[(0, 1), (5, 0)]));
        remotes.all[0].is_active.store(false, Ordering::Relaxed);
        assert_eq!(picked(&remotes, 3), [0, 3]);
        remotes.all[1].is_active.store(false, Ordering::Relaxed);
        assert!(remotes.pick(&mut Rng::new(1)).is_none());
    }

    #[test]
    fn endpoints_are_read_with_and_without_a_scheme() {
        let address = |text| parse_endpoint(text).map(|target| (target.address(), target.is_secure));
        assert_eq!(address("a:1"), Ok(("a:1".to_string(), false)));
        assert_eq!(address("https://[::1]:2379/"), Ok(("[::1]:2379".to_string(), true)));
        assert_eq!(address("HTTPS://u:p@a:1?b"), Ok(("a:1".to_string(), true)));
        assert_eq!(address("tcp://:1"), Ok(("127.0.0.1:1".to_string(), false)));
        assert_eq!(address("a"), Err("error parsing endpoint \"a\"".to_string()));
    }
}

//! Discovers the initial cluster through DNS or a discovery service. Only a first start uses it.

use std::collections::HashMap;

use cetera_config::{Config, Discovery, RegistryOptions, Url};
use cetera_discovery::srv::{Names, Service, Target};
use cetera_discovery::token::{self, Notice};
use cetera_log as log;
use tokio::runtime::Builder;

use super::found;
use super::urls::{self, Resolve, UrlsMap};

pub(super) fn warn_if_ignored(config: &Config) {
    if let Discovery::Registry(_) = config.discovery {
        log::warning!("discovery token is ignored since cluster already initialized; valid logs are found");
    }
}

/// Returns the members in the SRV records. This member gets its configured name; the others are named by address.
pub(super) fn from_dns(config: &Config, domain: &str, suffix: &str, resolve: Resolve<'_>) -> Result<UrlsMap, String> {
    let found = block_on(async { Names::of_system().find(Service::Members, domain, suffix).await })?;
    let map = name_targets(config, &found, resolve)?;
    log::info!("got bootstrap from DNS for etcd-server", "discovery-srv" = domain, "nodes" = urls::show_map(&map));
    if config.peer_tls.ca.is_empty() && found.iter().any(|target| target.is_secure) {
        // Without a cluster CA, an attacker who forges a DNS response could also present a valid certificate.
        cetera_peer::remote::peer_client()
            .map_err(|error| error.to_string())?
            .expect_server_name(domain.trim_end_matches('.'));
    }
    Ok(map)
}

/// Names each target. If an address has records for both schemes, uses the scheme of this member's own URLs.
fn name_targets(config: &Config, found: &[Target], resolve: Resolve<'_>) -> Result<UrlsMap, String> {
    let mut own = HashMap::new();
    for url in &config.advertise_peer {
        let url = Url::parse(url)?;
        own.insert(resolve(&url.host, url.port)?, url.is_secure());
    }
    let is_secure = own.values().any(|is_secure| *is_secure);
    let mut addresses: Vec<(String, &Target)> = Vec::new();
    for target in found {
        match resolve(&target.host, target.port) {
            Ok(address) => addresses.push((address, target)),
            Err(error) => {
                log::warning!("skipped an SRV target that does not resolve", "node" = target.url(), "error" = error)
            }
        }
    }
    let is_duplicate = |address: &str| addresses.iter().filter(|(other, _)| other == address).count() > 1;
    let mut pairs = Vec::new();
    for (address, target) in &addresses {
        let name = match own.get(address) {
            Some(scheme) if *scheme == target.is_secure => config.name.clone(),
            Some(_) => {
                log::warning!(
                    "skipped an SRV record whose scheme differs from --initial-advertise-peer-urls",
                    "node" = target.url()
                );
                continue;
            }
            None if is_duplicate(address) && target.is_secure != is_secure => continue,
            None => target.address(),
        };
        pairs.push(format!("{name}={}", target.url()));
    }
    let map = urls::read_map(&pairs.join(","))?;
    match map.iter().any(|(name, _)| *name == config.name) {
        true => Ok(map),
        false => Err(format!("cannot find local etcd member {:?} in SRV records", config.name)),
    }
}

/// Registers this member with the discovery service and returns the full member list. Errors match etcd's.
pub(super) fn from_registry(config: &Config, options: &RegistryOptions) -> Result<UrlsMap, String> {
    let own: UrlsMap = vec![(config.name.clone(), config.advertise_peer.clone())];
    let id = found::members(&own, &options.token)?[0].id;
    log::info!("Bootstrapping cluster using v3 discovery.", "discovery-endpoints" = options.endpoints);
    let joined = block_on(token::join(options, id, &urls::show_map(&own), &log_notice));
    let cluster = joined.map_err(|error| format!("failed to join discovery cluster ({error})"))?;
    log::info!("discovery joined cluster successfully", "cluster" = cluster);
    let map = urls::read_map(&cluster).map_err(|_| "discovery: invalid peer URL".to_owned())?;
    match urls::has_duplicates(&map) {
        true => Err(format!("discovery cluster {} has duplicate url", urls::show_map(&map))),
        false => Ok(map),
    }
}

fn log_notice(notice: &Notice<'_>) {
    match notice {
        Notice::Failed { error, pause } => {
            log::warning!("retry connecting to discovery service", "error" = *error, "backoff" = *pause);
        }
        Notice::Odd { key, value } => log::warning!(
            "invalid peer info returned from discovery service",
            "memberKey" = *key,
            "memberInfo" = *value
        ),
        Notice::Waits { size, found } => log::info!(
            "waiting for peers from discovery service",
            "clusterSize" = *size,
            "found-peers" = found.len(),
            "missing-peers" = size - found.len(),
            "members" = *found,
        ),
    }
}

/// Runs `future` on a temporary runtime, abandoning any DNS lookups still in flight afterwards.
fn block_on<T>(future: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let result = runtime.block_on(future);
    runtime.shutdown_background();
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::tests::config;

    fn target(url: &str) -> Target {
        let url = Url::parse(url).expect("valid");
        Target { is_secure: url.is_secure(), host: url.host, port: url.port, priority: 0, weight: 0 }
    }

    fn discover(own: &str, records: &[&str]) -> Result<String, String> {
        let config = config(&["--name=m", "--discovery-srv=x", &format!("--initial-advertise-peer-urls={own}")]);
        let found: Vec<Target> = records.iter().map(|url| target(url)).collect();
        let mut resolve = |host: &str, port: u16| match host {
            "gone" => Err("no such host".to_owned()),
            host => Ok(format!("{}:{port}", host.replace("alias", "a"))),
        };
        name_targets(&config, &found, &mut resolve).map(|map| urls::show_map(&map))
    }

    #[test]
    fn a_member_finds_itself_by_its_address() {
        let three = ["http://a:1", "http://b:1", "http://c:1"];
        assert_eq!(discover("http://alias:1", &three).as_deref(), Ok("b:1=http://b:1,c:1=http://c:1,m=http://a:1"));
        assert_eq!(discover("http://b:1", &["http://gone:1", "http://b:1"]).as_deref(), Ok("m=http://b:1"));
        let missing = Err("cannot find local etcd member \"m\" in SRV records".to_owned());
        assert_eq!(discover("http://d:1", &three), missing);
        assert_eq!(discover("https://a:1", &three), missing);
    }

    /// The domain has SRV records for both schemes.
    #[test]
    fn each_address_gets_only_one_scheme() {
        let both = ["https://a:1", "https://b:1", "http://a:1", "http://b:1"];
        assert_eq!(discover("https://a:1", &both).as_deref(), Ok("b:1=https://b:1,m=https://a:1"));
        assert_eq!(discover("http://a:1", &both).as_deref(), Ok("b:1=http://b:1,m=http://a:1"));
    }
}

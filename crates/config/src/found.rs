//! Computes the initial members and IDs of a new cluster from `--initial-cluster` (B-1).
//!
//! Every member derives the same result from the same flags. The local member must be listed under the peer URLs that
//! it advertises. Errors use etcd's text.

use std::net::SocketAddr;

use cetera_log as log;
use cetera_state::id;
use cetera_state::member::Member;

use super::urls::{self, Resolve, UrlsMap};
use crate::{Config, Discovery, Url};

/// The membership of a new cluster.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Founding {
    pub members: Vec<Member>,
    pub member_id: u64,
    pub cluster_id: u64,
}

impl Founding {
    /// Computes the membership from `--name`, `--initial-cluster`, `--initial-cluster-token` and
    /// `--initial-advertise-peer-urls`.
    pub fn read(name: &str, initial_cluster: &str, token: &str, advertise: &[String]) -> Result<Founding, String> {
        let advertise: Result<Vec<String>, String> =
            advertise.iter().map(|url| Ok(Url::parse(url.trim())?.to_string())).collect();
        compute(name, token, &advertise?, &urls::read_map(initial_cluster)?, &mut urls::resolver())
    }
}

/// Validates `map` against the local member's configuration and computes the membership.
pub fn founding(config: &Config, map: &UrlsMap, resolve: Resolve<'_>) -> Result<Founding, String> {
    compute(&config.name, &config.initial_cluster_token, &config.advertise_peer, map, resolve)
}

/// Checks the flags of a first start, as far as that is possible without DNS or another member.
pub fn check_offline(config: &Config) -> Result<(), String> {
    let map = match config.discovery {
        // The list's own error would quote the value in `--name --discovery-password=VALUE`.
        Discovery::Flag if config.name.contains('=') => Err("--name must not contain `=`".to_owned()),
        Discovery::Flag => urls::read_map(&config.initial_cluster),
        Discovery::Registry(_) if config.join_existing => {
            Err("discovery URL should not be set when joining existing initial cluster".to_owned())
        }
        _ => return Ok(()),
    };
    let map = map.map_err(|error| format!("error setting up initial cluster: {error}"))?;
    let mut needs_dns = false;
    let mut resolve = |host: &str, port: u16| {
        let address = host.parse().ok().map(|ip| SocketAddr::new(ip, port).to_string());
        needs_dns |= address.is_none();
        address.ok_or_else(String::new)
    };
    match founding(config, &map, &mut resolve) {
        Err(error) if !needs_dns && !config.join_existing => Err(error),
        _ => own_urls(&config.name, &map).and_then(|_| no_duplicates(&map)),
    }
}

fn compute(
    name: &str,
    token: &str,
    advertise: &[String],
    map: &UrlsMap,
    resolve: Resolve<'_>,
) -> Result<Founding, String> {
    let own = own_urls(name, map)?;
    check_advertised(name, own, advertise, resolve)?;
    no_duplicates(map)?;
    let members = members(map, token)?;
    let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
    let member_id = id::member_id(own, token, None);
    Ok(Founding { member_id, cluster_id: id::cluster_id(&ids), members })
}

/// Returns the peer URLs that the initial cluster lists for `name`.
pub fn own_urls<'a>(name: &str, map: &'a UrlsMap) -> Result<&'a [String], String> {
    let own = map.iter().find(|(member, _)| member == name);
    own.map(|(_, urls)| urls.as_slice())
        .ok_or_else(|| format!("couldn't find local name {name:?} in the initial cluster configuration"))
}

pub fn no_duplicates(map: &UrlsMap) -> Result<(), String> {
    match urls::has_duplicates(map) {
        true => Err(format!("initial cluster {} has duplicate url", urls::show_map(map))),
        false => Ok(()),
    }
}

/// Returns the members, sorted by their computed IDs (ID-1).
pub fn members(map: &UrlsMap, token: &str) -> Result<Vec<Member>, String> {
    let mut members: Vec<Member> = map
        .iter()
        .map(|(name, urls)| Member {
            id: id::member_id(urls, token, None),
            peer_urls: urls.clone(),
            name: name.clone(),
            ..Default::default()
        })
        .collect();
    members.sort_by_key(|member| member.id);
    if let Some(pair) = members.windows(2).find(|pair| pair[0].id == pair[1].id) {
        return Err(format!("member exists with identical ID {:x}", pair[0].id));
    }
    if members.first().is_some_and(|member| member.id == 0) {
        return Err("cannot use 0 as member id".to_owned());
    }
    Ok(members)
}

/// Logs a warning if the flags describe a cluster other than `stored_id`, for which the data directory was initialized.
/// The other members cannot bootstrap the described cluster with this one.
pub fn compare(config: &Config, stored_id: u64) {
    if !config.flags.is_set("initial-cluster") {
        return;
    }
    // Only the first start requires these flags to be valid.
    let map = urls::read_map(&config.initial_cluster);
    let Ok(members) = map.and_then(|map| members(&map, &config.initial_cluster_token)) else { return };
    let described = id::cluster_id(&members.iter().map(|member| member.id).collect::<Vec<_>>());
    if described != stored_id {
        log::warning!(
            "this data directory was initialized for a different cluster than --initial-cluster and \
             --initial-cluster-token describe, and its member never took part in that cluster; if that cluster has no \
             other members, empty the directory and restart",
            "cluster-id" = log::Hex(stored_id),
            "described-cluster-id" = log::Hex(described)
        );
    }
}

/// Checks that the advertised peer URLs match the member's entry in the initial cluster.
fn check_advertised(name: &str, own: &[String], advertise: &[String], resolve: Resolve<'_>) -> Result<(), String> {
    let Err(reason) = urls::same(advertise, own, resolve) else { return Ok(()) };
    let advertised = advertise.join(",");
    let named = |urls: &[&String]| {
        let pairs: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
        pairs.join(",")
    };
    let missing: Vec<&String> = own.iter().filter(|url| !advertise.contains(url)).collect();
    if !missing.is_empty() {
        let missing = named(&missing);
        return Err(format!(
            "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={advertised} ({reason})"
        ));
    }
    let all = named(&advertise.iter().collect::<Vec<_>>());
    let missing: Vec<&str> = advertise.iter().filter(|url| !own.contains(url)).map(String::as_str).collect();
    if !missing.is_empty() {
        let missing = missing.join(",");
        return Err(format!("--initial-advertise-peer-urls has {missing} but missing from --initial-cluster={all}"));
    }
    Err(format!("failed to resolve {advertised} to match --initial-cluster={all} ({reason})"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::read;

    fn found(flags: &[&str]) -> Result<Founding, String> {
        let config = read(flags).expect("valid flags");
        let map = urls::read_map(&config.initial_cluster)?;
        let mut resolve = |host: &str, port: u16| match host {
            "here" => Ok(format!("127.0.0.1:{port}")),
            "127.0.0.1" => Ok(format!("127.0.0.1:{port}")),
            _ => Err("no such host".to_owned()),
        };
        founding(&config, &map, &mut resolve)
    }

    const THREE: &str = "--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3";

    /// Every member computes the same members in the same order.
    #[test]
    fn initial_members_derive_the_same_ids() {
        let of = |name: &str, url: &str| {
            found(&[THREE, &format!("--name={name}"), &format!("--initial-advertise-peer-urls={url}")]).expect(name)
        };
        let a = of("a", "http://127.0.0.1:1");
        // A host name matches the address that it resolves to.
        let b = of("b", "http://here:2");
        assert_eq!((&a.members, a.cluster_id), (&b.members, b.cluster_id));
        assert!(a.members.is_sorted_by_key(|member| member.id));
        let by_id = |founding: &Founding| {
            founding.members.iter().find(|member| member.id == founding.member_id).expect("itself").name.clone()
        };
        assert_eq!((by_id(&a), by_id(&b)), ("a".to_owned(), "b".to_owned()));
        let other = found(&[
            THREE,
            "--name=a",
            "--initial-advertise-peer-urls=http://127.0.0.1:1",
            "--initial-cluster-token=x",
        ]);
        assert_ne!(other.expect("valid").cluster_id, a.cluster_id);
    }

    #[test]
    fn mismatched_bootstrap_flags_fail_with_etcds_messages() {
        for (flags, text) in [
            (&["--name=d", THREE][..], "couldn't find local name \"d\" in the initial cluster configuration"),
            (
                &["--name=a", THREE, "--initial-advertise-peer-urls=http://127.0.0.1:9"],
                "--initial-cluster has a=http://127.0.0.1:1 but missing from \
                 --initial-advertise-peer-urls=http://127.0.0.1:9 \
                 (resolved urls: \"http://127.0.0.1:9\" != \"http://127.0.0.1:1\")",
            ),
            (
                &["--name=a", THREE, "--initial-advertise-peer-urls=http://127.0.0.1:1,http://127.0.0.1:9"],
                "--initial-advertise-peer-urls has http://127.0.0.1:9 but missing from \
                 --initial-cluster=a=http://127.0.0.1:1,a=http://127.0.0.1:9",
            ),
            (
                &[
                    "--name=a",
                    "--initial-cluster=a=http://h:1,b=http://h:1",
                    "--initial-advertise-peer-urls=http://h:1",
                ],
                "initial cluster a=http://h:1,b=http://h:1 has duplicate url",
            ),
            (
                &["--name=a", "--initial-cluster=a=h:1", "--initial-advertise-peer-urls=http://h:1"],
                "URL scheme must be http, https, unix, or unixs: h:1",
            ),
        ] {
            assert_eq!(found(flags).expect_err("must be refused"), text, "{flags:?}");
        }
    }
}

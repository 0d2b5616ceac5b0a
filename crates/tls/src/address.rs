//! Checks that a peer's certificate covers the address that it connects from, as etcd does.

use std::net::IpAddr;
use std::time::Duration;

use tokio::net::lookup_host;

use crate::Identity;

const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Accepts a certificate that covers `address` directly or through DNS, or that has no DNS or IP names.
pub(crate) async fn check(identity: &Identity, address: IpAddr) -> Result<(), String> {
    let address = address.to_canonical();
    let Identity { dns_names, ip_addresses, .. } = identity;
    if (dns_names.is_empty() && ip_addresses.is_empty()) || identity.is_for_host(&address.to_string()) {
        return Ok(());
    }
    if tokio::time::timeout(LOOK_UP_TIMEOUT, is_named(address, dns_names)).await == Ok(true) {
        return Ok(());
    }
    Err(format!(
        "tls: the peer's certificate is valid for {}, not {address}; add this address to its subjectAltName, fix DNS, \
         or set --peer-skip-client-san-verification",
        identity.shown()
    ))
}

/// Returns whether a name resolves to `address`, or a reverse lookup of `address` matches a wildcard name.
async fn is_named(address: IpAddr, names: &[String]) -> bool {
    let (stars, plain): (Vec<&str>, Vec<&str>) =
        names.iter().map(String::as_str).partition(|name| name.starts_with("*."));
    for name in plain {
        if lookup_host((name, 0)).await.is_ok_and(|mut found| found.any(|found| found.ip().to_canonical() == address)) {
            return true;
        }
    }
    if stars.is_empty() {
        return false;
    }
    let name = tokio::task::spawn_blocking(move || dns_lookup::lookup_addr(&address)).await;
    let Ok(Ok(name)) = name else { return false };
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    stars.iter().any(|star| name.ends_with(&star[1..].to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn addresses_and_names() {
        let identity = |hosts: &[&str], addresses: &[&str]| Identity {
            dns_names: hosts.iter().map(|host| (*host).to_owned()).collect(),
            ip_addresses: addresses.iter().map(|address| address.parse().expect("an address")).collect(),
            ..Identity::default()
        };
        let home = "127.0.0.1".parse().expect("an address");
        for (identity, fits) in [
            (identity(&[], &[]), true),
            (identity(&[], &["127.0.0.1"]), true),
            (identity(&[], &["10.0.0.1"]), false),
            (identity(&["localhost"], &["10.0.0.1"]), true),
            (identity(&["localhost"], &[]), true),
        ] {
            assert_eq!(check(&identity, home).await.is_ok(), fits, "{identity:?}");
        }
    }
}

//! Enforces X.509 name constraints, following Go's `x509` package.

use std::net::IpAddr;

use crate::der::{Reader, tag};
use crate::names::{ADDRESS, EMAIL, HOST, Identity, URI};

/// The names that a CA and its subordinates may and may not certify.
#[derive(Debug, Default)]
pub(crate) struct Constraints {
    permitted: Names,
    excluded: Names,
}

#[derive(Debug, Default)]
struct Names {
    hosts: Vec<String>,
    emails: Vec<String>,
    uris: Vec<String>,
    /// Address and mask.
    networks: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Constraints {
    /// Returns the constraints and whether all their types are supported, or `None` if they are malformed.
    pub(crate) fn read(mut from: Reader<'_>) -> Option<(Constraints, bool)> {
        let mut constraints = Constraints::default();
        let mut all = true;
        for (number, names) in [(0, &mut constraints.permitted), (1, &mut constraints.excluded)] {
            if let Some(trees) = from.element(tag::explicit(number)) {
                all &= names.fill(Reader(trees.content))?;
            }
        }
        from.is_empty().then_some((constraints, all))
    }

    /// Checks that the constraints allow every name in `identity`.
    pub(crate) fn check(&self, identity: &Identity) -> Result<(), String> {
        let forbidden = |name: &dyn std::fmt::Display| Err(format!("the CA's name constraints do not allow {name}"));
        for host in &identity.dns_names {
            if !self.allow(|names| &names.hosts, |rule, excludes| covers(rule, host, excludes)) {
                return forbidden(host);
            }
        }
        for email in &identity.emails {
            let covers_mailbox = |rule: &String, excludes| match (rule.split_once('@'), email.rsplit_once('@')) {
                (Some((user, domain)), Some((of, at))) => user == of && domain.eq_ignore_ascii_case(at),
                (None, Some((_, at))) => covers(rule, at, excludes),
                // A malformed email address.
                (_, None) => excludes,
            };
            if !self.allow(|names| &names.emails, covers_mailbox) {
                return forbidden(email);
            }
        }
        for uri in &identity.uris {
            // A URI with no host, or with an IP address, never satisfies constraints.
            let host = host_of(uri).filter(|host| host.parse::<IpAddr>().is_err() && !host.starts_with('['));
            let covers_uri = |rule: &String, excludes| host.map_or(excludes, |host| covers(rule, host, excludes));
            if host.is_none() || !self.allow(|names| &names.uris, covers_uri) {
                return forbidden(uri);
            }
        }
        for ip in &identity.ip_addresses {
            let bytes = match ip {
                IpAddr::V4(ip) => ip.octets().to_vec(),
                IpAddr::V6(ip) => ip.octets().to_vec(),
            };
            let contains = |(network, mask): &(Vec<u8>, Vec<u8>), _| {
                let masked = |address: &[u8]| -> Vec<u8> { address.iter().zip(mask).map(|(a, b)| a & b).collect() };
                network.len() == bytes.len() && masked(network) == masked(&bytes)
            };
            if !self.allow(|names| &names.networks, contains) {
                return forbidden(ip);
            }
        }
        Ok(())
    }

    /// An empty permitted list allows every name that is not excluded.
    fn allow<R>(&self, of: impl Fn(&Names) -> &Vec<R>, covers: impl Fn(&R, bool) -> bool) -> bool {
        let permitted = of(&self.permitted);
        (permitted.is_empty() || permitted.iter().any(|rule| covers(rule, false)))
            && !of(&self.excluded).iter().any(|rule| covers(rule, true))
    }
}

impl Names {
    /// Returns whether all name types were supported.
    fn fill(&mut self, mut trees: Reader<'_>) -> Option<bool> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok().filter(|text| text.is_ascii());
        let mut all = true;
        while !trees.is_empty() {
            let base = trees.sequence()?.any()?;
            match base.tag {
                HOST => self.hosts.push(text(base.content)?),
                EMAIL => self.emails.push(text(base.content)?),
                URI => self.uris.push(text(base.content)?),
                ADDRESS if matches!(base.content.len(), 8 | 32) => {
                    let (network, mask) = base.content.split_at(base.content.len() / 2);
                    self.networks.push((network.to_vec(), mask.to_vec()));
                }
                ADDRESS => return None,
                _ => all = false,
            }
        }
        Some(all)
    }
}

/// Returns whether `name` is `domain` or a subdomain; a leading dot matches only subdomains. A wildcard is excluded if
/// any name that it matches is excluded.
fn covers(domain: &str, name: &str, excludes: bool) -> bool {
    let (domain, name) = (domain.to_ascii_lowercase(), name.to_ascii_lowercase());
    let is_below = |name: &str, domain: &str| match domain.starts_with('.') {
        true => name.ends_with(domain),
        false => name.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.')),
    };
    if domain.is_empty() || is_below(&name, &domain) {
        return true;
    }
    let behind_first = |name: &str| name.split_once('.').map(|(_, rest)| rest.to_owned());
    excludes && name.starts_with("*.") && behind_first(&name) == behind_first(&domain)
}

fn host_of(uri: &str) -> Option<&str> {
    let (_, rest) = uri.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    let host = match host.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => host,
    };
    Some(host).filter(|host| !host.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(hosts: &[&str]) -> Names {
        Names { hosts: hosts.iter().map(|host| (*host).to_owned()).collect(), ..Names::default() }
    }

    #[test]
    fn hosts() {
        let constraints = Constraints { permitted: names(&["a.com", ".b.com"]), excluded: names(&["bad.a.com"]) };
        for (host, allowed) in [
            ("a.com", true),
            ("x.A.com", true),
            ("ba.com", false),
            ("b.com", false),
            ("x.b.com", true),
            ("c.com", false),
            ("bad.a.com", false),
            ("x.bad.a.com", false),
            ("*.a.com", false),
            ("*.x.a.com", true),
        ] {
            let identity = Identity { dns_names: vec![host.to_owned()], ..Identity::default() };
            assert_eq!(constraints.check(&identity).is_ok(), allowed, "{host}");
        }
    }

    #[test]
    fn mailboxes_uris_and_networks() {
        let one = |text: &str| vec![text.to_owned()];
        let permitted = Names {
            emails: vec!["me@a.com".to_owned(), "b.com".to_owned()],
            uris: one("a.com"),
            networks: vec![(vec![10, 0, 0, 0], vec![255, 0, 0, 0])],
            ..Names::default()
        };
        let constraints = Constraints { permitted, excluded: Names::default() };
        let check = |change: &dyn Fn(&mut Identity)| {
            let mut identity = Identity::default();
            change(&mut identity);
            constraints.check(&identity).is_ok()
        };
        for (email, allowed) in [("me@A.com", true), ("you@a.com", false), ("you@b.com", true), ("none", false)] {
            assert_eq!(check(&|identity| identity.emails = one(email)), allowed, "{email}");
        }
        for (uri, allowed) in [
            ("spiffe://a.com/ns/x", true),
            ("https://u@x.a.com:80?y", true),
            ("https://b.com", false),
            ("https://10.0.0.1", false),
            ("urn:x", false),
        ] {
            assert_eq!(check(&|identity| identity.uris = one(uri)), allowed, "{uri}");
        }
        for (ip, allowed) in [("10.1.2.3", true), ("11.1.2.3", false), ("::1", false)] {
            assert_eq!(
                check(&|identity| identity.ip_addresses = vec![ip.parse().expect("an address")]),
                allowed,
                "{ip}"
            );
        }
    }
}

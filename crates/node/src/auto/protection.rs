//! Compares how well members protect the data, so that no automatic step admits one that is weaker than the others.

use super::report::{Exposure, Report};

/// The protection that an empty process must match.
pub(super) struct Baseline {
    pub(super) peers: Port,
    pub(super) clients: Port,
}

/// The other fields apply only if the port `has_tls`.
pub(super) struct Port {
    pub(super) has_tls: bool,
    pub(super) needs_certificate: bool,
    pub(super) exposure: Exposure,
}

impl Baseline {
    /// Returns `None` if the process does not report its protection.
    pub(super) fn of(report: &Report) -> Option<Baseline> {
        let port = |has_tls, needs_certificate, exposure| Port { has_tls, needs_certificate, exposure };
        Some(Baseline {
            peers: port(are_secure(&report.peer_urls), report.verifies_peers?, report.peer_exposure()),
            clients: port(report.encrypts_clients?, report.verifies_clients?, report.client_exposure()),
        })
    }

    /// Returns a sentence about the first weakness of `applicant`, and the flags to correct.
    pub(super) fn weakness(&self, applicant: &Report) -> Option<(&'static str, &'static str)> {
        let (Baseline { peers, clients }, lacks) = (self, |protection: Option<bool>| protection == Some(false));
        Some(if peers.has_tls && !are_secure(&applicant.peer_urls) {
            ("Its peer URL does not use TLS", "--initial-advertise-peer-urls")
        } else if peers.has_tls && peers.needs_certificate && lacks(applicant.verifies_peers) {
            ("It does not require peer certificates", "--peer-trusted-ca-file and --listen-peer-urls")
        } else if clients.has_tls && lacks(applicant.encrypts_clients) {
            ("Its client URL does not use TLS", "--advertise-client-urls")
        } else if clients.has_tls && clients.needs_certificate && lacks(applicant.verifies_clients) {
            ("It does not require client certificates", "--trusted-ca-file")
        } else if peers.has_tls && applicant.peer_exposure() > peers.exposure {
            ("It also listens for peers without TLS", "--listen-peer-urls")
        } else if clients.has_tls && applicant.client_exposure() > clients.exposure {
            ("It also listens for clients without TLS", "--listen-client-urls and --listen-client-http-urls")
        } else {
            return None;
        })
    }
}

/// Checks that the initial members of an empty cluster protect the data equally well.
pub(super) fn check_founders(reports: &[&Report]) -> Result<(), String> {
    let mut pairs = reports.iter().flat_map(|strong| reports.iter().map(move |weak| (strong, weak)));
    let found = pairs.find_map(|(strong, weak)| Some((strong, weak, Baseline::of(strong)?.weakness(weak)?)));
    let Some((strong, weak, (weakness, flags))) = found else { return Ok(()) };
    Err(format!(
        "The cluster will not start, because {} would protect the data less than {}. {weakness}. Correct {flags} \
         there. To start anyway, run all members once with --initial-cluster-state=new.",
        weak.label(),
        strong.label()
    ))
}

/// Returns whether there are URLs, and all of them use TLS.
pub fn are_secure(urls: &[String]) -> bool {
    !urls.is_empty() && urls.iter().all(|url| url.starts_with("https://") || url.starts_with("unixs://"))
}

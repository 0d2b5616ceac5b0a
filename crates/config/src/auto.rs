//! Checks the flags that relate to `--initial-cluster-state=auto`.

use crate::{Config, Discovery, Url};

impl Config {
    /// Returns whether `--initial-cluster-state` is `auto`.
    pub fn is_auto(&self) -> bool {
        self.flags.text("initial-cluster-state") == "auto"
    }

    /// Returns whether every peer connection needs a certificate from `--peer-trusted-ca-file`.
    pub fn verifies_peers(&self) -> bool {
        !self.peer_tls.ca.is_empty() && !self.peer_tls.cert.is_empty() && self.listen_peer.iter().all(Url::is_secure)
    }

    /// Returns whether clients that use TLS need a certificate.
    pub fn verifies_clients(&self) -> bool {
        self.client_tls.client_cert_auth || !self.client_tls.ca.is_empty()
    }
}

pub(crate) fn check(config: &Config) -> Result<(), String> {
    let (restores, bootstraps) =
        (config.flags.bool("backup-auto-restore"), config.flags.bool("initial-cluster-bootstrap"));
    // A member with `existing` never bootstraps, so the flags can stay during a manual join.
    let is_new = !config.is_auto() && !config.join_existing;
    let errors = [
        (restores && config.backup.is_none(), "--backup-auto-restore requires --backup-url"),
        (restores && is_new, "--backup-auto-restore requires --initial-cluster-state=auto"),
        (!bootstraps && is_new, "--initial-cluster-bootstrap=false requires --initial-cluster-state=auto"),
        (
            config.is_auto() && !matches!(config.discovery, Discovery::Flag),
            "--initial-cluster-state=auto cannot be used with discovery; list the members in --initial-cluster",
        ),
        // Without it, a member that waits alone raises its term, and the others could not tell that it never had data.
        (config.is_auto() && !config.pre_vote, "--initial-cluster-state=auto requires --pre-vote"),
    ];
    errors.into_iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, error)| Err(error.to_owned()))
}

#[cfg(test)]
mod tests {
    use crate::flags::Stop;
    use crate::tests::read;

    #[test]
    fn flags_that_would_be_ignored_are_rejected() {
        const AUTO: &str = "--initial-cluster-state=auto";
        for (flags, expected) in [
            (&[AUTO, "--backup-auto-restore"][..], "requires --backup-url"),
            (&["--backup-url=file:///b", "--backup-auto-restore"], "requires --initial-cluster-state=auto"),
            (&["--initial-cluster-bootstrap=false"], "requires --initial-cluster-state=auto"),
            (&[AUTO, "--discovery-srv=example.test"], "with discovery"),
            (&[AUTO, "--pre-vote=false"], "requires --pre-vote"),
        ] {
            assert!(matches!(read(flags), Err(Stop::Failure(error)) if error.contains(expected)), "{flags:?}");
        }
    }
}

//! Installs a member's peer TLS settings for the requests that do not use its peer transport.
//!
//! All members in a process share one configuration for those requests. A member without peer TLS never replaces it,
//! and members with peer TLS can run together only if they accept the same certificates.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use cetera_tls::{Settings, Tls};

/// Keeps other members from replacing the installed settings until it is dropped.
pub(super) type Claim = Arc<()>;

static INSTALLED: Mutex<Option<(Settings, Weak<()>)>> = Mutex::new(None);

pub(super) fn install(tls: Tls, settings: &Settings) -> Result<(Tls, Option<Claim>), String> {
    let is_plain = settings.is_empty() && settings.ca.is_empty();
    let mut installed = INSTALLED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((other, claim)) = &*installed {
        match claim.upgrade() {
            _ if is_plain => return Ok((tls, None)),
            Some(claim) if trust(other) == trust(settings) => return Ok((tls, Some(claim))),
            Some(_) => {
                return Err("another member in this process accepts different peer certificates; give both the same \
                            --peer-trusted-ca-file, --peer-cert-allowed-cn and --peer-cert-allowed-hostname"
                    .to_owned());
            }
            None => {}
        }
    }
    // A member that restarts has the same settings, and each installed copy stays in memory.
    if installed.as_ref().is_none_or(|(other, _)| format!("{other:?}") != format!("{settings:?}")) {
        cetera_peer::remote::set_peer_client(&tls);
    }
    let claim = (!is_plain).then(Claim::default);
    *installed = Some((settings.clone(), claim.as_ref().map_or_else(Weak::new, Arc::downgrade)));
    Ok((tls, claim))
}

fn trust(settings: &Settings) -> (&str, &[String], &[String]) {
    (&settings.ca, &settings.allowed_common_names, &settings.allowed_hostnames)
}

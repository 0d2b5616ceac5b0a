//! Builds the TLS settings from the flags.

use cetera_args::Values;
use cetera_args::exit::Exit;
use cetera_etcd::Tls;

/// Reads the global TLS flags. With `--insecure-discovery=false`, DNS is not trusted, so server certificates must be
/// valid for the discovery domain.
pub(super) fn from_flags(flags: &Values) -> Result<Option<Tls>, Exit> {
    for name in ["cert", "key", "cacert"] {
        if flags.changed(name) && flags.text(name).is_empty() {
            return Err(Exit::bad_args(format!("empty string is passed to --{name} option")));
        }
    }
    let [cert, key, cacert] = ["cert", "key", "cacert"].map(|name| flags.text(name));
    let tls = tls(cert, key, cacert, flags.bool("insecure-transport"), flags.bool("insecure-skip-tls-verify"))?;
    Ok(match flags.text("discovery-srv") {
        domain if !domain.is_empty() && !flags.bool("insecure-discovery") => {
            Some(tls.unwrap_or_default().server_name(domain.trim_end_matches('.')))
        }
        _ => tls,
    })
}

/// Returns the TLS settings, or `None` if endpoints without a scheme use plaintext. `https` endpoints always use TLS
/// and `http` endpoints never do.
pub(crate) fn tls(
    cert: &str,
    key: &str,
    cacert: &str,
    insecure_transport: bool,
    skip_verify: bool,
) -> Result<Option<Tls>, Exit> {
    if cert.is_empty() != key.is_empty() {
        let text = format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]");
        return Err(Exit::bad_args(text));
    }
    if cert.is_empty() && cacert.is_empty() && insecure_transport && !skip_verify {
        return Ok(None);
    }
    let mut tls = Tls::new();
    if !cert.is_empty() {
        tls = tls.identity_files(cert, key);
    }
    if !cacert.is_empty() {
        tls = tls.ca_file(cacert);
    }
    if skip_verify {
        tls = tls.danger_accept_any_certificate();
    }
    Ok(Some(tls))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_tls_flag_enables_tls() {
        let enabled =
            |cert, key, cacert, insecure, skip| tls(cert, key, cacert, insecure, skip).map(|tls| tls.is_some());
        assert_eq!(enabled("", "", "", true, false), Ok(false));
        assert_eq!(enabled("", "", "", false, false), Ok(true));
        assert_eq!(enabled("", "", "", true, true), Ok(true));
        assert_eq!(enabled("", "", "ca", true, false), Ok(true));
        assert_eq!(enabled("c", "k", "", true, false), Ok(true));
        let text = "KeyFile and CertFile must both be present[key: , cert: c]";
        assert_eq!(enabled("c", "", "ca", true, false), Err(Exit::bad_args(text)));
    }
}

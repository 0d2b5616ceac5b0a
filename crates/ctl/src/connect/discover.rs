//! Discovers endpoints through DNS SRV records.

use cetera_args::Values;
use cetera_args::exit::Exit;
use cetera_discovery::srv::{Names, Service};

/// Returns the endpoints of `--discovery-srv`, without plaintext ones if `--insecure-discovery=false`. If the result is
/// empty, the caller uses `--endpoints`.
pub(super) async fn endpoints(flags: &Values) -> Result<Vec<String>, Exit> {
    let domain = flags.text("discovery-srv");
    if domain.is_empty() {
        return Ok(Vec::new());
    }
    let names = Names::of_system();
    let found = names.find(Service::Clients, domain, flags.text("discovery-srv-name")).await.map_err(Exit::error)?;
    let (accepted, insecure): (Vec<_>, Vec<_>) =
        found.iter().partition(|target| target.is_secure || flags.bool("insecure-discovery"));
    for target in insecure {
        eprintln!("ignoring discovered insecure endpoint {:?}", target.url());
    }
    Ok(accepted.into_iter().map(|target| target.url()).collect())
}

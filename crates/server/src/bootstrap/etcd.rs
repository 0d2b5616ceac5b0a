//! Converts etcd's data directory before the first start on it, unless an incompatible etcd member is still running.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cetera_interop::directory::{self, Summary};
use cetera_interop::support::check_peer;
use cetera_node::recovery::Start;
use cetera_state::member::Member;
use cetera_state::version::Version;
use cetera_storage::vfs::Vfs;

use super::{join, urls, wal_dir};
use crate::config::Config;
use crate::remote;

/// How long the other members have to report their versions. A member that is converting accepts connections but does
/// not respond, so a cluster that restarts all at once waits this long.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// Converts the data directory `dir` if it is etcd's.
pub(super) fn convert(config: &Config, vfs: &Arc<dyn Vfs>, dir: &Path, start: &Start) -> Result<(), String> {
    directory::convert(vfs, dir, config.wal_dir.as_deref(), start, |summary| {
        wal_dir::check_location(dir, config.wal_dir.as_deref().unwrap_or(&summary.wal_dir))?;
        // This flag removes all other members.
        if config.force_new_cluster { Ok(()) } else { check_peers(peer_urls(config, summary)) }
    })
}

fn peer_urls(config: &Config, summary: &Summary) -> Vec<String> {
    match urls::read_map(&config.initial_cluster) {
        // A joiner that has received nothing knows its cluster only from the flags.
        Ok(map) if summary.last_index == 0 => join::peer_urls(&map, &config.name),
        _ => summary.peer_urls.clone(),
    }
}

/// Fails if an etcd member that must not share a cluster with Cetera responds at one of `urls`.
fn check_peers(urls: Vec<String>) -> Result<(), String> {
    let (sender, responses) = mpsc::channel();
    for url in urls {
        let sender = sender.clone();
        let ask = move || {
            let member = Member { peer_urls: vec![url.clone()], ..Member::default() };
            let _ = sender.send((url, remote::version_of(&member, VERSION_TIMEOUT)));
        };
        // The thread is detached, because a DNS lookup can hang.
        std::thread::Builder::new().name("version".into()).spawn(ask).map_err(|error| error.to_string())?;
    }
    drop(sender);
    let deadline = Instant::now() + VERSION_TIMEOUT;
    while let Ok((url, versions)) = responses.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
        let of_etcd = versions.filter(|versions| versions.feature_level.is_none());
        if let Some(Err(problem)) = of_etcd.and_then(|versions| Version::parse(&versions.server)).map(check_peer) {
            return Err(format!("the member at {url} is still running, and {problem}. {}", problem.remedy()));
        }
    }
    Ok(())
}

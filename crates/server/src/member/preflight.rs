//! Validates a member's settings and the files that they name, without writing anything or using the network.
//!
//! Startup and `cetera config show` both call [`Prepared::load`]. A new check belongs there, or in `Config::read`.

use std::path::Path;

use cetera_config::{Config, found, wal_dir};
use cetera_net::tls;
use cetera_storage::datadir;
use cetera_storage::vfs::RealVfs;
use cetera_tls::Tls;

use super::parts;
use crate::backup::{Seed, Target};
use crate::bootstrap::RootPassword;
use crate::conditions::{check_outputs, has_client_tls};
use crate::token_keys;

/// The validated inputs of a member. Each file is read once, because it may be a pipe.
pub(super) struct Prepared {
    pub(super) target: Option<Target>,
    pub(super) seed: Option<Seed>,
    pub(super) root_password: Option<RootPassword>,
    pub(super) client_tls: Option<Tls>,
    pub(super) peer_tls: Tls,
}

impl Prepared {
    pub(super) fn load(config: &Config) -> Result<Prepared, String> {
        parts::check_client_urls(config)?;
        if let Some(dir) = &config.wal_dir {
            let absolute = |path: &Path| std::path::absolute(path).map_err(|error| error.to_string());
            wal_dir::check_location(&absolute(&config.data_dir)?, &absolute(dir)?)?;
        }
        Ok(Prepared {
            target: Target::open(config)?,
            seed: Seed::read(config)?,
            root_password: RootPassword::read(config)?,
            client_tls: has_client_tls(config).then(|| tls::load(config.client_tls.clone())).transpose()?,
            peer_tls: tls::load(config.peer_tls.clone())?,
        })
    }
}

/// Runs the checks of a start, and predicts the failures of the steps that create a file or a socket.
///
/// A pod of the Helm chart completes its members and peer certificates from the API server, so `is_pod` skips those.
pub(crate) fn dry_run(mut config: Config, is_pod: bool) -> Result<(), String> {
    if is_pod {
        config.peer_tls = cetera_tls::Settings::default();
    }
    Prepared::load(&config)?;
    // `bootstrap` runs these two, because programs also call it directly.
    token_keys::tokens(&config.tokens)?;
    if !is_pod && datadir::find_data(&RealVfs, &config.data_dir).is_ok_and(|found| found.is_none()) {
        found::check_offline(&config)?;
    }
    parts::check_distinct(&config)?;
    for (flag, dir) in [("--data-dir", Some(&config.data_dir)), ("--wal-dir", config.wal_dir.as_ref())] {
        if let Some(file) = dir.and_then(|dir| dir.ancestors().find(|path| path.is_file())) {
            return Err(format!("{flag}: {} is not a directory", file.display()));
        }
    }
    check_outputs(&config)
}

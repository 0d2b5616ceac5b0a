//! Lists the files that a restart needs, each with the loader that startup uses for it.
//!
//! The files for discovery and `--restore-*` are absent, because only a first start reads them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use cetera_config::flags::Stop;
use cetera_config::{Config, Url};
use cetera_state::auth::token_options::TokenOptions;
use cetera_tls::Settings;
use cetera_tls::pki::{Authorities, KeyPair, LoadError, Revoked, Source};
use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;

use crate::bootstrap::RootPassword;
use crate::token_keys::{self, TokenKeys};

/// A flag and the path that it names.
pub(super) type Named = (String, PathBuf);

/// Files that are loaded together.
pub(super) struct Input<'a> {
    pub(super) files: Vec<Named>,
    pub(super) load: Box<dyn Fn() -> Result<(), String> + 'a>,
}

impl<'a> Input<'a> {
    fn new<T>(files: impl IntoIterator<Item = Named>, load: impl Fn() -> Result<T, String> + 'a) -> Input<'a> {
        Input { files: files.into_iter().collect(), load: Box::new(move || load().map(drop)) }
    }

    fn pem<T: 'a>(file: Named, load: fn(&Source) -> Result<T, LoadError>) -> Input<'a> {
        Input::new([file.clone()], move || load(&Source::file(&file.1)).map_err(|error| error.message))
    }
}

fn named(flag: &str, path: impl Into<PathBuf>) -> Named {
    (flag.to_owned(), path.into())
}

pub(super) fn config_file(config: &Config) -> Option<Named> {
    Some(config.flags.text("config-file")).filter(|path| !path.is_empty()).map(|path| named("--config-file", path))
}

/// Reads a configuration file, which replaces all flags and variables.
pub(super) fn read_config(path: &Path) -> Result<Config, String> {
    match Config::read(&["--config-file".into(), path.into()], std::iter::empty(), &mut Vec::new()) {
        Ok(config) => {
            ports(&config).try_for_each(Settings::validate)?;
            crate::backup::Seed::read(&config)?;
            #[cfg(feature = "backup")]
            if let Some(backup) = &config.backup {
                cetera_backup::Location::parse(&backup.url).map_err(|error| format!("--backup-url: {error}"))?;
            }
            Ok(config)
        }
        Err(Stop::Failure(error) | Stop::Usage(error)) => Err(error),
        Err(_) => Err("the file does not start a server".to_owned()),
    }
}

pub(crate) fn has_client_tls(config: &Config) -> bool {
    config.listen_client.iter().chain(&config.listen_client_http).chain(&config.listen_metrics).any(Url::is_secure)
}

fn ports(config: &Config) -> impl Iterator<Item = &Settings> {
    has_client_tls(config).then_some(&config.client_tls).into_iter().chain([&config.peer_tls])
}

/// Returns the files that startup reads, apart from the configuration file.
pub(super) fn inputs(config: &Config) -> Vec<Input<'_>> {
    let mut inputs: Vec<_> = ports(config).flat_map(of_port).collect();
    // A pod copies its mounted CA into a bundle, and loads that.
    let (ca, cert) = (config.flags.text("peer-trusted-ca-file"), config.flags.text("peer-cert-file"));
    if ca != config.peer_tls.ca && cert == config.peer_tls.cert {
        let read = move || fs::read_to_string(ca).map_err(|error| error.to_string());
        inputs.push(Input::new([named("--peer-trusted-ca-file", ca)], read));
    }
    if let TokenOptions::Jwt(options) = &config.tokens {
        let files = token_keys::files(options).map(|file| named("--auth-token", file));
        inputs.push(Input::new(files, || TokenKeys::load_with(options, |_| {})));
    }
    let password = named("--root-password-file", config.flags.text("root-password-file"));
    inputs.push(Input::new([password], || RootPassword::read(config)));
    #[cfg(feature = "backup")]
    if let Some(backup) = &config.backup {
        if let Some(file) = &backup.key_file {
            inputs.push(Input::new([named("--backup-key-file", file)], || cetera_backup::load_keys(file)));
        }
        if cetera_backup::Location::parse(&backup.url).is_ok_and(|location| location.directory().is_none()) {
            let bundle = std::env::var("AWS_CA_BUNDLE").unwrap_or_default();
            inputs.push(Input::pem(named("AWS_CA_BUNDLE", bundle.trim()), Authorities::load));
        }
    }
    inputs.retain(|input| input.files.iter().any(|(_, path)| !path.as_os_str().is_empty()));
    inputs
}

fn of_port(settings: &Settings) -> Vec<Input<'_>> {
    let file = |kind, path: &String| named(&settings.flag(kind), path);
    let pair = |files: [Named; 2], is_generated: bool| {
        Input::new(files.clone(), move || {
            // Startup generates a new pair unless both files exist.
            if is_generated && !files.iter().all(|(_, path)| path.exists()) {
                return Ok(());
            }
            let [cert, key] = files.each_ref().map(|(_, path)| Source::file(path));
            KeyPair::load(&cert, &key).map(drop).map_err(|error| error.message)
        })
    };
    vec![
        match settings.generated_files() {
            Some((flag, paths)) => pair(paths.map(|path| named(flag, path)), true),
            None => pair([file("cert", &settings.cert), file("key", &settings.key)], false),
        },
        pair([file("client-cert", &settings.client_cert), file("client-key", &settings.client_key)], false),
        Input::pem(file("trusted-ca", &settings.ca), Authorities::load),
        Input::pem(file("crl", &settings.crl), Revoked::load),
    ]
}

/// Checks that the program could open its [`outputs`].
pub(crate) fn check_outputs(config: &Config) -> Result<(), String> {
    outputs(config, true).iter().try_for_each(|Input { files, load }| {
        load().map_err(|error| format!("{}: cannot write to {}: {error}", files[0].0, files[0].1.display()))
    })
}

/// Returns the files that startup creates or appends to. Opening them would create them, so this checks only access.
pub(super) fn outputs(config: &Config, opens_logs: bool) -> Vec<Input<'_>> {
    let output = |file: Named, creates_directory| {
        Input::new([file.clone()], move || check_output(&file.1, creates_directory).map_err(|error| error.to_string()))
    };
    let is_file = |it: &&String| opens_logs && cetera_log::is_file(it);
    let logs = config.log_outputs.iter().filter(is_file).map(|path| named("--log-outputs", path));
    let audit = config.audit_log.iter().map(|(path, _)| named("--audit-log", path));
    let mut outputs: Vec<_> = logs.chain(audit).map(|file| output(file, config.log_rotation.is_some())).collect();
    for (flag, urls) in [
        ("--listen-client-urls", &config.listen_client),
        ("--listen-client-http-urls", &config.listen_client_http),
        ("--listen-metrics-urls", &config.listen_metrics),
        ("--listen-peer-urls", &config.listen_peer),
    ] {
        let sockets = urls.iter().filter(|url| url.is_unix() && !url.host.starts_with(['@', '\0']));
        outputs.extend(sockets.map(|url| output(named(flag, &url.host), false)));
    }
    outputs
}

fn check_output(path: &Path, creates_directory: bool) -> io::Result<()> {
    let writable = |path: &Path| match accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS) {
        Err(error @ (Errno::ACCESS | Errno::ROFS | Errno::NOENT)) => Err(error.into()),
        // A sandbox may forbid the system call itself.
        _ => Ok(()),
    };
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => Err(Errno::ISDIR.into()),
        Ok(metadata) if metadata.is_file() => writable(path),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let path = Path::new(".").join(path);
            match fs::read_link(&path) {
                Ok(target) => check_output(&path.with_file_name(target), false),
                Err(_) => writable(path.ancestors().skip(1).find(|it| !creates_directory || it.exists()).ok_or(error)?),
            }
        }
        Err(error) => Err(error),
    }
}

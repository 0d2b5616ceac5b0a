//! Provides the peer certificate of a release, and lets its members trust each other while their CA changes.
//!
//! Each member publishes its own CA as an annotation on the ConfigMap, and trusts all that are published. A CA is
//! therefore trusted for as long as one pod uses it.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cetera_config::Config;
use cetera_log as log;
use serde_json::{Value, json};

use super::api::{Api, Error, Kind, RETRY, TIMEOUT};
use super::plan::Names;
use super::variable;

/// A directory that outlives the container, but not the pod.
const DIR: &str = "/tmp/cetera-peer";
const BUNDLE: &str = "trusted.crt";
/// The keys of the Secret, in the order of [`cetera_tls::issue`].
const KEYS: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];
/// The prefix of the annotations, which a pod's name follows.
const PREFIX: &str = "ca.cetera/";
/// The annotation of the Secret that has the certificate's host names.
const HOSTS: &str = "cetera/hosts";

pub(super) struct Trust {
    pod: String,
    own_file: String,
    /// The last contents of that file.
    own: String,
}

impl Trust {
    /// Points `config` at the certificate and at all trusted CAs. Returns `None` without peer TLS. `is_new` says that
    /// the cluster has never run, so that a generated certificate may be replaced.
    pub(super) fn start(
        api: &mut Api,
        names: &Names,
        config: &mut Config,
        is_new: bool,
    ) -> Result<Option<Trust>, String> {
        let tls = &mut config.peer_tls;
        if tls.ca.is_empty() {
            return Ok(None);
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(DIR).map_err(|error| format!("{DIR}: {error}"))?;
        // The kubelet would take a minute or more to refresh the mounted Secret.
        let is_mounted = Path::new(&tls.key).exists();
        if let Some(secret) = variable("CETERA_GENERATED_SECRET").filter(|_| is_new || !is_mounted) {
            let [ca, cert, key] = KEYS.map(path);
            while !Path::new(&key).exists() {
                match fetch_or_generate(api, &secret, names, is_new) {
                    Err(error) if error.is_conflict() => {}
                    Err(_) if is_mounted => break,
                    Err(error) => {
                        log::warning!("waiting for the peer certificate", "error" = log::Shown(error));
                        api.timeout = TIMEOUT;
                        std::thread::sleep(RETRY);
                    }
                    Ok(()) => {}
                }
            }
            if Path::new(&key).exists() {
                (tls.ca, tls.cert, tls.key) = (ca, cert, key);
            }
        }
        let own = fs::read_to_string(&tls.ca).map_err(|error| format!("--peer-trusted-ca-file={}: {error}", tls.ca))?;
        let mut trust = Trust { pod: config.name.clone(), own_file: std::mem::replace(&mut tls.ca, path(BUNDLE)), own };
        let shared = api.get(Kind::ConfigMap, &names.config_map()).and_then(|map| trust.refresh(api, names, &map));
        if shared.is_err() {
            trust.refresh_own()?;
        }
        Ok(Some(trust))
    }

    /// Trusts the CAs in the ConfigMap `map`, and publishes this member's.
    pub(super) fn refresh(&mut self, api: &mut Api, names: &Names, map: &Value) -> Result<(), Error> {
        self.read_own();
        let others = published(map).filter(|(pod, _)| *pod != self.pod).map(|(_, ca)| ca);
        let all: BTreeSet<&str> = others.chain([&*self.own]).collect();
        write(BUNDLE, Vec::from_iter(all).join("\n").as_bytes())?;
        if !published(map).any(|it| it == (&*self.pod, &*self.own)) {
            annotate(api, names, &self.pod, Some(&self.own))?;
        }
        Ok(())
    }

    /// Adds this member's CA to those that were trusted when the API server last responded.
    pub(super) fn refresh_own(&mut self) -> Result<(), String> {
        self.read_own();
        let bundle = fs::read_to_string(path(BUNDLE)).unwrap_or_default();
        if bundle.contains(&self.own) { Ok(()) } else { write(BUNDLE, format!("{bundle}\n{}", self.own).as_bytes()) }
    }

    /// A member keeps its certificate if the Secret is emptied, so it keeps the CA too.
    fn read_own(&mut self) {
        if let Some(own) = fs::read_to_string(&self.own_file).ok().filter(|own| !own.is_empty()) {
            self.own = own;
        }
    }
}

/// Returns the pods that have published a CA in the ConfigMap `map`, and those CAs.
pub(super) fn published(map: &Value) -> impl Iterator<Item = (&str, &str)> {
    let annotations = map["metadata"]["annotations"].as_object().into_iter().flatten();
    annotations.filter_map(|(key, ca)| Some((key.strip_prefix(PREFIX)?, ca.as_str()?)))
}

/// Publishes or withdraws the CA of a pod.
pub(super) fn annotate(api: &mut Api, names: &Names, pod: &str, ca: Option<&str>) -> Result<(), Error> {
    let patch = json!({"metadata": {"annotations": {format!("{PREFIX}{pod}"): ca}}});
    api.patch(Kind::ConfigMap, &names.config_map(), &patch).map(drop)
}

/// Copies the Secret into [`DIR`]. If it is empty, the first member to fill it decides its contents.
fn fetch_or_generate(api: &mut Api, name: &str, names: &Names, is_new: bool) -> Result<(), Error> {
    let mut secret = api.get(Kind::Secret, name)?;
    // An upgrade may have corrected the `clusterDomain` of a failed installation.
    let is_misnamed = is_new && secret["metadata"]["annotations"][HOSTS].as_str().is_some_and(|it| it != names.hosts());
    if is_misnamed || KEYS.iter().any(|key| secret["data"][key].as_str().is_none_or(str::is_empty)) {
        let pems = cetera_tls::issue(&names.set, &names.hosts())?.map(|pem| BASE64_STANDARD.encode(pem));
        let data: Value = KEYS.into_iter().zip(pems).collect();
        let metadata =
            json!({"resourceVersion": secret["metadata"]["resourceVersion"], "annotations": {HOSTS: names.hosts()}});
        let patch = json!({"metadata": metadata, "data": data});
        secret = api.patch(Kind::Secret, name, &patch)?;
        log::info!("generated the peer certificate", "secret" = name);
    }
    for key in KEYS {
        let pem = secret["data"][key].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
        write(key, &pem.ok_or_else(|| format!("the Secret {name} has no valid {key}"))?)?;
    }
    Ok(())
}

fn path(name: &str) -> String {
    format!("{DIR}/{name}")
}

/// Replaces a file atomically, unless it has these contents.
fn write(name: &str, contents: &[u8]) -> Result<(), String> {
    let (path, new) = (path(name), path("new"));
    if fs::read(&path).is_ok_and(|old| old == contents) {
        return Ok(());
    }
    fs::write(&new, contents).and_then(|()| fs::rename(&new, &path)).map_err(|error| format!("{path}: {error}"))
}

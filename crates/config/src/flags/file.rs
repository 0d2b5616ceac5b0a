//! Reads the YAML or JSON configuration file, which replaces all flags and variables (F-3, F-4, F-10).
//!
//! Keys are flag names, except for the nested keys in [`GROUPS`]. A key with a null or empty value keeps its default.

use std::path::Path;

use serde_json::Value as Json;

use super::{Kind, Note, Origin, Stop, Target, Values, go_duration};

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Maps the keys of each nested section to flag names.
const GROUPS: &[(&str, &[(&str, &str)])] = &[
    (
        "client-transport-security",
        &[
            ("cert-file", "cert-file"),
            ("key-file", "key-file"),
            ("client-cert-file", "client-cert-file"),
            ("client-key-file", "client-key-file"),
            ("client-cert-auth", "client-cert-auth"),
            ("trusted-ca-file", "trusted-ca-file"),
            ("auto-tls", "auto-tls"),
            ("allowed-hostname", "client-cert-allowed-hostname"),
        ],
    ),
    (
        "peer-transport-security",
        &[
            ("cert-file", "peer-cert-file"),
            ("key-file", "peer-key-file"),
            ("client-cert-file", "peer-client-cert-file"),
            ("client-key-file", "peer-client-key-file"),
            ("client-cert-auth", "peer-client-cert-auth"),
            ("trusted-ca-file", "peer-trusted-ca-file"),
            ("auto-tls", "peer-auto-tls"),
            ("allowed-cn", "peer-cert-allowed-cn"),
            ("allowed-hostname", "peer-cert-allowed-hostname"),
            ("skip-client-san-verification", "peer-skip-client-san-verification"),
        ],
    ),
    ("socket-options", &[("reuse-port", "socket-reuse-port"), ("reuse-address", "socket-reuse-address")]),
    ("discovery-config", &[("token", "discovery-token")]),
    (
        "discovery-config.client",
        &[
            ("endpoints", "discovery-endpoints"),
            ("dial-timeout", "discovery-dial-timeout"),
            ("request-timeout", "discovery-request-timeout"),
            ("keepalive-time", "discovery-keepalive-time"),
            ("keepalive-timeout", "discovery-keepalive-timeout"),
        ],
    ),
    (
        "discovery-config.client.secure",
        &[
            ("cert", "discovery-cert"),
            ("key", "discovery-key"),
            ("cacert", "discovery-cacert"),
            ("insecure-transport", "discovery-insecure-transport"),
            ("insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
        ],
    ),
    ("discovery-config.client.auth", &[("username", "discovery-user"), ("password", "discovery-password")]),
];

impl Values {
    /// Replaces all values with those in `--config-file`, if that flag is set.
    pub fn replace_by_file(&mut self, notes: &mut Vec<Note>) -> Result<(), Stop> {
        let path = self.text("config-file").to_string();
        if path.is_empty() {
            return Ok(());
        }
        let origin = self.origin("config-file");
        let overridden: Vec<_> = self.set_flags().filter(|name| *name != "config-file").collect();
        *self = Values::defaults();
        self.set("config-file", path.clone(), origin);
        notes.push(Note::FromFile(path.clone()));
        notes.extend(overridden.into_iter().map(Note::OverriddenByFile));
        let failed = |reason: String| Stop::Failure(format!("configuration file {path}: {reason}"));
        let file = read(Path::new(&path)).map_err(failed)?;
        self.apply_group("", &file, notes).map_err(failed)
    }

    /// Applies the keys of one section. The top level has an empty name.
    fn apply_group(&mut self, group: &str, keys: &Json, notes: &mut Vec<Note>) -> Result<(), String> {
        let Json::Object(keys) = keys else { return Err(mismatch(group, "a mapping", keys)) };
        for (key, value) in keys {
            let full_key = if group.is_empty() { key.clone() } else { format!("{group}.{key}") };
            if value.is_null() || value.as_str().is_some_and(str::is_empty) {
                continue;
            }
            if GROUPS.iter().any(|(name, _)| *name == full_key) {
                self.apply_group(&full_key, value, notes)?;
                continue;
            }
            let flag = match GROUPS.iter().find(|(name, _)| *name == group) {
                Some((_, flags)) => flags.iter().find(|(name, _)| name == key).map(|(_, flag)| *flag),
                None => Some(key.as_str()),
            };
            match flag.and_then(|flag| self.target(flag)).filter(|target| !target.is_ignored()) {
                Some(target) => {
                    let text = text_of(&full_key, target.kind(), value)?;
                    match (self.apply(target, &text, Origin::File, notes), target) {
                        (Ok(()), _) => {}
                        // etcd 3.7 ignores this key, so it must not prevent startup.
                        (Err(_), Target::Removed(_)) => notes.push(Note::UnknownKey(full_key)),
                        (Err(reason), Target::Flag(_)) => {
                            return Err(format!("{full_key}: invalid value {text:?}: {reason}"));
                        }
                    }
                }
                None => notes.push(Note::UnknownKey(full_key)),
            }
        }
        Ok(())
    }
}

fn read(path: &Path) -> Result<Json, String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if metadata.len() > FILE_BYTES_MAX {
        return Err(format!("the file is {} bytes, more than the limit of {FILE_BYTES_MAX}", metadata.len()));
    }
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let text = String::from_utf8(bytes).map_err(|error| format!("{error}; save the file as UTF-8"))?;
    let text = text.trim_start_matches('\u{feff}');
    if text.trim().is_empty() {
        return Ok(Json::Object(serde_json::Map::new()));
    }
    // JSON allows indentation with tabs, but YAML does not.
    if text.trim_start().starts_with('{')
        && let Ok(json) = serde_json::from_str(text)
    {
        return Ok(json);
    }
    // A snippet would quote the file, which may contain a password or be a private key.
    match serde_saphyr::from_str(text).map_err(|error| error.without_snippet().to_string())? {
        Json::Null => Ok(Json::Object(serde_json::Map::new())),
        yaml => Ok(yaml),
    }
}

/// Converts a value to its command-line form.
fn text_of(key: &str, kind: Kind, value: &Json) -> Result<String, String> {
    match (kind, value) {
        // As in Go, an integer is a number of nanoseconds.
        (Kind::Duration, Json::Number(nanos)) => match nanos.as_u64() {
            Some(nanos) => Ok(go_duration(std::time::Duration::from_nanos(nanos))),
            None => Err(mismatch(key, "a duration such as 5s, or an integer number of nanoseconds", value)),
        },
        (Kind::Bool, Json::String(word)) => Ok(match word.to_ascii_lowercase().as_str() {
            "yes" | "on" | "y" => "true".to_string(),
            "no" | "off" | "n" => "false".to_string(),
            _ => word.clone(),
        }),
        (_, Json::String(text)) => Ok(text.clone()),
        (_, Json::Number(number)) => Ok(number.to_string()),
        (_, Json::Bool(on)) => Ok(on.to_string()),
        (Kind::List | Kind::Urls, Json::Array(items)) => {
            let texts: Result<Vec<String>, String> = items.iter().map(|item| text_of(key, Kind::Text, item)).collect();
            Ok(texts?.join(","))
        }
        // Feature gates may also be written as a mapping.
        (Kind::Text, Json::Object(pairs)) if key == "feature-gates" => {
            let pairs = pairs.iter().map(|(gate, on)| Ok(format!("{gate}={}", text_of(key, Kind::Bool, on)?)));
            Ok(pairs.collect::<Result<Vec<String>, String>>()?.join(","))
        }
        (Kind::List | Kind::Urls, _) => Err(mismatch(key, "a list", value)),
        (Kind::Bool, _) => Err(mismatch(key, "true or false", value)),
        (Kind::Int | Kind::Uint, _) => Err(mismatch(key, "a number", value)),
        _ => Err(mismatch(key, "a string", value)),
    }
}

fn mismatch(key: &str, expected: &str, found: &Json) -> String {
    let found = match found {
        Json::Null => "null",
        Json::Bool(_) => "a boolean",
        Json::Number(_) => "a number",
        Json::String(_) => "a string",
        Json::Array(_) => "a list",
        Json::Object(_) => "a mapping",
    };
    match key {
        "" => format!("expected {expected}, found {found}"),
        key => format!("{key}: expected {expected}, found {found}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Result<(Values, Vec<Note>), String> {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.yaml");
        std::fs::write(&path, text).expect("written");
        let mut values = Values::defaults();
        values.set("config-file", path.display().to_string(), Origin::CommandLine);
        values.set("name", "beside".to_string(), Origin::CommandLine);
        let mut notes = Vec::new();
        match values.replace_by_file(&mut notes) {
            Ok(()) => Ok((values, notes)),
            Err(Stop::Failure(text)) => Err(text.split_once("etcd.yaml: ").expect("it names the file").1.to_string()),
            Err(other) => panic!("{other:?}"),
        }
    }

    const YAML: &str = "\
# This is the configuration file for the etcd server.
name: 'm1'
data-dir: /var/lib/etcd
wal-dir:
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0x200000000
listen-client-urls: http://127.0.0.1:2379,http://10.0.0.1:2379
cors:
initial-cluster-state: 'new'
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
no-such-key: 1
grpc-keepalive-interval: 7200000000000
watch-progress-notify-interval: 5s
peer-transport-security:
  cert-file: /etc/peer.crt
  client-cert-auth: yes
  allowed-hostname: [a, b]
log-outputs: [stderr]
auto-compaction-retention: 1
feature-gates: CompactHashCheck=true
";

    #[test]
    fn a_file_replaces_everything_else() {
        let (values, notes) = read_text(YAML).expect("a file as etcd's sample");
        assert_eq!((values.text("name"), values.origin("name")), ("m1", Origin::File));
        assert_eq!(values.text("quota-backend-bytes"), "8589934592");
        assert_eq!(values.text("listen-client-urls"), "http://10.0.0.1:2379,http://127.0.0.1:2379");
        assert_eq!(values.text("grpc-keepalive-interval"), "2h0m0s");
        assert_eq!(values.text("watch-progress-notify-interval"), "5s");
        assert_eq!((values.text("peer-cert-file"), values.bool("peer-client-cert-auth")), ("/etc/peer.crt", true));
        assert_eq!(values.list("peer-cert-allowed-hostname"), ["a", "b"]);
        assert_eq!((values.text("auto-compaction-retention"), values.text("log-outputs")), ("1", "stderr"));
        assert_eq!((values.text("wal-dir"), values.is_set("wal-dir")), ("", false));
        assert!(
            notes.contains(&Note::OverriddenByFile("name")) && notes.contains(&Note::UnknownKey("no-such-key".into()))
        );
    }

    #[test]
    fn files_as_people_save_them_are_read() {
        let plain = read_text(YAML).expect("valid").0;
        for saved in [YAML.replace('\n', "\r\n"), format!("\u{feff}{YAML}"), YAML.trim_end().to_string()] {
            let read = read_text(&saved).expect("valid").0;
            let pairs = plain.iter().zip(read.iter()).filter(|((flag, _), _)| flag.name != "config-file");
            pairs.for_each(|((flag, plain), (_, read))| assert_eq!(plain, read, "{}", flag.name));
        }
        let json = "{\n\t\"name\": \"m1\",\n\t\"pre-vote\": false\n}\n";
        let (values, _) = read_text(json).expect("JSON");
        assert_eq!((values.text("name"), values.bool("pre-vote")), ("m1", false));
        for empty in ["", "\n\n", "# nothing\n", "---\n"] {
            assert!(!read_text(empty).expect("no values").0.is_set("name"), "{empty:?}");
        }
    }

    #[test]
    fn what_does_not_fit_is_named() {
        for (text, reason) in [
            ("heartbeat-interval: [1]", "heartbeat-interval: expected a number, found a list"),
            ("heartbeat-interval: soon", "heartbeat-interval: invalid value \"soon\": parse error"),
            ("peer-transport-security: x", "peer-transport-security: expected a mapping, found a string"),
            ("- a", "expected a mapping, found a list"),
        ] {
            assert_eq!(read_text(text).expect_err("must stop"), reason);
        }
        assert!(read_text("name: a\nname: b").is_err(), "a key that is there twice");
        assert!(read_text("name: [").is_err());
        assert!(read_text(&"#".repeat(FILE_BYTES_MAX as usize + 1)).expect_err("too long").contains("more than"));
    }
}

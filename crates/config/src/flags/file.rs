//! Reads the YAML or JSON configuration file, which replaces all flags and variables (F-3, F-4, F-10).
//!
//! Keys are case-insensitive flag names, except for the nested keys in [`GROUPS`]. A key with a null or empty value
//! keeps its default. The flag's type decides how a scalar is read, so a string is never converted to a number.

use std::fs::File;
use std::io::Read as _;

use cetera_formats::redact_value;

use super::yaml::{self, Node};
use super::{Kind, Note, Origin, Stop, Target, Values, shown};

/// Far larger than any real file. It bounds the read from a pipe or a device.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Keys for which an empty string is a value of its own in etcd.
const MAY_BE_EMPTY: [&str; 2] = ["auth-token", "initial-cluster-token"];

/// Flags that etcd does not read from the file, and that have no meaning there.
pub(super) const COMMAND_LINE_ONLY: [&str; 3] = ["config-file", "discovery-fallback", "version"];

/// Maps the keys of each nested section to flag names.
pub(super) const GROUPS: &[(&str, &[(&str, &str)])] = &[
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
    // etcd has no other keys for revocation lists than the names of its Go fields.
    ("clienttlsinfo", &[("crlfile", "client-crl-file")]),
    ("peertlsinfo", &[("crlfile", "peer-crl-file")]),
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
        let file = read(&path).and_then(|bytes| yaml::parse(&bytes, notes)).map_err(failed)?;
        self.apply_group("", &file, notes).map_err(failed)
    }

    /// Applies the keys of one section. The top level has an empty name.
    fn apply_group(&mut self, group: &str, node: &Node, notes: &mut Vec<Note>) -> Result<(), String> {
        let keys = match node {
            Node::Mapping(keys) => keys,
            node if node.is_empty() => return Ok(()),
            node => return Err(mismatch(group, "a mapping", node)),
        };
        let mut flat = Vec::new();
        // As in etcd, keys that differ only in case are applied in byte order.
        for (key, value) in keys {
            let name = key.to_ascii_lowercase();
            let path = if group.is_empty() { name.clone() } else { format!("{group}.{name}") };
            if GROUPS.iter().any(|(section, _)| *section == path) && !name.contains('.') {
                self.apply_group(&path, value, notes)?;
                continue;
            }
            if matches!(value, Node::Null) || (value.is_empty() && !MAY_BE_EMPTY.contains(&path.as_str())) {
                continue;
            }
            let flag = match GROUPS.iter().find(|(section, _)| *section == group) {
                Some((_, flags)) => flags.iter().find(|(key, _)| *key == name).map(|(_, flag)| *flag),
                None => Some(name.as_str()).filter(|name| !COMMAND_LINE_ONLY.contains(name)),
            };
            match flag.and_then(|flag| self.target(flag)).filter(|target| !target.is_ignored()) {
                Some(Target::Flag(flag)) if group.is_empty() && is_ignored_by_etcd(flag.name) => {
                    flat.push((flag, value))
                }
                Some(target @ Target::Flag(_)) => self.apply_key(&path, target, value, notes)?,
                Some(removed) if self.apply_key(&path, removed, value, notes).is_ok() => {}
                _ => {
                    notes.push(Note::UnknownKey(if group.is_empty() { key.clone() } else { format!("{group}.{key}") }))
                }
            }
        }
        // These keys must neither override the ones that etcd reads nor prevent startup.
        let has = |name: &str| flat.iter().any(|(flag, _)| flag.name == name) || self.is_set(name);
        let may_discover = has("discovery-token")
            && has("discovery-endpoints")
            && self.is_default("initial-cluster")
            && self.is_default("discovery-srv");
        for (flag, value) in flat {
            let key = flag.name;
            let is_usable = !self.is_set(key) && (may_discover || !key.starts_with("discovery-"));
            match is_usable && self.apply_key(key, Target::Flag(flag), value, notes).is_ok() {
                true => notes.push(Note::FlagAsKey(key.to_owned())),
                false => notes.push(Note::UnknownKey(key.to_owned())),
            }
        }
        Ok(())
    }

    fn apply_key(&mut self, key: &str, target: Target, value: &Node, notes: &mut Vec<Note>) -> Result<(), String> {
        let text = match text_of(key, target.kind(), value)? {
            text if key == "self-signed-cert-validity" && text == "0" => return Ok(()),
            text => text,
        };
        self.apply(target, &text, Origin::File, notes)
            .map_err(|reason| format!("{key}: invalid value {:?}: {reason}", redact_value(&text)))?;
        let Target::Flag(flag) = target else { return Ok(()) };
        let scalars = if let Node::Sequence(items) = value { items.as_slice() } else { std::slice::from_ref(value) };
        if matches!(flag.kind, Kind::Text | Kind::List) && key != "auto-compaction-retention" {
            let unquoted = scalars.iter().filter(|node| node.number().is_some() || node.boolean().is_some());
            let texts = unquoted.filter_map(Node::text);
            notes.extend(texts.map(|text| Note::Unquoted(key.to_owned(), shown(flag.name, text))));
        }
        // Elsewhere, a comma in an item separates values, as it does on the command line.
        if let ("peer-cert-allowed-cn" | "log-outputs", Node::Sequence(items)) = (flag.name, value)
            && let Some(slot) = self.slot(flag.name)
        {
            slot.items = Some(items.iter().filter_map(Node::text).map(str::to_owned).collect());
        }
        Ok(())
    }
}

/// Returns whether etcd has this flag but no top-level key of the same name.
fn is_ignored_by_etcd(flag: &str) -> bool {
    let mut nested = GROUPS.iter().flat_map(|(_, flags)| *flags);
    nested.any(|(_, name)| *name == flag) || matches!(flag, "raft-read-timeout" | "raft-write-timeout")
}

fn read(path: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read.map_err(|error| error.to_string())? as u64 {
        0..=FILE_BYTES_MAX => Ok(bytes),
        _ => Err(format!("the file has more than {FILE_BYTES_MAX} bytes; check the path in --config-file")),
    }
}

/// Converts a value to its command-line form.
fn text_of(key: &str, kind: Kind, value: &Node) -> Result<String, String> {
    let converted = match kind {
        Kind::Bool => value.boolean().map(|on| on.to_string()),
        Kind::Choice(["on", "off", ..]) => value.boolean().map(|on| if on { "on" } else { "off" }.to_owned()),
        Kind::Int | Kind::Uint | Kind::Size => value.number(),
        // As in Go, a number counts nanoseconds.
        Kind::Duration => value.number().filter(|nanos| !nanos.contains('.')).map(|nanos| format!("{nanos}ns")),
        // Helm writes a large revision count with an exponent. Plain digits are decimal here, even after a zero.
        Kind::Text if key == "auto-compaction-retention" => {
            value.number().filter(|_| value.text().is_some_and(|text| text.parse::<u64>().is_err()))
        }
        _ => None,
    };
    if let Some(text) = converted.or_else(|| value.text().map(str::to_owned)) {
        return Ok(text);
    }
    match (kind, value) {
        (Kind::List | Kind::Urls, Node::Sequence(items)) => {
            let texts: Result<Vec<String>, String> = items.iter().map(|item| text_of(key, Kind::Text, item)).collect();
            Ok(texts?.join(","))
        }
        // Feature gates may also be written as a mapping.
        (Kind::Text, Node::Mapping(pairs)) if key == "feature-gates" => {
            let pairs = pairs.iter().map(|(gate, on)| Ok(format!("{gate}={}", text_of(key, Kind::Bool, on)?)));
            Ok(pairs.collect::<Result<Vec<String>, String>>()?.join(","))
        }
        (Kind::List | Kind::Urls, _) => Err(mismatch(key, "a list", value)),
        (Kind::Bool, _) => Err(mismatch(key, "true or false", value)),
        (Kind::Int | Kind::Uint, _) => Err(mismatch(key, "a number", value)),
        _ => Err(mismatch(key, "a string", value)),
    }
}

fn mismatch(key: &str, expected: &str, found: &Node) -> String {
    let found = match found {
        Node::Null => "null",
        Node::Plain(text) if text.contains(":\u{a0}") => "a non-breaking space after a colon",
        _ if found.boolean().is_some() => "a boolean",
        _ if found.number().is_some() => "a number",
        Node::Plain(_) | Node::String(_) => "a string",
        Node::Sequence(_) => "a list",
        Node::Mapping(_) => "a mapping",
    };
    match key {
        "" => format!("expected {expected}, found {found}; write each setting as \"key: value\""),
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
    fn common_file_encodings_are_read() {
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
    fn strings_are_kept_as_written() {
        for text in ["001", "1.10", "12e4", "0x1F", "1_000", "+5", "no", "Y", "True", ".5", "18446744073709551616"] {
            let (values, notes) = read_text(&format!("name: {text}")).expect("valid");
            assert_eq!(values.text("name"), text);
            assert!(notes.contains(&Note::Unquoted("name".into(), text.into())), "{text}: {notes:?}");
        }
        for text in ["'001'", "12e45678", "2024-01-01", "1.2.3", "1:30", "nan", "-inf", "_1", "yEs", "!!str 7"] {
            let notes = read_text(&format!("name: {text}")).expect("valid").1;
            assert!(!notes.iter().any(|note| matches!(note, Note::Unquoted(..))), "{text}");
        }
        let (values, notes) = read_text("discovery-config: {client: {auth: {password: 007123}}}").expect("valid");
        assert_eq!(values.text("discovery-password"), "007123");
        let warning = Note::Unquoted("discovery-config.client.auth.password".into(), "********".into());
        assert!(notes.contains(&warning), "{notes:?}");
    }

    #[test]
    fn keys_map_to_flags() {
        for (text, flag, expected) in [
            ("auth-token: ''", "auth-token", ""),
            ("auth-token:", "auth-token", "simple"),
            ("self-signed-cert-validity: 0", "self-signed-cert-validity", "1"),
            ("auto-compaction-retention: 1e+06", "auto-compaction-retention", "1000000"),
            ("auto-compaction-retention: 010", "auto-compaction-retention", "010"),
            ("pre-vote: 'Off'", "pre-vote", "false"),
            ("PeerTLSInfo: {CRLFile: a}", "peer-crl-file", "a"),
            ("trusted-ca-file: a", "trusted-ca-file", "a"),
            ("trusted-ca-file: a\nclient-transport-security: {trusted-ca-file: b}", "trusted-ca-file", "b"),
            ("discovery-token: t\ndiscovery-endpoints: a:1", "discovery-token", "t"),
            ("corrupt-check-time: 1\nexperimental-corrupt-check-time: 2", "corrupt-check-time", "1ns"),
            ("Socket-Options: {reuse-port: on}\nsocket-options: {reuse-address: on}", "socket-reuse-port", "true"),
            ("socket-options: {reuse-port: on}\nsocket-options: {reuse-address: on}", "socket-reuse-port", "false"),
        ] {
            assert_eq!(read_text(text).expect(text).0.text(flag), expected, "{text}");
        }
        let values = read_text("peer-transport-security: {allowed-cn: ['Acme, Inc.']}").expect("valid").0;
        assert_eq!(values.list("peer-cert-allowed-cn"), ["Acme, Inc."]);
    }

    #[test]
    fn reads_from_a_pipe() {
        use std::io::Write as _;
        use std::os::fd::AsRawFd as _;

        let (reader, mut writer) = std::io::pipe().expect("a pipe");
        writer.write_all(b"name: a").expect("written");
        drop(writer);
        assert_eq!(read(&format!("/dev/fd/{}", reader.as_raw_fd())).expect("readable"), b"name: a");
        assert!(read("/dev/zero").expect_err("endless").contains("more than"));
    }

    #[test]
    fn invalid_values_are_reported_with_their_key() {
        for (text, reason) in [
            ("heartbeat-interval: [1]", "heartbeat-interval: expected a number, found a list"),
            ("heartbeat-interval: soon", "heartbeat-interval: invalid value \"soon\": parse error"),
            ("peer-transport-security: x", "peer-transport-security: expected a mapping, found a string"),
            ("- a", "expected a mapping, found a list; write each setting as \"key: value\""),
            ("heartbeat-interval: 1.5", "heartbeat-interval: invalid value \"1.5\": parse error"),
        ] {
            assert_eq!(read_text(text).expect_err("must stop"), reason);
        }
        assert!(read_text("name: [").is_err());
        assert!(read_text(&"#".repeat(FILE_BYTES_MAX as usize + 1)).expect_err("too long").contains("more than"));
    }
}

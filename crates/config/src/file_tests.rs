//! Compares how Cetera and etcd read a table of configuration files.
//!
//! Each expectation names a field of etcd's `starting an etcd server` log line. One test checks Cetera against the
//! table, and an ignored test checks the table, and every other field, against a real etcd.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value as Json;

use crate::{Config, Retention};
use cetera_formats::format_duration;

/// The settings of etcd's sample file, which are common to 3.4 through 3.7.
const SAMPLE: &str = "\
name: 'default'
data-dir:
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://localhost:2380
advertise-client-urls: http://localhost:2379
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: \"1\"
";

/// The other settings of the older and the newer samples.
const SAMPLE_ADDITIONS: [&str; 2] = [
    "enable-v2: true\ndebug: false\nlog-package-levels:\n",
    "self-signed-cert-validity: 1\nlog-level: debug\ncipher-suites: [\n  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,\n  \
     TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384\n]\ntls-min-version: 'TLS1.2'\ntls-max-version: 'TLS1.3'\n",
];

/// A file in the form that k3s and RKE2 generate.
const K3S: &str = "\
advertise-client-urls: https://127.0.0.1:2379
client-transport-security:
  cert-file: server-client.crt
  client-cert-auth: true
  key-file: server-client.key
  trusted-ca-file: server-ca.crt
data-dir: db/etcd
election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: 500
initial-advertise-peer-urls: http://127.0.0.1:2380
initial-cluster: node-1a2b3c4d=http://127.0.0.1:2380
initial-cluster-state: new
listen-client-http-urls: https://127.0.0.1:2382
listen-client-urls: https://127.0.0.1:2379,https://127.0.0.2:2379
listen-metrics-urls: http://127.0.0.1:2381
listen-peer-urls: http://127.0.0.1:2380
log-outputs:
- stderr
logger: zap
name: node-1a2b3c4d
snapshot-count: 10000
socket-options:
  reuse-address: true
  reuse-port: true
";

/// Files that both accept, with a field and its value.
const ACCEPTED: &[(&str, &str, &str)] = &[
    (K3S, "election-timeout", "5s"),
    // Documents.
    ("", "name", "default"),
    ("# nothing", "name", "default"),
    ("---\n", "name", "default"),
    ("null", "name", "default"),
    ("{}", "name", "default"),
    ("%YAML 1.1\n---\nname: a\n...\n", "name", "a"),
    ("name: a\n---\n", "name", "a"),
    ("name: a\n---\nname: b\n", "name", "a"),
    ("name: a\n---\n[: {", "name", "a"),
    ("name: a\n...\nrest", "name", "a"),
    ("---\n---\nname: a\n", "name", "default"),
    ("  name: a\n  pre-vote: no\n", "name", "a"),
    // JSON.
    (
        "{\n\t\"name\":\t\"a\",\n\t\"pre-vote\":false,\n\t\"log-outputs\": [\n\t\t\"stderr\"\n\t]\n}\n",
        "pre-vote",
        "false",
    ),
    (r#"{"name":"\u0061","name":"b","quota-backend-bytes":8.589934592E9,"wal-dir":null,}"#, "name", "b"),
    ("{name: a, # comment\nmax-learners: 2}", "max-learners", "2"),
    // Syntax.
    ("name:\ta\t# comment", "name", "a"),
    ("name: 'a'#comment\nlog-outputs: [stderr]#comment\nlogger: \"zap\"#comment", "name", "a"),
    ("cipher-suites: [\n\tTLS_AES_128_GCM_SHA256,\n\t\tTLS_AES_256_GCM_SHA384\n]\nname: a", "name", "a"),
    ("name: a\u{85}data-dir: d\u{2028}", "data-dir", "d"),
    ("name: a\n\u{feff}x: concatenated", "name", "a"),
    ("name: a#b", "name", "a#b"),
    ("initial-cluster-token: \"a\nb\"", "initial-cluster-token", "a b"),
    ("initial-cluster-token: \"a\\\nb\"", "initial-cluster-token", "ab"),
    ("initial-cluster-token: |\n  a\n", "initial-cluster-token", "a\n"),
    ("initial-cluster-token: |\n  a", "initial-cluster-token", "a"),
    ("initial-cluster-token: >-\n  a\n  b\n", "initial-cluster-token", "a b"),
    ("socket-options: {\nreuse-port: false\n}\nlog-outputs: [\nstderr,\n]\nname: a", "name", "a"),
    ("peer-transport-security:\n  allowed-cn: [\n  a\n]\nname: a", "name", "a"),
    ("? name\n: a\n'pre-vote' : no", "name", "a"),
    ("name: é\u{4e2d}\u{1f600}", "name", "é\u{4e2d}\u{1f600}"),
    ("cors: http://a:1, http://b:1\nhost-whitelist: a", "cors", "http://a:1,http://b:1"),
    (
        "listen-client-urls: >\n  http://127.0.0.1:2,\n  http://127.0.0.1:1\n",
        "listen-client-urls",
        "http://127.0.0.1:1,http://127.0.0.1:2",
    ),
    // Keys.
    ("name: a\nname: b", "name", "b"),
    ("name: a\nname:", "name", "default"),
    ("max-learners: [x]\nmax-learners: 2", "max-learners", "2"),
    ("NAME: a\nData-Dir: d", "data-dir", "d"),
    ("name: a\nName: b", "name", "a"),
    ("Name: a\nname:", "name", "a"),
    ("1: a\ntrue: b\nx: {y: [z]}\ndata_dir: d", "data-dir", "default.etcd"),
    ("x: &x a\nname: *x", "name", "a"),
    ("x: &x a\ny: &x b\nname: *x", "name", "b"),
    ("x: &x {name: a, max-learners: 2}\n<<: *x\nname: b", "name", "b"),
    ("name: a\n<<: {name: b}", "name", "b"),
    ("x: &x {name: a}\ny: &y {name: b, max-learners: 2}\n<<: [*x, *y]", "name", "a"),
    ("client-transport-security: &tls {auto-tls: no}\npeer-transport-security:\n  <<: *tls", "name", "default"),
    // Numbers.
    ("quota-backend-bytes: 8.589934592e+09", "quota-backend-bytes", "8589934592"),
    ("quota-backend-bytes: 8e9", "quota-backend-bytes", "8000000000"),
    ("quota-backend-bytes: 8_589__934_592_", "quota-backend-bytes", "8589934592"),
    ("quota-backend-bytes: 0x2_0000_0000", "quota-backend-bytes", "8589934592"),
    ("election-timeout: 2000.0", "election-timeout", "2s"),
    ("election-timeout: +2000.", "election-timeout", "2s"),
    ("election-timeout: .2E4", "election-timeout", "2s"),
    ("election-timeout: 03720", "election-timeout", "2s"),
    ("election-timeout: 0o3720", "election-timeout", "2s"),
    ("election-timeout: 0900", "election-timeout", "900ms"),
    ("election-timeout: 0b11111010000", "election-timeout", "2s"),
    ("election-timeout: !!int '2000'", "election-timeout", "2s"),
    ("snapshot-count: 18446744073709551615", "snapshot-count", "18446744073709551615"),
    ("corrupt-check-time: 90000000000", "corrupt-check-time-interval", "1m30s"),
    ("corrupt-check-time: 9e+10\ngrpc-keepalive-interval: -1", "corrupt-check-time-interval", "1m30s"),
    // Booleans.
    ("pre-vote: n", "pre-vote", "false"),
    ("pre-vote: OFF", "pre-vote", "false"),
    ("pre-vote: False", "pre-vote", "false"),
    ("force-new-cluster: Yes", "force-new-cluster", "true"),
    ("pre-vote: ~", "pre-vote", "true"),
    // Strings.
    ("name: '001'", "name", "001"),
    ("name: !!str 001", "name", "001"),
    ("name: ! 001", "name", "001"),
    ("name: !unsafe a", "name", "a"),
    ("name: !!binary |\n  bTE=\n", "name", "m1"),
    ("name: 2024-01-01", "name", "2024-01-01"),
    ("name: 1:30", "name", "1:30"),
    ("name: NaN", "name", "NaN"),
    ("name: 'null'", "name", "null"),
    ("name: Null", "name", "default"),
    ("initial-cluster-token: 12e45678", "initial-cluster-token", "12e45678"),
    ("initial-cluster-token: ''", "initial-cluster-token", ""),
    // Values and keys that have no effect.
    ("name: a\ninitial-cluster: default=http://localhost:2380", "initial-cluster", "a=http://localhost:2380"),
    ("log-outputs: []\nlog-format: ''\nlog-level: ''\nmetrics: x\ninitial-cluster-state: ''", "name", "default"),
    ("client-transport-security:\nsocket-options: {}\ndiscovery-config:\ncipher-suites: []", "name", "default"),
    ("version: x\nconfig-file: [x]\nraft-read-timeout: x\nenable-v2: [1]\nproxy: on", "name", "default"),
    ("discovery-token: t\ndiscovery-srv-name: x", "initial-cluster", "default=http://localhost:2380"),
    ("experimental-enable-lease-checkpoint-persist: true", "name", "default"),
    ("auto-compaction-retention: ''", "auto-compaction-retention", "0s"),
    ("auto-compaction-mode: revision\nauto-compaction-retention: 1h", "auto-compaction-retention", "1h0m0s"),
];

/// Files that etcd rejects, but whose meaning is clear.
const ONLY_CETERA: &[(&str, &str, &str)] = &[
    ("name: 001", "name", "001"),
    ("name: no", "name", "no"),
    ("data-dir: 1.10", "data-dir", "1.10"),
    ("initial-cluster-token: 12e4", "initial-cluster-token", "12e4"),
    ("auto-compaction-retention: 1", "auto-compaction-retention", "1h0m0s"),
    ("election-timeout: '2000'", "election-timeout", "2s"),
    ("election-timeout: 2s", "election-timeout", "2s"),
    ("quota-backend-bytes: 8GB", "quota-backend-bytes", "8000000000"),
    ("corrupt-check-time: 90s", "corrupt-check-time-interval", "1m30s"),
    ("listen-client-urls: [http://127.0.0.1:1]", "listen-client-urls", "http://127.0.0.1:1"),
    ("peer-transport-security:", "name", "default"),
    (r#"{"data-dir": "a\/\ud83d\ude00"}"#, "data-dir", "a/\u{1f600}"),
];

/// Files that both reject.
const REJECTED: &[&str] = &[
    "name",
    "name=a",
    "- name: a",
    "name: [a]",
    "name: *a",
    "name: a\n\tdata-dir: d",
    "socket-options:\n\treuse-port: true",
    "name: 'a",
    "<<: a",
    "~: a",
    "election-timeout: 1000.5",
    "election-timeout: -1000",
    "election-timeout: .inf",
    "quota-backend-bytes: 1e19",
    "corrupt-check-time: 0.5",
    "pre-vote: maybe",
    "socket-options: yes",
];

/// Returns the accepted files, with the samples added in several encodings.
fn accepted() -> Vec<(Vec<u8>, &'static str, &'static str)> {
    let mut files: Vec<_> = ACCEPTED.iter().map(|&(text, field, value)| (text.into(), field, value)).collect();
    for addition in SAMPLE_ADDITIONS {
        let text = format!("{SAMPLE}{addition}");
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        let forms = [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), text.replace('\n', "\r").into()];
        let forms = forms.into_iter().chain([text.into(), windows.into()]);
        files.extend(forms.map(|bytes| (bytes, "auto-compaction-retention", "1h0m0s")));
    }
    files
}

type Fields = BTreeMap<&'static str, String>;

/// Returns the fields that etcd would log for Cetera's reading of `file`.
fn cetera(file: &[u8]) -> Result<Fields, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config");
    std::fs::write(&path, file).unwrap();
    let config = Config::read(&["--config-file".into(), path.into()], std::iter::empty(), &mut Vec::new());
    let config = config.map_err(|stop| format!("{stop:?}"))?;
    let retention = match config.auto_compaction {
        None => Duration::ZERO,
        Some(Retention::Time(time)) => time,
        Some(Retention::Revisions(count)) => Duration::from_nanos(count as u64),
    };
    let mut fields = Fields::from([
        ("data-dir", config.data_dir.display().to_string()),
        ("initial-cluster", config.initial_cluster.clone()),
        ("heartbeat-interval", format_duration(Duration::from_millis(config.heartbeat_ms))),
        ("election-timeout", format_duration(Duration::from_millis(config.election_ms))),
        ("quota-backend-bytes", config.quota_bytes.unwrap().to_string()),
        ("auto-compaction-retention", format_duration(retention)),
        ("corrupt-check-time-interval", config.flags.text("corrupt-check-time").to_owned()),
    ]);
    let verbatim = "name initial-cluster-token initial-cluster-state listen-client-urls listen-peer-urls \
                    listen-metrics-urls advertise-client-urls cors host-whitelist snapshot-count max-learners \
                    max-request-bytes pre-vote force-new-cluster auto-compaction-mode";
    fields.extend(verbatim.split(' ').map(|flag| (flag, config.flags.text(flag).to_owned())));
    Ok(fields)
}

/// Starts etcd in its own network namespace, so that the default ports are free. Returns its startup line or its log.
fn etcd(file: &[u8]) -> Result<Json, String> {
    let program = Path::new(&std::env::var_os("REAL_ETCD").expect("REAL_ETCD=$(./scripts/etcd)")).join("etcd");
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("config"), file).unwrap();
    let mut command = Command::new("unshare");
    command.args(["-rn", "sh", "-c", "ip link set lo up && exec \"$0\" --config-file=config"]).arg(program);
    let mut child = command.current_dir(&dir).stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = String::new();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let line = lines.by_ref().inspect(|line| log += line).find(|line| line.contains("\"starting an etcd server\""));
    child.kill().unwrap();
    child.wait().unwrap();
    line.map(|line| serde_json::from_str(&line).unwrap()).ok_or(log)
}

fn plain(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[test]
fn reads_each_file_as_expected() {
    let lenient = ONLY_CETERA.iter().map(|&(text, field, value)| (text.into(), field, value));
    let mut wrong = Vec::new();
    for (file, field, expected) in accepted().into_iter().chain(lenient) {
        let found = cetera(&file).map(|fields| fields[field].clone());
        if found.as_deref() != Ok(expected) {
            wrong.push(format!("{:?}: {found:?}", String::from_utf8_lossy(&file)));
        }
    }
    wrong.extend(REJECTED.iter().filter(|text| cetera(text.as_bytes()).is_ok()).map(|text| format!("{text:?}")));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "needs a real etcd and network namespaces"]
fn etcd_reads_each_file_in_the_same_way() {
    let mut wrong = Vec::new();
    for (file, ..) in accepted() {
        let text = String::from_utf8_lossy(&file);
        match (cetera(&file), etcd(&file)) {
            (Ok(ours), Ok(theirs)) => {
                let differing = ours.iter().filter(|(field, value)| **value != plain(&theirs[**field]));
                wrong.extend(
                    differing.map(|(field, value)| format!("{text:?}: {field}: {value} != {}", theirs[*field])),
                );
            }
            (ours, theirs) => wrong.push(format!("{text:?}: {:?}, etcd: {:?}", ours.err(), theirs.err())),
        }
    }
    for text in REJECTED.iter().chain(ONLY_CETERA.iter().map(|(text, ..)| text)) {
        if !etcd(text.as_bytes()).is_err_and(|log| log.contains("failed to verify flags")) {
            wrong.push(format!("{text:?}: etcd does not reject it"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Talos passes only flags, and Bitnami's image exports every variable that it knows, even if it is empty.
#[test]
fn accepts_flags_and_variables_in_the_style_of_talos_and_bitnami() {
    let talos = "--advertise-client-urls=https://10.5.0.2:2379 --auto-tls=false --cert-file=s.crt --key-file=s.key \
                 --client-cert-auth=true --experimental-compact-hash-check-enabled=true \
                 --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s \
                 --listen-client-urls=https://[::]:2379 --listen-peer-urls=https://[::]:2380 --name=cp-1 \
                 --peer-auto-tls=false --peer-cert-file=p.crt --peer-key-file=p.key --tls-min-version=TLS1.3";
    let arguments: Vec<OsString> = talos.split(' ').map(OsString::from).collect();
    let config = Config::read(&arguments, std::iter::empty(), &mut Vec::new()).unwrap();
    assert_eq!(config.progress_notify_interval, Duration::from_secs(5));

    let bitnami = "ETCD_NAME= ETCD_DATA_DIR=/bitnami/etcd/data ETCD_CONF_FILE=/opt/bitnami/etcd/conf/etcd.yaml \
                   ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:2379 \
                   ETCD_INITIAL_CLUSTER= ETCD_INITIAL_CLUSTER_STATE= ETCD_LISTEN_PEER_URLS= ETCD_AUTO_TLS=false \
                   ETCD_DISASTER_RECOVERY=no ETCD_ON_K8S=no ETCD_VERSION=3.5.21 ETCD_PORT=tcp://10.0.0.1:2379";
    let variables = bitnami.split(' ').filter_map(|pair| pair.split_once('=')).map(|(a, b)| (a.into(), b.into()));
    let config = Config::read(&[], variables, &mut Vec::new()).unwrap();
    assert_eq!((config.name.as_str(), config.data_dir.to_str()), ("default", Some("/bitnami/etcd/data")));
}

#[test]
fn compression_accepts_yaml_booleans() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config");
    for (words, expected) in [("on On 'on' true yes", Some(true)), ("off OFF false ~", Some(false)), ("zstd", None)] {
        for word in words.split(' ') {
            std::fs::write(&path, format!("compression: {word}\r\n")).unwrap();
            let config = Config::read(&["--config-file".into(), (&path).into()], std::iter::empty(), &mut Vec::new());
            assert_eq!(config.ok().map(|config| config.compresses()), expected, "{word}");
        }
    }
}

//! Every flag of etcd 3.7 with its default: the source of parsing, of `--help` and of what a value means here.

use super::{Effect, Flag, Kind};
use Effect::{Idle, Ignored, Inherent, Works};
use Kind::{Bool, Choice, Duration, Int, Level, List, Text, Uint, Urls};

const fn flag(name: &'static str, kind: Kind, default: &'static str, effect: Effect, help: &'static str) -> Flag {
    Flag { name, kind, default, effect, help }
}

/// A heading of `--help` and the flags under it.
pub struct Section {
    /// Heading.
    pub title: &'static str,
    /// Flags in the order shown.
    pub flags: &'static [Flag],
}

/// Title of the section of flags that etcd does not have.
pub const OURS: &str = "Not in etcd";

/// All flags, in the order of `--help`.
pub const SECTIONS: &[Section] = &[
    Section {
        title: "Member",
        flags: &[
            flag("name", Text, "default", Works, "Name of this member."),
            flag("data-dir", Text, "", Works, "Directory of this member's data; ${name}.etcd when empty."),
            flag("wal-dir", Text, "", Works, "Directory of the write-ahead log, apart from the data directory."),
            flag(
                "snapshot-count",
                Uint,
                "10000",
                Inherent,
                "Entries between snapshots; checkpoints go by the bytes of the log here.",
            ),
            flag("heartbeat-interval", Uint, "100", Works, "Milliseconds between heartbeats of a leader."),
            flag("election-timeout", Uint, "1000", Works, "Milliseconds without a leader before an election."),
            flag(
                "initial-election-tick-advance",
                Bool,
                "true",
                Works,
                "Shorten the first election timeout after start.",
            ),
            flag("listen-peer-urls", Urls, "http://localhost:2380", Works, "URLs to listen on for other members."),
            flag(
                "listen-client-urls",
                Urls,
                "http://localhost:2379",
                Works,
                "URLs to listen on for clients: gRPC, and HTTP unless listen-client-http-urls is given.",
            ),
            flag(
                "listen-client-http-urls",
                Urls,
                "",
                Works,
                "URLs to listen on for HTTP alone; listen-client-urls then serves gRPC alone.",
            ),
            flag(
                "max-snapshots",
                Uint,
                "5",
                Inherent,
                "Deprecated. Old checkpoints are removed as soon as they are not needed.",
            ),
            flag(
                "max-wals",
                Uint,
                "5",
                Inherent,
                "Write-ahead log files to keep; here they go as soon as a checkpoint covers them.",
            ),
            flag("memory-mlock", Bool, "false", Idle, "Keep the process's memory from being swapped."),
            flag(
                "quota-backend-bytes",
                Int,
                "0",
                Works,
                "Logical bytes at which writes are refused; 0 is 2 GiB, negative is no limit.",
            ),
            flag("backend-bbolt-freelist-type", Text, "map", Inherent, "Accepted; there is no such file here."),
            flag("backend-batch-interval", Duration, "0s", Inherent, "Accepted; there is no such batch here."),
            flag("backend-batch-limit", Int, "0", Inherent, "Accepted; there is no such batch here."),
            flag("max-txn-ops", Uint, "128", Works, "Operations allowed in one transaction."),
            flag("max-request-bytes", Uint, "1572864", Works, "Bytes allowed in one write request."),
            flag(
                "max-concurrent-streams",
                Uint,
                "4294967295",
                Works,
                "Calls a client connection may have open at once.",
            ),
            flag("grpc-keepalive-min-time", Duration, "5s", Works, "Shortest time between pings of a client."),
            flag(
                "grpc-keepalive-interval",
                Duration,
                "2h0m0s",
                Works,
                "Time between pings to a client connection; 0 is 2h.",
            ),
            flag(
                "grpc-keepalive-timeout",
                Duration,
                "20s",
                Works,
                "Time to wait for the answer to a ping before closing; 0 is 20s.",
            ),
            flag("socket-reuse-port", Bool, "false", Idle, "Set SO_REUSEPORT on listeners."),
            flag("socket-reuse-address", Bool, "false", Idle, "Set SO_REUSEADDR on listeners."),
            flag("enable-grpc-gateway", Bool, "true", Works, "Serve the JSON gateway."),
            flag("raft-read-timeout", Duration, "5s", Works, "Read timeout of connections between members."),
            flag("raft-write-timeout", Duration, "5s", Works, "Write timeout of connections between members."),
            flag(
                "feature-gates",
                Text,
                "",
                Inherent,
                "Comma-separated gate=bool pairs; what they turn on is always so here.",
            ),
        ],
    },
    Section {
        title: "Clustering",
        flags: &[
            flag(
                "initial-advertise-peer-urls",
                Urls,
                "http://localhost:2380",
                Works,
                "Peer URLs of this member told to the others.",
            ),
            flag(
                "initial-cluster",
                Text,
                "default=http://localhost:2380",
                Works,
                "name=peer-url pairs of all first members.",
            ),
            flag(
                "initial-cluster-state",
                Choice(&["new", "existing"]),
                "new",
                Works,
                "'new' for a first start, 'existing' to join.",
            ),
            flag("initial-cluster-token", Text, "etcd-cluster", Works, "Keeps clusters made of the same URLs apart."),
            flag(
                "advertise-client-urls",
                Urls,
                "http://localhost:2379",
                Works,
                "Client URLs of this member told to clients.",
            ),
            flag("discovery-token", Text, "", Works, "Discovery: token of the cluster to form."),
            flag(
                "discovery-endpoints",
                List,
                "",
                Works,
                "Discovery: endpoints of an etcd where the first members meet.",
            ),
            flag("discovery-dial-timeout", Duration, "2s", Works, "Discovery: timeout to connect."),
            flag("discovery-request-timeout", Duration, "5s", Works, "Discovery: timeout of a request."),
            flag("discovery-keepalive-time", Duration, "2s", Works, "Discovery: time between pings."),
            flag("discovery-keepalive-timeout", Duration, "6s", Works, "Discovery: timeout of a ping."),
            flag("discovery-insecure-transport", Bool, "true", Works, "Discovery: no TLS."),
            flag("discovery-insecure-skip-tls-verify", Bool, "false", Works, "Discovery: do not verify the server."),
            flag("discovery-cert", Text, "", Works, "Discovery: client certificate file."),
            flag("discovery-key", Text, "", Works, "Discovery: client key file."),
            flag("discovery-cacert", Text, "", Works, "Discovery: CA file."),
            flag("discovery-user", Text, "", Works, "Discovery: user[:password]."),
            flag("discovery-password", Text, "", Works, "Discovery: password."),
            flag(
                "discovery-fallback",
                Choice(&["exit", "proxy"]),
                "exit",
                Works,
                "What to do when discovery fails; only 'exit' exists.",
            ),
            flag("discovery-srv", Text, "", Works, "DNS domain whose SRV records name the first members."),
            flag("discovery-srv-name", Text, "", Works, "Suffix of the service name asked for in DNS."),
            flag("strict-reconfig-check", Bool, "true", Works, "Refuse membership changes that would lose quorum."),
            flag("pre-vote", Bool, "true", Works, "Ask before an election whether it could be won."),
            flag(
                "auto-compaction-retention",
                Text,
                "0",
                Works,
                "How much history automatic compaction keeps: hours, a time as 30m, or revisions; 0 is all.",
            ),
            flag(
                "auto-compaction-mode",
                Choice(&["periodic", "revision"]),
                "periodic",
                Works,
                "Whether auto-compaction-retention is a time or a number of revisions.",
            ),
            flag("v2-deprecation", Text, "write-only", Inherent, "Deprecated; the value is ignored."),
        ],
    },
    Section {
        title: "Security",
        flags: &[
            flag("cert-file", Text, "", Works, "Certificate file of the client port."),
            flag("key-file", Text, "", Works, "Key file of the client port."),
            flag("client-cert-auth", Bool, "false", Works, "Require client certificates."),
            flag(
                "client-cert-file",
                Text,
                "",
                Inherent,
                "Checked, and not used: this member is no client of its own port.",
            ),
            flag(
                "client-key-file",
                Text,
                "",
                Inherent,
                "Checked, and not used: this member is no client of its own port.",
            ),
            flag("client-crl-file", Text, "", Works, "Revoked client certificates."),
            flag("client-cert-allowed-hostname", List, "", Works, "Host names allowed in client certificates."),
            flag("trusted-ca-file", Text, "", Works, "CA file of the client port."),
            flag("auto-tls", Bool, "false", Works, "Client port with a generated certificate."),
            flag("peer-cert-file", Text, "", Works, "Certificate file of the peer port."),
            flag("peer-key-file", Text, "", Works, "Key file of the peer port."),
            flag("peer-client-cert-auth", Bool, "false", Works, "Require certificates of members."),
            flag("peer-client-cert-file", Text, "", Works, "Certificate used towards other members."),
            flag("peer-client-key-file", Text, "", Works, "Key used towards other members."),
            flag("peer-trusted-ca-file", Text, "", Works, "CA file of the peer port."),
            flag("peer-cert-allowed-cn", List, "", Works, "Common names allowed in members' certificates."),
            flag("peer-cert-allowed-hostname", List, "", Works, "Host names allowed in members' certificates."),
            flag("peer-auto-tls", Bool, "false", Works, "Peer port with a generated certificate."),
            flag("self-signed-cert-validity", Uint, "1", Works, "Years a generated certificate is valid."),
            flag("peer-crl-file", Text, "", Works, "Revoked certificates of members."),
            flag(
                "peer-skip-client-san-verification",
                Bool,
                "false",
                Works,
                "Take members' certificates that are not for the address they call from.",
            ),
            flag("cipher-suites", List, "", Works, "TLS cipher suites allowed, by Go's names."),
            flag("cors", List, "*", Works, "Origins allowed for cross-origin requests."),
            flag("host-whitelist", List, "*", Works, "Host names accepted from HTTP clients without TLS."),
            flag("tls-min-version", Text, "TLS1.2", Works, "Lowest TLS version: TLS1.2 or TLS1.3."),
            flag("tls-max-version", Text, "", Works, "Highest TLS version; empty is the highest there is."),
        ],
    },
    Section {
        title: "Auth",
        flags: &[
            flag(
                "auth-token",
                Text,
                "simple",
                Works,
                "Tokens that users get: 'simple', or 'jwt,sign-method=...,priv-key=...,pub-key=...,ttl=...'.",
            ),
            flag(
                "bcrypt-cost",
                Uint,
                "10",
                Works,
                "Cost of hashing a password: from 4 to 31, each twice the one before.",
            ),
            flag("auth-token-ttl", Uint, "300", Works, "Seconds a token lives after its last use."),
        ],
    },
    Section {
        title: "Profiling and Monitoring",
        flags: &[
            flag("enable-pprof", Bool, "false", Idle, "Serve profiles at /debug/pprof/."),
            flag(
                "metrics",
                Choice(&["basic", "extensive"]),
                "basic",
                Works,
                "Level of detail of metrics: extensive adds how long calls take, by method.",
            ),
            flag("listen-metrics-urls", Urls, "", Works, "URLs to listen on for metrics and health alone."),
        ],
    },
    Section {
        title: "Logging",
        flags: &[
            flag("logger", Choice(&["zap"]), "zap", Works, "Shape of the log; only 'zap' exists."),
            flag("log-outputs", List, "default", Works, "stderr, stdout, systemd/journal or file paths."),
            flag("log-level", Level, "info", Works, "Lowest level written: debug, info, warn, error, panic or fatal."),
            flag("log-format", Choice(&["json", "console"]), "json", Works, "json or console."),
            flag("enable-log-rotation", Bool, "false", Works, "Begin the log file anew when it is full."),
            flag(
                "log-rotation-config-json",
                Text,
                "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}",
                Works,
                "How a log file is rotated.",
            ),
            flag("warning-unary-request-duration", Duration, "300ms", Works, "A request that took longer is logged."),
        ],
    },
    Section {
        title: "Distributed tracing",
        flags: &[
            flag("enable-distributed-tracing", Bool, "false", Idle, "Send traces."),
            flag("distributed-tracing-address", Text, "localhost:4317", Inherent, "Where traces go."),
            flag("distributed-tracing-service-name", Text, "etcd", Inherent, "Service name in traces."),
            flag("distributed-tracing-instance-id", Text, "", Inherent, "Instance id in traces."),
            flag("distributed-tracing-sampling-rate", Int, "0", Inherent, "Traces per million requests."),
        ],
    },
    Section {
        title: "Features",
        flags: &[
            flag("corrupt-check-time", Duration, "0s", Idle, "Time between comparisons of members' hashes."),
            flag("compact-hash-check-time", Duration, "1m0s", Idle, "Time between comparisons of compaction hashes."),
            flag("compaction-batch-limit", Int, "1000", Inherent, "Revisions reclaimed in one slice of a compaction."),
            flag(
                "compaction-sleep-interval",
                Duration,
                "10ms",
                Inherent,
                "Pause between slices of a compaction; there is none here.",
            ),
            flag(
                "watch-progress-notify-interval",
                Duration,
                "10m0s",
                Works,
                "Time between progress notifications of a quiet watcher.",
            ),
            flag(
                "warning-apply-duration",
                Duration,
                "100ms",
                Works,
                "A request that took longer is logged, with what took the time.",
            ),
            flag(
                "bootstrap-defrag-threshold-megabytes",
                Uint,
                "0",
                Inherent,
                "Defragment at start when this much would be freed; never needed here.",
            ),
            flag("max-learners", Int, "1", Works, "Learners allowed in the cluster."),
            flag(
                "snapshot-catchup-entries",
                Uint,
                "5000",
                Inherent,
                "Entries kept for a slow member; they go by bytes here.",
            ),
            flag("downgrade-check-time", Duration, "5s", Idle, "Time between checks of a downgrade."),
        ],
    },
    Section {
        title: "Unsafe feature",
        flags: &[
            flag("force-new-cluster", Bool, "false", Works, "Start alone from this data, dropping all other members."),
            flag("unsafe-no-fsync", Bool, "false", Works, "Never sync: data is lost when the machine stops."),
        ],
    },
    Section {
        title: OURS,
        flags: &[
            flag("audit-log", Text, "", Works, "File that gets a line for each call that changes something, by whom."),
            flag("audit-log-reads", Bool, "false", Works, "The audit log tells of reads, too."),
            flag(
                "console",
                Choice(&["auto", "off", "read-only", "read-write"]),
                "auto",
                Works,
                "Page at /ui/ on the client port: off, read-only or read-write; auto is read-only while only this machine can reach it, else off.",
            ),
            flag(
                "nospace-alarm-clears",
                Bool,
                "true",
                Works,
                "End the NOSPACE alarm once a tenth of the quota is free; false: it waits for 'etcdctl alarm disarm', as in etcd.",
            ),
            flag(
                "stalled-leader-steps-down",
                Bool,
                "true",
                Works,
                "Let another member lead when the disk of this one stands still for two election timeouts.",
            ),
            flag(
                "stay-awake",
                Bool,
                "true",
                Works,
                "Keep a processor from sleeping while a client waits for one write after another.",
            ),
        ],
    },
    Section {
        title: "Other",
        flags: &[
            flag("config-file", Text, "", Works, "YAML or JSON file that replaces all flags and variables."),
            flag("version", Bool, "false", Works, "Print the version and exit."),
        ],
    },
];

/// The flag with this name, which the program knows to be there.
pub(super) fn find(name: &str) -> &'static Flag {
    let mut all = SECTIONS.iter().flat_map(|section| section.flags);
    all.find(|flag| flag.name == name).expect("the program asks only for flags of its table")
}

/// Flags of long ago that are taken with any value or none and do nothing (F-14).
pub const LEGACY: &[Flag] = &[
    flag("cluster-active-size", Text, "", Ignored, ""),
    flag("cluster-remove-delay", Text, "", Ignored, ""),
    flag("cluster-sync-interval", Text, "", Ignored, ""),
    flag("config", Text, "", Ignored, ""),
    flag("force", Text, "", Ignored, ""),
    flag("max-result-buffer", Text, "", Ignored, ""),
    flag("max-retry-attempts", Text, "", Ignored, ""),
    flag("peer-heartbeat-interval", Text, "", Ignored, ""),
    flag("peer-election-timeout", Text, "", Ignored, ""),
    flag("retry-interval", Text, "", Ignored, ""),
    flag("snapshot", Text, "", Ignored, ""),
    flag("v", Text, "", Ignored, ""),
    flag("vv", Text, "", Ignored, ""),
    flag("test.coverprofile", Text, "", Ignored, ""),
    flag("test.outputdir", Text, "", Ignored, ""),
];

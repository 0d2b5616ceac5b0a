//! Defines every flag of etcd 3.7 and of Cetera. Parsing, environment variables and `--help-all` use this table.

use super::{Effect, Flag, Kind};
use Effect::{Active, Ignored, NoEffect, Unused};
use Kind::{Bool, Choice, Duration, Int, Level, List, Text, Uint, Urls};

const fn flag(name: &'static str, kind: Kind, default: &'static str, effect: Effect, help: &'static str) -> Flag {
    Flag { name, kind, default, effect, help }
}

/// A group of flags in `--help-all`.
pub struct Section {
    pub title: &'static str,
    pub flags: &'static [Flag],
}

/// The heading of the flags that etcd does not have.
pub const CETERA_ONLY: &str = "Cetera only";

/// All flags, in display order.
pub const SECTIONS: &[Section] = &[
    Section {
        title: "Member",
        flags: &[
            flag("name", Text, "default", Active, "Name of this member, unique within the cluster."),
            flag("data-dir", Text, "", Active, "Path to the data directory. Defaults to ${name}.etcd."),
            flag("wal-dir", Text, "", Active, "Separate directory for the write-ahead log."),
            flag("snapshot-count", Uint, "10000", Unused, "Ignored: checkpoints depend on log size, not entry count."),
            flag("heartbeat-interval", Uint, "100", Active, "Interval between leader heartbeats, in milliseconds."),
            flag("election-timeout", Uint, "1000", Active, "Milliseconds without a leader before an election starts."),
            flag("initial-election-tick-advance", Bool, "true", Active, "Shorten the first election timeout."),
            flag("listen-peer-urls", Urls, "http://localhost:2380", Active, "URLs to listen on for peer traffic."),
            flag(
                "listen-client-urls",
                Urls,
                "http://localhost:2379",
                Active,
                "URLs to listen on for gRPC clients, and for HTTP unless --listen-client-http-urls is set.",
            ),
            flag(
                "listen-client-http-urls",
                Urls,
                "",
                Active,
                "URLs to listen on for HTTP clients. If set, --listen-client-urls serves only gRPC.",
            ),
            flag("max-snapshots", Uint, "5", Unused, "Deprecated and ignored: unneeded checkpoints are deleted."),
            flag("max-wals", Uint, "5", Unused, "Ignored: log files are deleted once a checkpoint covers them."),
            flag("memory-mlock", Bool, "false", NoEffect, "Lock the process's memory to prevent swapping."),
            flag(
                "quota-backend-bytes",
                Int,
                "0",
                Active,
                "Logical size in bytes above which writes are rejected. 0 means 2 GiB; negative means no limit.",
            ),
            flag("backend-bbolt-freelist-type", Text, "map", Unused, "Ignored: Cetera does not use bbolt."),
            flag("backend-batch-interval", Duration, "0s", Unused, "Ignored: Cetera does not use bbolt."),
            flag("backend-batch-limit", Int, "0", Unused, "Ignored: Cetera does not use bbolt."),
            flag("max-txn-ops", Uint, "128", Active, "Maximum number of operations in a transaction."),
            flag("max-request-bytes", Uint, "1572864", Active, "Maximum size of a write request, in bytes."),
            flag(
                "max-concurrent-streams",
                Uint,
                "4294967295",
                Active,
                "Maximum concurrent RPCs per client connection.",
            ),
            flag("grpc-keepalive-min-time", Duration, "5s", Active, "Minimum interval between a client's pings."),
            flag(
                "grpc-keepalive-interval",
                Duration,
                "2h0m0s",
                Active,
                "Interval between pings to a client. 0 resets both the interval and the timeout to their defaults.",
            ),
            flag(
                "grpc-keepalive-timeout",
                Duration,
                "20s",
                Active,
                "Time to wait for a ping response before disconnecting. 0 resets both the interval and the timeout.",
            ),
            flag("socket-reuse-port", Bool, "false", NoEffect, "Set SO_REUSEPORT on listeners."),
            flag("socket-reuse-address", Bool, "false", NoEffect, "Set SO_REUSEADDR on listeners."),
            flag("enable-grpc-gateway", Bool, "true", Active, "Serve the JSON API, which the web console needs."),
            flag("raft-read-timeout", Duration, "5s", Active, "Read timeout for peer connections; at least 5s."),
            flag("raft-write-timeout", Duration, "5s", Active, "Write timeout for peer connections; at least 5s."),
            flag(
                "feature-gates",
                Text,
                "",
                Unused,
                "Comma-separated gate=bool pairs. Validated, but no gate has an effect.",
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
                Active,
                "URLs at which other members reach this member.",
            ),
            flag(
                "initial-cluster",
                Text,
                "default=http://localhost:2380",
                Active,
                "Initial members, as comma-separated name=peer-url pairs.",
            ),
            flag(
                "initial-cluster-state",
                Choice(&["new", "existing"]),
                "new",
                Active,
                "Use 'new' to bootstrap a cluster, or 'existing' to join one.",
            ),
            flag(
                "initial-cluster-token",
                Text,
                "etcd-cluster",
                Active,
                "Token that distinguishes clusters bootstrapped with the same URLs.",
            ),
            flag(
                "advertise-client-urls",
                Urls,
                "http://localhost:2379",
                Active,
                "URLs at which clients reach this member.",
            ),
            flag("discovery-token", Text, "", Active, "Token that identifies this cluster to the discovery service."),
            flag(
                "discovery-endpoints",
                List,
                "",
                Active,
                "Endpoints of the etcd cluster used as the discovery service.",
            ),
            flag("discovery-dial-timeout", Duration, "2s", Active, "Timeout for connecting to the discovery service."),
            flag("discovery-request-timeout", Duration, "5s", Active, "Timeout for each discovery request."),
            flag(
                "discovery-keepalive-time",
                Duration,
                "2s",
                Active,
                "Interval between pings to the discovery service.",
            ),
            flag("discovery-keepalive-timeout", Duration, "6s", Active, "Timeout for pings to the discovery service."),
            flag("discovery-insecure-transport", Bool, "true", Active, "Connect to the discovery service without TLS."),
            flag(
                "discovery-insecure-skip-tls-verify",
                Bool,
                "false",
                Active,
                "Do not verify the discovery service's certificate.",
            ),
            flag("discovery-cert", Text, "", Active, "Client certificate file for the discovery service."),
            flag("discovery-key", Text, "", Active, "Client private key file for the discovery service."),
            flag("discovery-cacert", Text, "", Active, "CA file for verifying the discovery service."),
            flag("discovery-user", Text, "", Active, "User for the discovery service, as name[:password]."),
            flag("discovery-password", Text, "", Active, "Password for the discovery service."),
            flag(
                "discovery-fallback",
                Choice(&["exit", "proxy"]),
                "exit",
                Active,
                "Action if discovery fails. Only 'exit' is supported.",
            ),
            flag("discovery-srv", Text, "", Active, "DNS domain whose SRV records list the initial members."),
            flag("discovery-srv-name", Text, "", Active, "Suffix for the service name in SRV lookups."),
            flag("strict-reconfig-check", Bool, "true", Active, "Reject membership changes that would lose quorum."),
            flag("pre-vote", Bool, "true", Active, "Start an election only if a quorum would vote for this member."),
            flag(
                "auto-compaction-retention",
                Text,
                "0",
                Active,
                "History to keep: hours, a duration such as 30m, or a revision count. 0 disables automatic compaction.",
            ),
            flag(
                "auto-compaction-mode",
                Choice(&["periodic", "revision"]),
                "periodic",
                Active,
                "Unit of --auto-compaction-retention: 'periodic' for time, or 'revision'.",
            ),
            flag("v2-deprecation", Text, "write-only", Unused, "Deprecated and ignored."),
        ],
    },
    Section {
        title: "Security",
        flags: &[
            flag("cert-file", Text, "", Active, "TLS certificate file for the client port."),
            flag("key-file", Text, "", Active, "TLS private key file for the client port."),
            flag("client-cert-auth", Bool, "false", Active, "Require clients to present a trusted certificate."),
            flag("client-cert-file", Text, "", Unused, "Validated but unused: a member never connects to itself."),
            flag("client-key-file", Text, "", Unused, "Validated but unused: a member never connects to itself."),
            flag("client-crl-file", Text, "", Active, "Revocation list (CRL) file for client certificates."),
            flag("client-cert-allowed-hostname", List, "", Active, "Hostnames allowed in client certificates."),
            flag("trusted-ca-file", Text, "", Active, "CA file for verifying client certificates."),
            flag("auto-tls", Bool, "false", Active, "Generate a self-signed certificate for the client port."),
            flag("peer-cert-file", Text, "", Active, "TLS certificate file for the peer port."),
            flag("peer-key-file", Text, "", Active, "TLS private key file for the peer port."),
            flag("peer-client-cert-auth", Bool, "false", Active, "Require peers to present a trusted certificate."),
            flag("peer-client-cert-file", Text, "", Active, "Certificate file for outgoing peer connections."),
            flag("peer-client-key-file", Text, "", Active, "Private key file for outgoing peer connections."),
            flag("peer-trusted-ca-file", Text, "", Active, "CA file for verifying peer certificates."),
            flag("peer-cert-allowed-cn", List, "", Active, "Common names allowed in peer certificates."),
            flag("peer-cert-allowed-hostname", List, "", Active, "Hostnames allowed in peer certificates."),
            flag("peer-auto-tls", Bool, "false", Active, "Generate a self-signed certificate for the peer port."),
            flag("self-signed-cert-validity", Uint, "1", Active, "Lifetime of generated certificates, in years."),
            flag("peer-crl-file", Text, "", Active, "Revocation list (CRL) file for peer certificates."),
            flag(
                "peer-skip-client-san-verification",
                Bool,
                "false",
                Active,
                "Accept a peer certificate that does not match the peer's source address.",
            ),
            flag(
                "cipher-suites",
                List,
                "",
                Active,
                "Allowed TLS cipher suites, as a comma-separated list of Go names.",
            ),
            flag("cors", List, "*", Active, "Origins allowed to make cross-origin requests."),
            flag("host-whitelist", List, "*", Active, "Hostnames accepted in HTTP requests without TLS."),
            flag("tls-min-version", Text, "TLS1.2", Active, "Minimum TLS version: TLS1.2 or TLS1.3."),
            flag("tls-max-version", Text, "", Active, "Maximum TLS version. Defaults to the newest supported."),
        ],
    },
    Section {
        title: "Auth",
        flags: &[
            flag(
                "auth-token",
                Text,
                "simple",
                Active,
                "Token type: 'simple' or 'jwt,sign-method=...,priv-key=...,pub-key=...,ttl=...'.",
            ),
            flag("bcrypt-cost", Uint, "10", Active, "Password hashing cost, 4 to 31. Each step doubles the time."),
            flag("auth-token-ttl", Uint, "300", Active, "Seconds after its last use that a simple token expires."),
        ],
    },
    Section {
        title: "Profiling and Monitoring",
        flags: &[
            flag("enable-pprof", Bool, "false", NoEffect, "Serve profiling data at /debug/pprof/."),
            flag(
                "metrics",
                Choice(&["basic", "extensive"]),
                "basic",
                Active,
                "Metrics detail: 'basic', or 'extensive' to add latency histograms by method.",
            ),
            flag("listen-metrics-urls", Urls, "", Active, "Additional URLs that serve only metrics and health checks."),
        ],
    },
    Section {
        title: "Logging",
        flags: &[
            flag("logger", Choice(&["zap"]), "zap", Active, "Logger type. Only 'zap' is supported."),
            flag("log-outputs", List, "default", Active, "Log destinations: stderr, stdout, systemd/journal or files."),
            flag("log-level", Level, "info", Active, "Minimum log level: debug, info, warn, error, panic or fatal."),
            flag("log-format", Choice(&["json", "console"]), "json", Active, "Log format: json or console."),
            flag("enable-log-rotation", Bool, "false", Active, "Rotate the log file when it reaches its size limit."),
            flag(
                "log-rotation-config-json",
                Text,
                "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}",
                Active,
                "Log rotation settings, as JSON. maxsize is in MiB and maxage in days.",
            ),
            flag("warning-unary-request-duration", Duration, "300ms", Active, "Log unary requests slower than this."),
        ],
    },
    Section {
        title: "Distributed tracing",
        flags: &[
            flag("enable-distributed-tracing", Bool, "false", NoEffect, "Export distributed traces."),
            flag("distributed-tracing-address", Text, "localhost:4317", Unused, "Ignored: Cetera exports no traces."),
            flag("distributed-tracing-service-name", Text, "etcd", Unused, "Ignored: Cetera exports no traces."),
            flag("distributed-tracing-instance-id", Text, "", Unused, "Ignored: Cetera exports no traces."),
            flag("distributed-tracing-sampling-rate", Int, "0", Unused, "Ignored: Cetera exports no traces."),
        ],
    },
    Section {
        title: "Features",
        flags: &[
            flag("corrupt-check-time", Duration, "0s", NoEffect, "Interval between corruption checks."),
            flag("compact-hash-check-time", Duration, "1m0s", NoEffect, "Interval between compaction hash checks."),
            flag("compaction-batch-limit", Int, "1000", Unused, "Ignored: Cetera sizes compaction batches itself."),
            flag("compaction-sleep-interval", Duration, "10ms", Unused, "Ignored: compaction does not pause."),
            flag(
                "watch-progress-notify-interval",
                Duration,
                "10m0s",
                Active,
                "Interval between progress notifications to an idle watch.",
            ),
            flag(
                "warning-apply-duration",
                Duration,
                "100ms",
                Active,
                "Log requests slower than this, with a breakdown by phase.",
            ),
            flag(
                "bootstrap-defrag-threshold-megabytes",
                Uint,
                "0",
                Unused,
                "Ignored: Cetera needs no defragmentation.",
            ),
            flag("max-learners", Int, "1", Active, "Maximum number of learners in the cluster."),
            flag("snapshot-catchup-entries", Uint, "5000", Unused, "Ignored: log retention depends on size."),
            flag("downgrade-check-time", Duration, "5s", NoEffect, "Interval between downgrade status checks."),
        ],
    },
    Section {
        title: "Unsafe feature",
        flags: &[
            flag("force-new-cluster", Bool, "false", Active, "Keep the data but remove all other members."),
            flag("unsafe-no-fsync", Bool, "false", Active, "Disable fsync. A machine crash can lose data."),
        ],
    },
    Section {
        title: CETERA_ONLY,
        flags: &[
            flag("audit-log", Text, "", Active, "File that records each change and the user who requested it."),
            flag("audit-log-reads", Bool, "false", Active, "Also record reads in the audit log."),
            flag(
                "console",
                Choice(&["auto", "off", "read-only", "read-write"]),
                "auto",
                Active,
                "Web console at /ui/: off, read-only, read-write, or auto (read-only if all client listeners are \
                 on loopback, otherwise off).",
            ),
            flag(
                "nospace-alarm-clears",
                Bool,
                "true",
                Active,
                "Clear the NOSPACE alarm once 10% of the quota is free. If false, use 'etcdctl alarm disarm'.",
            ),
            flag(
                "stalled-leader-steps-down",
                Bool,
                "true",
                Active,
                "Give up leadership if the disk stalls for two election timeouts.",
            ),
            flag("stay-awake", Bool, "true", Active, "Keep a CPU awake during sequential writes to cut latency."),
        ],
    },
    Section {
        title: "Other",
        flags: &[
            flag(
                "config-file",
                Text,
                "",
                Active,
                "YAML or JSON file that replaces all flags and environment variables.",
            ),
            flag("version", Bool, "false", Active, "Print the version and exit."),
        ],
    },
];

/// Returns the flag with this name. Panics if there is none.
pub(super) fn find(name: &str) -> &'static Flag {
    let mut all = SECTIONS.iter().flat_map(|section| section.flags);
    all.find(|flag| flag.name == name).expect("the flag is defined in the table")
}

/// Obsolete flags that accept any value, or none, and have no effect (F-14).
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

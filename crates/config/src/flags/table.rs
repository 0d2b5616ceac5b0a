//! Defines every flag of etcd 3.7 and of Cetera. Parsing, `--help-all` and the flag reference use this table.

use cetera_formats::Unit;

use super::{Effect, Flag, Kind};
use Kind::{Bool, Choice, Duration, Int, Level, List, Period, Size, Text, Uint, Urls};

const fn flag(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
    Flag { name, kind, default, effect: Effect::Active, help, unit: None }
}

const fn unused(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
    Flag { name, kind, default, effect: Effect::Unused, help, unit: None }
}

const fn no_effect(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
    Flag { name, kind, default, effect: Effect::NoEffect, help, unit: None }
}

const fn legacy(name: &'static str) -> Flag {
    Flag { name, kind: Text, default: "", effect: Effect::Ignored, help: "", unit: None }
}

impl Flag {
    const fn counts(self, unit: Unit) -> Flag {
        Flag { unit: Some(unit), ..self }
    }
}

/// A group of flags in `--help-all`.
pub struct Section {
    pub title: &'static str,
    pub flags: &'static [Flag],
}

/// The heading of the flags that etcd does not have.
pub(crate) const CETERA_ONLY: &str = "Cetera only";

/// All flags, in display order.
pub const SECTIONS: &[Section] = &[
    Section {
        title: "Member",
        flags: &[
            flag("name", Text, "default", "Name of this member, unique within the cluster."),
            flag("data-dir", Text, "", "Path to the data directory. Defaults to ${name}.etcd."),
            flag("wal-dir", Text, "", "Separate directory for the write-ahead log."),
            unused("snapshot-count", Uint, "10000", "Ignored: checkpoints depend on log size, not entry count."),
            flag("heartbeat-interval", Uint, "100", "Interval between leader heartbeats, in milliseconds.")
                .counts(Unit::Milliseconds),
            flag("election-timeout", Uint, "1000", "Milliseconds without a leader before an election starts.")
                .counts(Unit::Milliseconds),
            flag("initial-election-tick-advance", Bool, "true", "Shorten the first election timeout."),
            flag("listen-peer-urls", Urls, "http://localhost:2380", "URLs to listen on for peer traffic."),
            flag(
                "listen-client-urls",
                Urls,
                "http://localhost:2379",
                "URLs to listen on for gRPC clients, and for HTTP unless --listen-client-http-urls is set.",
            ),
            flag(
                "listen-client-http-urls",
                Urls,
                "",
                "URLs to listen on for HTTP clients. If set, --listen-client-urls serves only gRPC.",
            ),
            unused("max-snapshots", Uint, "5", "Deprecated and ignored: unneeded checkpoints are deleted."),
            unused("max-wals", Uint, "5", "Ignored: log files are deleted once a checkpoint covers them."),
            no_effect("memory-mlock", Bool, "false", "Lock the process's memory to prevent swapping."),
            flag(
                "quota-backend-bytes",
                Int,
                "0",
                "Logical size in bytes above which writes are rejected. 0 means 2 GiB; negative means no limit.",
            )
            .counts(Unit::Bytes),
            unused("backend-bbolt-freelist-type", Text, "map", "Ignored: Cetera does not use bbolt."),
            unused("backend-batch-interval", Duration, "0s", "Ignored: Cetera does not use bbolt."),
            unused("backend-batch-limit", Int, "0", "Ignored: Cetera does not use bbolt."),
            flag("max-txn-ops", Uint, "128", "Maximum number of operations in a transaction."),
            flag("max-request-bytes", Uint, "1572864", "Maximum size of a write request, in bytes.")
                .counts(Unit::Bytes),
            flag("max-concurrent-streams", Uint, "4294967295", "Maximum concurrent RPCs per client connection."),
            flag("grpc-keepalive-min-time", Duration, "5s", "Minimum interval between a client's pings."),
            flag(
                "grpc-keepalive-interval",
                Duration,
                "2h0m0s",
                "Interval between pings to a client. 0 resets both the interval and the timeout to their defaults.",
            ),
            flag(
                "grpc-keepalive-timeout",
                Duration,
                "20s",
                "Time to wait for a ping response before disconnecting. 0 resets both the interval and the timeout.",
            ),
            flag("socket-reuse-port", Bool, "false", "Set SO_REUSEPORT on listeners."),
            unused("socket-reuse-address", Bool, "false", "Ignored: listeners always have SO_REUSEADDR."),
            flag("enable-grpc-gateway", Bool, "true", "Serve the JSON API, which the web console needs."),
            flag("raft-read-timeout", Duration, "5s", "Read timeout for peer connections; at least 5s."),
            flag("raft-write-timeout", Duration, "5s", "Write timeout for peer connections; at least 5s."),
            unused("feature-gates", Text, "", "Comma-separated gate=bool pairs. Validated, but no gate has an effect."),
        ],
    },
    Section {
        title: "Clustering",
        flags: &[
            flag(
                "initial-advertise-peer-urls",
                Urls,
                "http://localhost:2380",
                "URLs at which other members reach this member.",
            ),
            flag(
                "initial-cluster",
                Text,
                "default=http://localhost:2380",
                "Initial members, as comma-separated name=peer-url pairs.",
            ),
            flag(
                "initial-cluster-state",
                Choice(&["new", "existing", "auto"]),
                "new",
                "Use 'auto' to bootstrap, join or replace this member as needed, 'new' to bootstrap a cluster, or \
                 'existing' to join one.",
            ),
            flag(
                "initial-cluster-token",
                Text,
                "etcd-cluster",
                "Token that distinguishes clusters bootstrapped with the same URLs.",
            ),
            flag("advertise-client-urls", Urls, "http://localhost:2379", "URLs at which clients reach this member."),
            flag("discovery-token", Text, "", "Token that identifies this cluster to the discovery service."),
            flag("discovery-endpoints", List, "", "Endpoints of the etcd cluster used as the discovery service."),
            flag("discovery-dial-timeout", Duration, "2s", "Timeout for connecting to the discovery service."),
            flag("discovery-request-timeout", Duration, "5s", "Timeout for each discovery request."),
            flag("discovery-keepalive-time", Duration, "2s", "Interval between pings to the discovery service."),
            flag("discovery-keepalive-timeout", Duration, "6s", "Timeout for pings to the discovery service."),
            flag("discovery-insecure-transport", Bool, "true", "Connect to the discovery service without TLS."),
            flag(
                "discovery-insecure-skip-tls-verify",
                Bool,
                "false",
                "Do not verify the discovery service's certificate.",
            ),
            flag("discovery-cert", Text, "", "Client certificate file for the discovery service."),
            flag("discovery-key", Text, "", "Client private key file for the discovery service."),
            flag("discovery-cacert", Text, "", "CA file for verifying the discovery service."),
            flag("discovery-user", Text, "", "User for the discovery service, as name[:password]."),
            flag("discovery-password", Text, "", "Password for the discovery service."),
            flag(
                "discovery-fallback",
                Choice(&["exit", "proxy"]),
                "exit",
                "Action if discovery fails. Only 'exit' is supported.",
            ),
            flag("discovery-srv", Text, "", "DNS domain whose SRV records list the initial members."),
            flag("discovery-srv-name", Text, "", "Suffix for the service name in SRV lookups."),
            flag("strict-reconfig-check", Bool, "true", "Reject membership changes that would lose quorum."),
            flag("pre-vote", Bool, "true", "Start an election only if a quorum would vote for this member."),
            flag(
                "auto-compaction-retention",
                Text,
                "0",
                "History to keep: hours, a duration such as 30m, or a revision count. 0 disables automatic compaction.",
            ),
            flag(
                "auto-compaction-mode",
                Choice(&["periodic", "revision"]),
                "periodic",
                "Unit of --auto-compaction-retention: 'periodic' for time, or 'revision'.",
            ),
            unused("v2-deprecation", Text, "write-only", "Deprecated and ignored."),
        ],
    },
    Section {
        title: "Security",
        flags: &[
            flag("cert-file", Text, "", "TLS certificate file for the client port."),
            flag("key-file", Text, "", "TLS private key file for the client port."),
            flag("client-cert-auth", Bool, "false", "Require clients to present a trusted certificate."),
            unused("client-cert-file", Text, "", "Validated but unused: a member never connects to itself."),
            unused("client-key-file", Text, "", "Validated but unused: a member never connects to itself."),
            flag("client-crl-file", Text, "", "Revocation list (CRL) file for client certificates."),
            flag("client-cert-allowed-hostname", List, "", "Hostnames allowed in client certificates."),
            flag("trusted-ca-file", Text, "", "CA file for verifying client certificates."),
            flag("auto-tls", Bool, "false", "Generate a self-signed certificate for the client port."),
            flag("peer-cert-file", Text, "", "TLS certificate file for the peer port."),
            flag("peer-key-file", Text, "", "TLS private key file for the peer port."),
            flag("peer-client-cert-auth", Bool, "false", "Require peers to present a trusted certificate."),
            flag("peer-client-cert-file", Text, "", "Certificate file for outgoing peer connections."),
            flag("peer-client-key-file", Text, "", "Private key file for outgoing peer connections."),
            flag("peer-trusted-ca-file", Text, "", "CA file for verifying peer certificates."),
            flag("peer-cert-allowed-cn", List, "", "Common names allowed in peer certificates."),
            flag("peer-cert-allowed-hostname", List, "", "Hostnames allowed in peer certificates."),
            flag("peer-auto-tls", Bool, "false", "Generate a self-signed certificate for the peer port."),
            flag("self-signed-cert-validity", Uint, "1", "Lifetime of generated certificates, in years.")
                .counts(Unit::Years),
            flag("peer-crl-file", Text, "", "Revocation list (CRL) file for peer certificates."),
            flag(
                "peer-skip-client-san-verification",
                Bool,
                "false",
                "Accept a peer certificate that does not match the peer's source address.",
            ),
            flag("cipher-suites", List, "", "Allowed TLS cipher suites, as a comma-separated list of Go names."),
            flag("cors", List, "*", "Origins allowed to make cross-origin requests."),
            flag("host-whitelist", List, "*", "Hostnames accepted in HTTP requests without TLS."),
            flag("tls-min-version", Text, "TLS1.2", "Minimum TLS version: TLS1.2 or TLS1.3."),
            flag("tls-max-version", Text, "", "Maximum TLS version. Defaults to the newest supported."),
        ],
    },
    Section {
        title: "Auth",
        flags: &[
            flag(
                "auth-token",
                Text,
                "simple",
                "Token type: 'simple' or 'jwt,sign-method=...,priv-key=...,pub-key=...,ttl=...'.",
            ),
            flag("bcrypt-cost", Uint, "10", "Password hashing cost, 4 to 31. Each step doubles the time."),
            flag("auth-token-ttl", Uint, "300", "Seconds after its last use that a simple token expires.")
                .counts(Unit::Seconds),
        ],
    },
    Section {
        title: "Profiling and Monitoring",
        flags: &[
            no_effect("enable-pprof", Bool, "false", "Serve profiling data at /debug/pprof/."),
            flag(
                "metrics",
                Text,
                "basic",
                "Metrics detail: 'basic', or 'extensive' to add latency histograms by method.",
            ),
            flag("listen-metrics-urls", Urls, "", "Additional URLs that serve only metrics and health checks."),
        ],
    },
    Section {
        title: "Logging",
        flags: &[
            flag("logger", Choice(&["zap"]), "zap", "Logger type. Only 'zap' is supported."),
            flag("log-outputs", List, "default", "Log destinations: stderr, stdout, systemd/journal or files."),
            flag("log-level", Level, "info", "Minimum log level: debug, info, warn, error, panic or fatal."),
            flag("log-format", Choice(&["json", "console"]), "json", "Log format: json or console."),
            flag("enable-log-rotation", Bool, "false", "Rotate the log file when it reaches its size limit."),
            flag(
                "log-rotation-config-json",
                Text,
                "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}",
                "Log rotation settings, as JSON. maxsize is in MiB and maxage in days.",
            ),
            flag("warning-unary-request-duration", Duration, "300ms", "Log unary requests slower than this."),
        ],
    },
    Section {
        title: "Distributed tracing",
        flags: &[
            flag("enable-distributed-tracing", Bool, "false", "Export OpenTelemetry traces of requests."),
            flag(
                "distributed-tracing-address",
                Text,
                "localhost:4317",
                "Collector that receives OTLP over gRPC, as HOST:PORT or unix:PATH.",
            ),
            flag(
                "distributed-tracing-service-name",
                Text,
                "etcd",
                "Service name in traces. Use the same one for all members.",
            ),
            flag(
                "distributed-tracing-instance-id",
                Text,
                "",
                "Instance ID in traces. Use a different one for each member.",
            ),
            flag(
                "distributed-tracing-sampling-rate",
                Int,
                "0",
                "Requests per million to trace, of those without a trace context. The others follow their caller.",
            ),
        ],
    },
    Section {
        title: "Features",
        flags: &[
            no_effect("corrupt-check-time", Duration, "0s", "Interval between corruption checks."),
            no_effect("compact-hash-check-time", Duration, "1m0s", "Interval between compaction hash checks."),
            unused("compaction-batch-limit", Int, "1000", "Ignored: Cetera sizes compaction batches itself."),
            unused("compaction-sleep-interval", Duration, "10ms", "Ignored: compaction does not pause."),
            flag(
                "watch-progress-notify-interval",
                Duration,
                "10m0s",
                "Interval between progress notifications to an idle watch.",
            ),
            flag(
                "warning-apply-duration",
                Duration,
                "100ms",
                "Log requests slower than this, with a breakdown by phase.",
            ),
            unused("bootstrap-defrag-threshold-megabytes", Uint, "0", "Ignored: Cetera needs no defragmentation.")
                .counts(Unit::Mebibytes),
            flag("max-learners", Int, "1", "Maximum number of learners in the cluster."),
            unused("snapshot-catchup-entries", Uint, "5000", "Ignored: log retention depends on size."),
            no_effect("downgrade-check-time", Duration, "5s", "Interval between downgrade status checks."),
        ],
    },
    Section {
        title: "Unsafe feature",
        flags: &[
            flag("force-new-cluster", Bool, "false", "Keep the data but remove all other members."),
            flag("unsafe-no-fsync", Bool, "false", "Disable fsync. A machine crash can lose data."),
        ],
    },
    Section {
        title: CETERA_ONLY,
        flags: &[
            flag(
                "allow-managed-data-dir",
                Bool,
                "false",
                "Convert or create a data directory that RKE2, K3s or Gardener's etcd-backup-restore has managed. \
                 They fail on Cetera's data or delete it, so remove them first.",
            ),
            flag("audit-log", Text, "", "File that records each change and the user who requested it."),
            flag("audit-log-reads", Bool, "false", "Also record reads in the audit log."),
            flag(
                "backup-url",
                Text,
                "",
                "Back up continuously to file:///DIR or s3://BUCKET/PREFIX[?endpoint=URL&region=REGION]. Use the same \
                 URL on all members. S3 credentials come from the AWS_* variables.",
            ),
            flag("backup-key-file", Text, "", "File with the age keys that the backup is encrypted to."),
            flag(
                "backup-allow-plaintext",
                Bool,
                "false",
                "Continue an encrypted backup without encryption if --backup-key-file is not set.",
            ),
            flag(
                "backup-auto-restore",
                Bool,
                "false",
                "With --initial-cluster-state=auto, restore the backup if every member is empty, instead of waiting.",
            ),
            flag(
                "backup-retention",
                Period,
                "168h0m0s",
                "How far back the backup can be restored, such as 36h or 30d. 0 keeps everything.",
            ),
            flag(
                "backup-interval",
                Period,
                "5s",
                "Interval between uploads of the log. Losing all members loses about this much of the latest writes.",
            ),
            flag("backup-base-interval", Period, "24h0m0s", "Interval between full snapshots in the backup."),
            flag(
                "console",
                Choice(&["auto", "off", "read-only", "read-write"]),
                "auto",
                "Web console at /ui/: off, read-only, read-write, or auto (read-only if all client listeners are \
                 on loopback, otherwise off).",
            ),
            flag(
                "initial-cluster-bootstrap",
                Bool,
                "true",
                "With --initial-cluster-state=auto, create an empty cluster if every member is empty and there is no \
                 backup. Set it to false once the cluster exists.",
            ),
            flag(
                "initial-cluster-replaces",
                Text,
                "",
                "Hexadecimal ID of a cluster whose data is abandoned. Permits bootstrapping an empty cluster while its \
                 members still run at addresses in --initial-cluster, or still dial this member. Needs a new --initial-cluster-token.",
            ),
            flag(
                "restore-key-file",
                Text,
                "",
                "File with the private keys of the archive at --restore-url, if it is encrypted.",
            ),
            flag(
                "restore-snapshot",
                Text,
                "",
                "Like --restore-url, but start from a snapshot file, given as a path or as s3://BUCKET/KEY.",
            ),
            flag(
                "restore-to-time",
                Text,
                "",
                "Restore --restore-url as it was at this RFC 3339 time, instead of its latest state.",
            ),
            flag(
                "restore-url",
                Text,
                "",
                "With --initial-cluster-state=auto, start a new cluster from this backup archive instead of empty. \
                 Ignored if any member has data, or if --initial-cluster-bootstrap is false.",
            ),
            flag(
                "memory-limit",
                Size,
                "auto",
                "Memory limit, such as 512MiB or 2GB. Near it, large requests are queued or rejected. auto uses \
                 the cgroup's limit; 0 means no limit.",
            ),
            flag(
                "threads",
                Uint,
                "0",
                "Number of CPUs to size the thread pools for, up to 256. Threads start only when the load needs them. \
                 0 uses the available CPUs, within the limits on memory and threads.",
            ),
            flag(
                "compact-when-full",
                Bool,
                "false",
                "Compact the oldest history when the quota is nearly used up, whatever the retention.",
            ),
            flag(
                "compression",
                // Helm and other YAML tools turn an unquoted `on` into `true`.
                Choice(&["on", "off", "true", "false"]),
                "off",
                "Compress the values that this member stores and sends to other members. Once compression has \
                 started on any member, releases before 0.2.0 cannot run in the cluster.",
            ),
            flag(
                "nospace-alarm-clears",
                Bool,
                "true",
                "Clear the NOSPACE alarm once 10% of the quota is free. If false, use 'etcdctl alarm disarm'.",
            ),
            flag(
                "root-password-file",
                Text,
                "",
                "File with a password for root. If authentication is disabled at startup, the member sets it and \
                 enables authentication before it serves clients.",
            ),
            flag(
                "stalled-leader-steps-down",
                Bool,
                "true",
                "Transfer leadership if the disk is slow and another member's is much faster.",
            ),
            flag(
                "leader-priority",
                Int,
                "0",
                "Preference for this member as the leader. Among healthy members that reach equally many others, the \
                 highest leads. May be negative.",
            ),
            flag(
                "read-replica",
                Bool,
                "false",
                "With --initial-cluster-state=auto, join as a member that serves clients but never votes.",
            ),
            flag(
                "max-learners-before-upgrade",
                Int,
                "-1",
                "The --max-learners of a migration under version 0.1.0. Set it only if startup asks for it.",
            ),
        ],
    },
    Section {
        title: "Other",
        flags: &[
            flag("config-file", Text, "", "YAML or JSON file that replaces all flags and environment variables."),
            flag("version", Bool, "false", "Print the version and exit."),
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
    legacy("cluster-active-size"),
    legacy("cluster-remove-delay"),
    legacy("cluster-sync-interval"),
    legacy("config"),
    legacy("force"),
    legacy("max-result-buffer"),
    legacy("max-retry-attempts"),
    legacy("peer-heartbeat-interval"),
    legacy("peer-election-timeout"),
    legacy("retry-interval"),
    legacy("snapshot"),
    legacy("v"),
    legacy("vv"),
    legacy("test.coverprofile"),
    legacy("test.outputdir"),
];

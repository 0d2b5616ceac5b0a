//! Lists every condition with its code, its words and its effect on each signal. Codes are stable.

use super::{FAULT_TOLERANCE, Row, Scope, Severity, WRITE_AHEAD_LOG};

/// Defines the conditions together with their rows, so that neither can exist without the other.
macro_rules! conditions {
    ($($name:ident = $code:literal => $row:expr,)*) => {
        /// Something about a member or a cluster that an operator may need to know.
        #[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
        #[non_exhaustive]
        pub enum Condition {
            $($name,)*
        }

        impl Condition {
            pub const ALL: &[Condition] = &[$(Condition::$name,)*];

            pub fn code(self) -> &'static str {
                match self {
                    $(Condition::$name => $code,)*
                }
            }

            pub fn row(self) -> &'static Row {
                match self {
                    $(Condition::$name => &const { $row },)*
                }
            }
        }
    };
}

const _: () = assert!(Condition::ALL.len() <= u128::BITS as usize);

const NOTICE: Row = Row {
    severity: Severity::Notice,
    scope: Scope::Member,
    message: "",
    remedy: "",
    rationale: "",
    degrades: false,
    needs_restart: false,
    readyz: None,
    health: None,
    waivers: &[],
    is_not_serving: false,
    error: None,
    supervisor: None,
    withholds_keys: false,
    doubts_data: false,
    is_stale: false,
    is_unreliable: false,
    is_silent: false,
    lacks_space: false,
};
const WARNING: Row = Row { severity: Severity::Warning, ..NOTICE };
const DEGRADING: Row = Row { degrades: true, ..WARNING };
const CRITICAL: Row = Row { severity: Severity::Critical, ..DEGRADING };
const OUT_OF_SERVICE: Row = Row { is_not_serving: true, is_unreliable: true, is_silent: true, ..CRITICAL };
const OTHER_HISTORY: Row = Row {
    readyz: Some(("linearizable_read", "CLUSTER HISTORY CONFLICT")),
    health: Some("CLUSTER HISTORY CONFLICT"),
    error: Some("etcdserver: unhealthy cluster: other members belong to a different cluster history"),
    withholds_keys: true,
    ..OUT_OF_SERVICE
};
const FENCED: Row = Row {
    readyz: Some(("linearizable_read", "etcdserver: unhealthy cluster")),
    health: Some("RANGE ERROR:etcdserver: unhealthy cluster"),
    waivers: &["serializable=true"],
    error: Some("etcdserver: unhealthy cluster: the data is corrupt or has diverged"),
    withholds_keys: true,
    is_silent: false,
    ..OUT_OF_SERVICE
};
const LEADERLESS: Row = Row {
    scope: Scope::Summarized,
    health: Some("RAFT NO LEADER"),
    waivers: &["serializable=true"],
    error: Some("etcdserver: no leader"),
    supervisor: Some("Waiting for a quorum"),
    is_unreliable: true,
    ..NOTICE
};
const NO_SPACE: Row = Row {
    health: Some("DISK FULL"),
    waivers: &["exclude=NOSPACE", "serializable=true"],
    error: Some("etcdserver: mvcc: database space exceeded: the disk is nearly full"),
    is_unreliable: true,
    lacks_space: true,
    ..CRITICAL
};
const UNFIT_DISK: Option<(&str, &str)> =
    Some((FAULT_TOLERANCE, "this member's disk hangs, is full or is much slower than another's"));

conditions! {
    DirectoryLost = "directory_lost" => Row {
        message: "Its data directory was deleted, moved or replaced, so it rejects writes.",
        remedy: "Unless other members have the data, run `etcdctl snapshot save` against it before you stop it. \
            If they have a quorum, replace it.",
        rationale: "A restart could lose the last copy of the data.",
        readyz: Some((WRITE_AHEAD_LOG, "DATA DIRECTORY LOST")),
        health: Some("DATA DIRECTORY LOST"),
        error: Some("etcdserver: unhealthy cluster: the data directory is lost"),
        supervisor: Some("The data directory is gone; save a snapshot before a restart"),
        ..OUT_OF_SERVICE
    },
    LogFull = "log_full" => Row {
        message: "Its disk is full, so it has stopped writing.",
        remedy: "Free some space; it then restarts itself.",
        rationale: "An earlier restart may fail.",
        readyz: Some((WRITE_AHEAD_LOG, "WRITE-AHEAD LOG FAILED")),
        health: Some("WRITE-AHEAD LOG FAILED"),
        error: Some("etcdserver: unhealthy cluster: the write-ahead log has no space"),
        supervisor: Some("The disk is full; free some space"),
        lacks_space: true,
        ..OUT_OF_SERVICE
    },
    LogFailed = "log_failed" => Row {
        message: "Its write-ahead log has failed.",
        remedy: "Check its disk, and restart it.",
        needs_restart: true,
        readyz: Some((WRITE_AHEAD_LOG, "WRITE-AHEAD LOG FAILED")),
        health: Some("WRITE-AHEAD LOG FAILED"),
        error: Some("etcdserver: unhealthy cluster: the write-ahead log has failed"),
        supervisor: Some("The write-ahead log has failed; restart this member"),
        ..OUT_OF_SERVICE
    },
    Outdated = "outdated" => Row {
        message: "Its data is older than that of its backup or its peers, so it serves nothing.",
        remedy: "Follow the recovery guide.",
        supervisor: Some("This member's data is outdated; see the log"),
        ..OTHER_HISTORY
    },
    Isolated = "isolated" => Row {
        message: "Its data is from a different cluster history.",
        remedy: "Follow the recovery guide.",
        supervisor: Some("No quorum within this member's cluster history; see the log"),
        ..OTHER_HISTORY
    },
    CorruptAlarm = "corrupt_alarm" => Row {
        message: "The CORRUPT alarm blocks writes.",
        remedy: "Run `etcdctl alarm list`, and follow the recovery guide.",
        scope: Scope::Summarized,
        readyz: Some(("data_corruption", "alarm activated: CORRUPT")),
        health: Some("ALARM CORRUPT"),
        waivers: &["exclude=CORRUPT"],
        doubts_data: true,
        ..CRITICAL
    },
    NoSpaceAlarm = "nospace_alarm" => Row {
        message: "The NOSPACE alarm blocks writes.",
        remedy: "Delete keys and compact, or raise --quota-backend-bytes.",
        rationale: "Members stay ready, so that deletes can reach them.",
        scope: Scope::Summarized,
        health: Some("ALARM NOSPACE"),
        waivers: &["exclude=NOSPACE"],
        ..CRITICAL
    },
    UnknownAlarm = "unknown_alarm" => Row {
        message: "An alarm of an unknown type is active.",
        remedy: "Run `etcdctl alarm disarm`.",
        scope: Scope::Summarized,
        health: Some("ALARM UNKNOWN"),
        ..DEGRADING
    },
    Removed = "removed" => Row {
        message: "NAME is running, but is not a member of this cluster.",
        rationale: "It closes its client ports.",
        scope: Scope::Summarized,
        supervisor: Some("Removed from the cluster"),
        is_unreliable: true,
        ..NOTICE
    },
    Reverted = "reverted" => Row {
        message: "Its data is an old copy.",
        remedy: "It replaces itself if the other members have a quorum.",
        readyz: Some(("linearizable_read", "the data is an old copy")),
        health: Some("STALE MEMBER:the data is an old copy"),
        waivers: &["serializable=true"],
        error: Some("etcdserver: unhealthy cluster: the data is an old copy"),
        ..OUT_OF_SERVICE
    },
    FencedMigrating = "fenced_migrating" => Row {
        message: "Its data differs from at least one other member's.",
        remedy: "See its log.",
        supervisor: Some("Fenced during the migration from etcd; see the log"),
        doubts_data: true,
        ..FENCED
    },
    Fenced = "fenced" => Row {
        message: "Its data is corrupt or has diverged.",
        remedy: "The leader repairs it with a snapshot.",
        supervisor: Some("Waiting for a repair from the leader"),
        ..FENCED
    },
    Corrupt = "corrupt" => Row {
        message: "Some of its data is corrupt.",
        remedy: "See its log, and follow the recovery guide.",
        rationale: "It keeps serving the data that is intact.",
        error: Some("etcdserver: unhealthy cluster: some data is corrupt"),
        doubts_data: true,
        is_unreliable: true,
        ..CRITICAL
    },
    Disputed = "disputed" => Row {
        message: "Its data differs from another member's.",
        remedy: "No member is repaired until a majority agrees. Start any voter that is down. If the CORRUPT alarm \
            follows, see the recovery guide.",
        rationale: "No majority has decided which member is right.",
        error: Some("etcdserver: unhealthy cluster: the data differs from another member's"),
        doubts_data: true,
        ..CRITICAL
    },
    ClusterConflict = "cluster_conflict" => Row {
        message: "It is in conflict with peers in its --initial-cluster, which run a different cluster with a quorum, \
            so clients can write to two separate stores.",
        remedy: "If only this member was restored, stop it, move its data aside and replace it. If each member is a \
            cluster of its own, first save a snapshot of each, because their writes differ. Then restore them all \
            from one snapshot with the full --initial-cluster. Otherwise, stop the other cluster, or correct \
            --initial-cluster. Its log names the peer.",
        rationale: "It keeps serving and stays ready, because it may be the first member of a deliberate restore.",
        health: Some("CLUSTER CONFLICT"),
        waivers: &["serializable=true"],
        error: Some("etcdserver: unhealthy cluster: the configured peers run a different cluster"),
        ..CRITICAL
    },
    MembershipDisputed = "membership_disputed" => Row {
        message: "It disagrees with another member about the membership.",
        remedy: "Follow the recovery guide.",
        rationale: "No majority has decided which member is right.",
        error: Some("etcdserver: unhealthy cluster: members disagree about the membership"),
        ..CRITICAL
    },
    NoLeader = "no_leader" => Row {
        message: "NAME is running, but is not connected to the leader.",
        remedy: "If that lasts, check the network and DNS.",
        severity: Severity::Critical,
        degrades: true,
        readyz: Some(("linearizable_read", "no leader")),
        is_not_serving: true,
        is_stale: true,
        ..LEADERLESS
    },
    Electing = "electing" => Row {
        message: "NAME has had no leader for less than an election timeout.",
        rationale: "Requests wait for the election.",
        ..LEADERLESS
    },
    SnapshotSpace = "snapshot_space" => Row {
        message: "It needs a snapshot, which does not fit on its disk beside the old store. Clients should use other \
            members.",
        remedy: "Enlarge the volume, or remove other files from it.",
        rationale: "The old store is kept until the new one is complete. The status gives the bytes needed.",
        readyz: UNFIT_DISK,
        is_silent: true,
        ..NO_SPACE
    },
    DiskBehind = "disk_behind" => Row {
        message: "Its disk is full, so it has stopped following the leader. Clients should use other members.",
        remedy: "Enlarge the volume, or remove other files from it.",
        rationale: "Deleting keys does not help, because it would have to store the earlier writes first.",
        readyz: UNFIT_DISK,
        is_silent: true,
        ..NO_SPACE
    },
    Stale = "stale" => Row {
        message: "NAME cannot confirm that it has applied every committed write.",
        remedy: "If that lasts, check its load, its disk and its connection to the leader.",
        rationale: "It still renews leases, because those do not depend on its log.",
        scope: Scope::Summarized,
        readyz: Some(("linearizable_read", "this member cannot keep up with the leader or cannot reach it")),
        health: Some("STALE MEMBER:this member cannot keep up with the leader or cannot reach it"),
        waivers: &["serializable=true"],
        is_not_serving: true,
        error: Some("etcdserver: unhealthy cluster: this member cannot keep up with the leader or cannot reach it"),
        supervisor: Some("Cannot keep up with the leader or cannot reach it"),
        is_stale: true,
        is_unreliable: true,
        ..DEGRADING
    },
    DiskFullAlone = "disk_full_alone" => Row {
        message: "Its disk is nearly full, so it will fall behind if writes continue.",
        remedy: "Free some space, or enlarge the volume.",
        rationale: "A quorum of the other voters has room, and can take its clients.",
        readyz: UNFIT_DISK,
        ..NO_SPACE
    },
    DiskFull = "disk_full" => Row {
        message: "Its disk is nearly full, so it rejects writes.",
        remedy: "Free some space, or enlarge the volume. If keys fill it, delete some and compact.",
        rationale: "No quorum of voters has room. Members stay ready, so that deletes can reach them.",
        ..NO_SPACE
    },
    QuotaFull = "quota_full" => Row {
        message: "Its quota is used up, so it rejects writes.",
        remedy: "Delete keys and compact, or raise --quota-backend-bytes.",
        rationale: "The next write raises the NOSPACE alarm.",
        ..CRITICAL
    },
    DiskStalled = "disk_stalled" => Row {
        message: "Its disk hangs or is very slow, so it does not help a quorum.",
        remedy: "Check the disk.",
        rationale: "It keeps serving, because the other voters commit without it.",
        readyz: UNFIT_DISK,
        error: Some("etcdserver: unhealthy cluster: the disk is much slower than another member's"),
        is_unreliable: true,
        ..DEGRADING
    },
    DiskHung = "disk_hung" => Row {
        message: "A sync takes longer than a request may, so writes that need this member time out.",
        remedy: "Repair or replace the disk.",
        rationale: "If all disks hang, the members stay ready and serve reads, but `endpoint health` times out.",
        error: Some("etcdserver: unhealthy cluster: the disk hangs"),
        is_unreliable: true,
        is_silent: true,
        ..CRITICAL
    },
    DiskSlow = "disk_slow" => Row {
        message: "Its disk is slow.",
        remedy: "The cluster runs at the speed of its fastest majority.",
        ..DEGRADING
    },
    Learner = "learner" => Row {
        message: "NAME is a learner.",
        remedy: "To let it vote, run `etcdctl member promote MEMBER_ID`.",
        rationale: "As in etcd, it rejects most RPCs, including those of gRPC health and `endpoint health`.",
        scope: Scope::Summarized,
        readyz: Some(("non_learner", "not supported for learner")),
        ..NOTICE
    },
    Unsettled = "unsettled" => Row {
        message: "NAME has just started, and lacks connections that a quorum would need if another voter stopped.",
        remedy: "If that lasts, start the missing voters, or check the network and DNS.",
        rationale: "This holds up a rolling restart.",
        scope: Scope::Summarized,
        readyz: Some((FAULT_TOLERANCE, "this member has not yet connected to enough voters")),
        ..NOTICE
    },
    CutOff = "cut_off" => Row {
        message: "NAME cannot reach a voter that it would need for a quorum if the leader stopped.",
        remedy: "Check the network and DNS.",
        rationale: "This holds up a rolling restart.",
        scope: Scope::Summarized,
        readyz: Some((FAULT_TOLERANCE, "this member has lost its connection to a running voter")),
        ..DEGRADING
    },
    FileUnusable = "file_unusable" => Row {
        message: "It cannot load a file that it needs at startup, so it would not survive a restart.",
        remedy: "Repair the file before you restart it.",
        rationale: "It keeps serving and stays ready, so that a rollout can repair the file.",
        ..DEGRADING
    },
    CertificateExpired = "certificate_expired" => Row {
        message: "A certificate of NAME has expired, so new connections that need it fail.",
        remedy: "Replace the file; no restart is needed.",
        scope: Scope::Summarized,
        ..CRITICAL
    },
    CertificateExpiring = "certificate_expiring" => Row {
        message: "A certificate of NAME expires soon.",
        remedy: "Replace the file; no restart is needed.",
        scope: Scope::Summarized,
        ..WARNING
    },
    BackupUnrestored = "backup_unrestored" => Row {
        message: "Another cluster owns its backup archive. This cluster started empty, so it serves none of that data.",
        remedy: "If it should have that data, save a snapshot of any new writes that you need, stop every member, move \
            their data aside, and restore the backup as in the recovery guide. Otherwise, give this cluster a new \
            --backup-url.",
        rationale: "It keeps serving and stays ready, because it may be a new cluster with a wrong --backup-url.",
        ..CRITICAL
    },
    BackupFailing = "backup_failing" => Row {
        message: "Its backup is failing, and it keeps retrying.",
        remedy: "Its log names the cause.",
        ..DEGRADING
    },
    BackupForeign = "backup_foreign" => Row {
        message: "Another cluster owns its backup archive, so a restore without --timeline returns that cluster's \
            data.",
        remedy: "Even if that cluster is gone, give this one a new --backup-url.",
        ..DEGRADING
    },
    BackupAmbiguous = "backup_ambiguous" => Row {
        message: "A copy of this cluster has written to its backup archive, so a restore fails without --timeline.",
        remedy: "Even if the copy is gone, give this cluster a new --backup-url.",
        ..DEGRADING
    },
    BackupMissing = "backup_missing" => Row {
        message: "Its earlier backup archive is missing from --backup-url, so the leader starts a new one there.",
        remedy: "Mount the backup volume. If the earlier archive is gone for good, delete `timelines/missing.txt` \
            from the new one.",
        ..WARNING
    },
    BackupBehind = "backup_behind" => Row {
        message: "Its backup is overdue, so a restore would not return the latest writes.",
        remedy: "Check the speed of the backup store, and run `cetera backup verify`.",
        ..WARNING
    },
    AutoRestoreBlocked = "auto_restore_blocked" => Row {
        message: "An automatic restore would fail on this member.",
        remedy: "The status names the obstacle.",
        ..DEGRADING
    },
    BackupStopped = "backup_stopped" => Row {
        message: "NAME leads but lacks --backup-url, so nothing is archived.",
        remedy: "Give it the flag, or run `etcdctl move-leader` to choose a member that has it.",
        scope: Scope::Summarized,
        ..DEGRADING
    },
    CompactionStopped = "compaction_stopped" => Row {
        message: "NAME leads but lacks --auto-compaction-retention, so nothing is compacted.",
        remedy: "Give it the flag, or run `etcdctl move-leader` to choose a member that has it.",
        scope: Scope::Summarized,
        ..WARNING
    },
    QuotaFilling = "quota_filling" => Row {
        message: "NAME has used most of its quota, or soon will.",
        remedy: "Delete keys and compact, or raise --quota-backend-bytes.",
        scope: Scope::Summarized,
        ..WARNING
    },
    DiskFilling = "disk_filling" => Row {
        message: "The disk of NAME will soon be full.",
        remedy: "Free some space, or enlarge the disk.",
        scope: Scope::Summarized,
        ..WARNING
    },
    RestoreSpace = "restore_space" => Row {
        message: "The disk of NAME is too small to restore the store and keep accepting writes, because a restore \
            writes it uncompressed.",
        remedy: "Enlarge the disk.",
        scope: Scope::Summarized,
        ..WARNING
    },
    LimitRejecting = "limit_rejecting" => Row {
        message: "A limit is rejecting requests.",
        remedy: "Reduce the load, or raise the limit that the status names.",
        ..WARNING
    },
    TracingFailing = "tracing_failing" => Row {
        message: "Its trace collector is unreachable, too slow or rejecting spans. Requests are not affected.",
        remedy: "Check the collector at --distributed-tracing-address, or sample fewer requests.",
        ..WARNING
    },
    ClusterUnrecorded = "cluster_unrecorded" => Row {
        message: "It cannot record in the release's ConfigMap that the cluster exists, so members that all lose \
            their volumes would start empty.",
        remedy: "Its log names the cause.",
        ..DEGRADING
    },
    StatefulSetUnusable = "statefulset_unusable" => Row {
        message: "It is denied access to its Kubernetes release, or the StatefulSet's ordinals do not start at 0, so \
            it cannot hold a rollout or shrink the cluster.",
        remedy: "Its log names the cause.",
        ..DEGRADING
    },
    RolloutHeld = "rollout_held" => Row {
        message: "It is holding back the rollout of any update to the StatefulSet until every member is up.",
        remedy: "If a member needs an update to recover, see \"Upgrade and roll back\" in the manual's page on \
            Kubernetes.",
        ..DEGRADING
    },
    PasswordDiffers = "password_differs" => Row {
        message: "Root's password is not the one in its Secret.",
        remedy: "Run `etcdctl --user root:OLD_PASSWORD user passwd root`, or correct the Secret.",
        ..DEGRADING
    },
    NoQuorum = "no_quorum" => Row {
        message: "No write can commit.",
        remedy: "The status names the missing members, and says how to recover.",
        scope: Scope::Cluster,
        ..CRITICAL
    },
    HistoryConflict = "history_conflict" => Row {
        message: "PAIR have data from different clusters or histories.",
        remedy: "Either side may have the data that you want, so keep both, and follow the recovery guide for a \
            history conflict.",
        scope: Scope::Cluster,
        ..CRITICAL
    },
    MemberDown = "member_down" => Row {
        message: "NAME is down.",
        remedy: "Start it again; if its data is lost, --initial-cluster-state=auto replaces it. If it is already \
            running, check its log, its disk and its network. If it is gone for good, run \
            `etcdctl member remove MEMBER_ID`.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    ReplicaDown = "replica_down" => Row {
        message: "The read replica NAME is down or unreachable, which does not affect the quorum.",
        remedy: "Start it again. If it is already running, check its log, its disk and its network. If it is gone for \
            good, run `etcdctl member remove MEMBER_ID`.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    MemberBehind = "member_behind" => Row {
        message: "NAME is behind.",
        remedy: "The leader is sending it the missing data.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    MemberOutpaced = "member_outpaced" => Row {
        message: "NAME is behind, and either its lag is growing or the leader had to discard log entries that it \
            still needed.",
        remedy: "If this lasts, it cannot keep up: reduce the writes until it has caught up, or give it a faster \
            disk or network. If the leader's disk is nearly full, free some space there.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    MemberJoining = "member_joining" => Row {
        message: "NAME has joined as a learner.",
        remedy: "The leader will promote it once it has caught up.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    MemberUnchecked = "member_unchecked" => Row {
        message: "NAME is connected, but does not respond to a new connection, so its health is unknown.",
        remedy: "If that lasts, check the peer certificates, the network and DNS before you restart any member.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    MemberTooOld = "member_too_old" => Row {
        message: "NAME runs a release older than OLDEST_PEER, so members with a release after OLDEST_PEER refuse it.",
        remedy: "If those members have a quorum, upgrade it. Otherwise, restart them on its release, and \
            upgrade the whole cluster to OLDEST_PEER first.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    LinkDown = "link_down" => Row {
        message: "PAIR are not connected.",
        remedy: "If that lasts, check the network and DNS.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    LinkStalled = "link_stalled" => Row {
        message: "The link between PAIR carries heartbeats, but no log entries.",
        remedy: "If that lasts, check the MTU along the path, and any firewall or proxy between the two.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    EndpointsDisagree = "endpoints_disagree" => Row {
        message: "An endpoint does not respond, reports a problem or belongs to another cluster.",
        remedy: "Check that endpoint, and correct --endpoints.",
        scope: Scope::Cluster,
        ..DEGRADING
    },
    FlagsDiffer = "flags_differ" => Row {
        message: "NAME lacks a backup or compaction flag that another voter has.",
        remedy: "Give all voters the same flags.",
        rationale: "This is normal during a rolling restart that changes the flags.",
        scope: Scope::Cluster,
        ..WARNING
    },
    MemberWaiting = "member_waiting" => Row {
        message: "NAME has no data, and does not ask to join.",
        remedy: "The status says what it waits for.",
        scope: Scope::Cluster,
        ..NOTICE
    },
    Replica = "replica" => Row {
        message: "NAME is a read replica, and is up to date.",
        scope: Scope::Cluster,
        ..NOTICE
    },
    Compression = "compression" => Row {
        message: "NAME compresses its data, or is waiting to start.",
        scope: Scope::Cluster,
        ..NOTICE
    },
    Migrating = "migrating" => Row {
        message: "A migration from etcd is in progress, so members are not replaced automatically.",
        remedy: "See `cetera migrate status`.",
        scope: Scope::Cluster,
        ..NOTICE
    },
    Growth = "growth" => Row {
        message: "One prefix accounts for most of the store or its growth.",
        remedy: "`cetera du` and `cetera top` show more.",
        scope: Scope::Cluster,
        ..NOTICE
    },
}

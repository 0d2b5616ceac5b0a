groups:
  - name: cetera
    rules:
      - alert: CeteraNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
      - alert: CeteraMemberDown
        expr: up{job="cetera"} == 0
        for: 1m
      - alert: CeteraAlarm
        expr: etcd_debugging_server_alarms > 0
      - alert: CeteraDiskLow
        expr: cetera_server_disk_low == 1
      - alert: CeteraQuotaNearlyUsed
        expr: etcd_mvcc_db_total_size_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 5m
      - alert: CeteraMemoryNearlyUsed
        expr: cetera_memory_used_bytes / (cetera_memory_limit_bytes > 0) > 0.75
        for: 5m
      - alert: CeteraMemoryRejections
        expr: rate(cetera_memory_rejections_total[5m]) > 0
        for: 10m
      - alert: CeteraStateWrong
        expr: cetera_server_state_fenced == 1
        for: 5m
      - alert: CeteraHistoryConflict
        expr: cetera_server_foreign_members > 0
        for: 1m
      - alert: CeteraMembershipMismatch
        expr: cetera_server_disagreeing_members > 0
      - alert: CeteraStateUnverified
        expr: cetera_server_unverified_members > 0
        for: 5m
      - alert: CeteraMigrationMismatch
        expr: cetera_migration_mismatched_members > 0
      - alert: CeteraMigrationUnfinished
        expr: cetera_migration_in_progress == 1
        for: 7d
      - alert: CeteraBackupFailing
        expr: cetera_backup_failing == 1
        for: 2m
      - alert: CeteraBackupBehind
        expr: cetera_backup_lag_seconds > 60 and cetera_backup_restorable == 1
        for: 2m
      - alert: CeteraBackupGap
        expr: time() - cetera_backup_last_gap_timestamp_seconds < 3600
      - alert: CeteraBackupUnverified
        expr: time() - cetera_backup_last_verified_timestamp_seconds > 2 * 86400 or cetera_backup_restorable == 0
        for: 1h
      - alert: CeteraPeerLost
        expr: etcd_network_active_peers == 0 and etcd_network_known_peers
        for: 2m
      - alert: CeteraSlowDisk
        expr: max by (job, member_id, member_name) (cetera_server_slow_disk_latency_seconds)
        for: 1m
        annotations:
          summary: "Member {{ $labels.member_name }} ({{ $labels.member_id }}) takes {{ $value | humanizeDuration }} per sync"
      - alert: CeteraMemberStale
        expr: cetera_server_stale == 1 and etcd_server_has_leader == 1
        for: 1m
      - alert: CeteraLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 3
      - alert: CeteraWritesFail
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0.1
        for: 5m
      - alert: CeteraFilesRunOut
        expr: process_open_fds{job="cetera"} / process_max_fds{job="cetera"} > 0.7
        for: 5m

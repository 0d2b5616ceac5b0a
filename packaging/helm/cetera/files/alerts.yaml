# Prometheus alerting rules for Cetera. The manual explains how to install them (monitoring.md), and what to do when
# one fires (alerts.md). Outside the Helm chart, scrape the members in a job named cetera.
groups:
  - name: cetera
    rules:
      # This alert and CeteraWritesFail yield to a condition that names their cause.
      - alert: CeteraNoLeader
        expr: |-
          etcd_server_has_leader == 0
          unless on (job, instance)
          cetera_condition{code=~"directory_lost|log_full|log_failed|disk_hung|outdated|isolated|reverted"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has no leader, so its writes and linearizable reads fail.
          runbook_url: docs/operations/alerts.md#ceteranoleader
      - alert: CeteraMemberDown
        expr: up{job="cetera"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} is down, or Prometheus cannot reach it.
          runbook_url: docs/operations/alerts.md#ceteramemberdown
      # Every release exports cetera_server_stale, so it identifies the members whatever their job is named.
      - alert: CeteraNoTargets
        expr: |-
          (count by (job) (count_over_time(cetera_server_stale[1h])) unless on (job) up)
          or on () (absent(up{job="cetera"}) unless on () cetera_server_stale)
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: >-
            Prometheus finds no member of {{ $labels.job }}, so the whole cluster may be down.
          runbook_url: docs/operations/alerts.md#ceteranotargets
      # Finds a member that is neither scraped nor connected, unless CeteraMemberDown or CeteraNoLeader applies.
      - alert: CeteraMemberMissing
        expr: |-
          count by (job, Remote) (etcd_network_known_peers == 1 and on (job, instance) cetera_server_stale == 0)
          unless on (job, Remote) label_replace(etcd_server_id, "Remote", "$1", "server_id", "(.*)")
          unless on (job, Remote) etcd_network_active_peers == 1
          unless on (job) up{job="cetera"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            Neither Prometheus nor the other members of {{ $labels.job }} find the member with ID {{ $labels.Remote }}.
          runbook_url: docs/operations/alerts.md#ceteramembermissing
      - alert: CeteraAlarm
        expr: etcd_debugging_server_alarms > 0
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} reports that {{ $labels.job }} has a {{ $labels.alarm_type }} alarm, which
            blocks writes.
          runbook_url: docs/operations/alerts.md#ceteraalarm
      - alert: CeteraDiskLow
        expr: cetera_server_disk_low == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has no disk space for writes that add data.
          runbook_url: docs/operations/alerts.md#ceteradisklow
      - alert: CeteraQuotaNearlyUsed
        expr: etcd_mvcc_db_total_size_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its storage
            quota. At 100%, the cluster rejects writes.
          runbook_url: docs/operations/alerts.md#ceteraquotanearlyused
      - alert: CeteraCertificateExpiring
        expr: cetera_tls_certificate_expiring == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            A certificate in the {{ $labels.flag }} of member {{ $labels.instance }} of {{ $labels.job }} expires soon or
            has expired. New connections that need it then fail.
          runbook_url: docs/operations/alerts.md#ceteracertificateexpiring
      - alert: CeteraMemoryNearlyUsed
        expr: cetera_memory_used_bytes / (cetera_memory_limit_bytes > 0) > 0.75
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its memory
            limit.
          runbook_url: docs/operations/alerts.md#ceteramemorynearlyused
      - alert: CeteraMemoryRejections
        expr: rate(cetera_memory_rejections_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} keeps rejecting requests for lack of memory.
          runbook_url: docs/operations/alerts.md#ceteramemoryrejections
      - alert: CeteraStateWrong
        expr: cetera_server_state_fenced == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has corrupt or divergent data that has not been repaired,
            and rejects clients.
          runbook_url: docs/operations/alerts.md#ceterastatewrong
      - alert: CeteraHistoryConflict
        expr: cetera_server_foreign_members > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} ignores peers from another cluster history. Either side
            may have the only copy of the data, so delete nothing.
          runbook_url: docs/operations/alerts.md#ceterahistoryconflict
      - alert: CeteraMembershipMismatch
        expr: cetera_server_disagreeing_members > 0
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} disagrees with a peer about the member list, so the
            cluster may split.
          runbook_url: docs/operations/alerts.md#ceteramembershipmismatch
      - alert: CeteraStateUnverified
        expr: cetera_server_unverified_members > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} cannot confirm that every running peer has the same data.
          runbook_url: docs/operations/alerts.md#ceterastateunverified
      - alert: CeteraMigrationMismatch
        expr: cetera_migration_mismatched_members > 0
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has different data from a peer during a migration from
            etcd. Stop migrating.
          runbook_url: docs/operations/alerts.md#ceteramigrationmismatch
      - alert: CeteraMigrationUnfinished
        expr: cetera_migration_in_progress == 1
        for: 7d
        labels:
          severity: info
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has been migrating from etcd for a week. Automatic repair
            is off until you finalize.
          runbook_url: docs/operations/alerts.md#ceteramigrationunfinished
      - alert: CeteraBackupFailing
        expr: cetera_backup_failing == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} reports that the backup is failing (cause:
            {{ $labels.cause }}). Recent writes may not be restorable.
          runbook_url: docs/operations/alerts.md#ceterabackupfailing
      - alert: CeteraBackupBehind
        expr: cetera_backup_lag_seconds > 60 and cetera_backup_restorable == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} reports that the backup is
            {{ $value | humanizeDuration }} behind.
          runbook_url: docs/operations/alerts.md#ceterabackupbehind
      - alert: CeteraBackupGap
        expr: time() - cetera_backup_last_gap_timestamp_seconds < 3600
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} reports a new gap in the backup, so some past revisions
            cannot be restored.
          runbook_url: docs/operations/alerts.md#ceterabackupgap
      - alert: CeteraBackupUnverified
        expr: time() - cetera_backup_last_verified_timestamp_seconds > 2 * 86400 or cetera_backup_restorable == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} reports that the backup is not restorable, or has not
            been read back for two days.
          runbook_url: docs/operations/alerts.md#ceterabackupunverified
      - alert: CeteraPeerLost
        expr: etcd_network_active_peers == 0 and etcd_network_known_peers
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has no connection to the member with ID
            {{ $labels.Remote }}.
          runbook_url: docs/operations/alerts.md#ceterapeerlost
      - alert: CeteraSlowDisk
        expr: max by (job, member_id, member_name) (cetera_server_slow_disk_latency_seconds)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.member_name }} ({{ $labels.member_id }}) of {{ $labels.job }} has a slow disk, which takes
            {{ $value | humanizeDuration }} per sync.
          runbook_url: docs/operations/alerts.md#ceteraslowdisk
      - alert: CeteraMemberStale
        expr: cetera_server_stale == 1 and etcd_server_has_leader == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} cannot keep up with the leader or cannot reach it, and is
            not ready.
          runbook_url: docs/operations/alerts.md#ceteramemberstale
      - alert: CeteraLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} saw about {{ $value | printf "%.0f" }} leader changes in
            15 minutes. Each one can fail writes in flight.
          runbook_url: docs/operations/alerts.md#ceteraleaderchanges
      - alert: CeteraWritesFail
        expr: |-
          rate(etcd_server_proposals_failed_total[5m]) > 0.1
          unless on (job, instance)
          cetera_condition{code=~"directory_lost|log_full|log_failed|disk_hung|outdated|isolated|reverted"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} fails {{ $value | printf "%.1f" }} writes per second.
          runbook_url: docs/operations/alerts.md#ceterawritesfail
      - alert: CeteraFilesRunOut
        expr: process_open_fds{job="cetera"} / process_max_fds{job="cetera"} > 0.7
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its open-file
            limit, and may soon reject new connections.
          runbook_url: docs/operations/alerts.md#ceterafilesrunout
      # These two report every condition, unless a rule above is already reporting it. They must come last, because they
      # read the results of those rules.
      - alert: CeteraConditionCritical
        expr: |-
          cetera_condition{severity="critical",code!="no_leader"} == 1
          unless (cetera_condition{code=~"nospace_alarm|corrupt_alarm"}
            and on (job, instance) ALERTS{alertname="CeteraAlarm"})
          unless (cetera_condition{code=~"corrupt|disputed"}
            and on (job, instance) ALERTS{alertname="CeteraAlarm",alarm_type="CORRUPT"})
          unless (cetera_condition{code=~"disk_full|disk_full_alone|disk_behind|snapshot_space|log_full"}
            and on (job, instance) ALERTS{alertname="CeteraDiskLow"})
          unless (cetera_condition{code=~"fenced|fenced_migrating|disputed"}
            and on (job, instance) ALERTS{alertname=~"CeteraStateWrong|CeteraMigrationMismatch"})
          unless (cetera_condition{code=~"outdated|isolated"}
            and on (job, instance) ALERTS{alertname="CeteraHistoryConflict"})
          unless (cetera_condition{code="membership_disputed"}
            and on (job, instance) ALERTS{alertname="CeteraMembershipMismatch"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has the condition {{ $labels.code }}. Run
            `cetera status` for the remedy.
          runbook_url: docs/operations/alerts.md#ceteraconditioncritical
      # The delay outlasts the warnings of a rolling restart, such as rollout_held.
      - alert: CeteraConditionWarning
        expr: |-
          cetera_condition{severity="warning"} == 1
          unless (cetera_condition{code="unknown_alarm"}
            and on (job, instance) ALERTS{alertname="CeteraAlarm"})
          unless (cetera_condition{code="stale"}
            and on (job, instance) ALERTS{alertname="CeteraMemberStale"})
          unless (cetera_condition{code="cut_off"}
            and on (job, instance) ALERTS{alertname="CeteraPeerLost"})
          unless (cetera_condition{code=~"disk_slow|disk_stalled"}
            and on (job) ALERTS{alertname="CeteraSlowDisk"})
          unless (cetera_condition{code="disk_filling"}
            and on (job, instance) ALERTS{alertname="CeteraDiskLow"})
          unless (cetera_condition{code="quota_filling"}
            and on (job, instance) ALERTS{alertname="CeteraQuotaNearlyUsed"})
          unless (cetera_condition{code="certificate_expiring"}
            and on (job, instance) ALERTS{alertname="CeteraCertificateExpiring"})
          unless (cetera_condition{code="limit_rejecting"}
            and on (job, instance) ALERTS{alertname="CeteraMemoryRejections"})
          unless (cetera_condition{code="backup_failing"}
            and on (job, instance) ALERTS{alertname="CeteraBackupFailing"})
          unless (cetera_condition{code=~"backup_behind|backup_foreign|backup_stopped|auto_restore_blocked"}
            and on (job) ALERTS{alertname=~"CeteraBackupBehind|CeteraBackupUnverified"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member {{ $labels.instance }} of {{ $labels.job }} has the condition {{ $labels.code }}. Run
            `cetera status` for the remedy.
          runbook_url: docs/operations/alerts.md#ceteraconditionwarning

# Prometheus alert rules for scrape jobs whose name contains "troupe". See docs/monitoring.md.
groups:
  - name: troupe-mailboxes
    rules:
      - alert: TroupeActorStuck
        expr: troupe_actor_busy_age_seconds{job=~".*troupe.*"} > 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Actor {{ $labels.kind }} has been in one turn for over 10 s. Check the disk and /debug/actors."
      - alert: TroupeJobStuck
        expr: troupe_actor_jobs_stuck{job=~".*troupe.*"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Job {{ $labels.name }} of actor {{ $labels.kind }} makes no progress. Run troupectl doctor."
      - alert: TroupeMailboxRejecting
        expr: rate(troupe_actor_mailbox_rejected_total{job=~".*troupe.*"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The mailbox of {{ $labels.kind }} keeps rejecting messages. Find the load with troupectl clients."
      - alert: TroupeMailboxDropping
        expr: rate(troupe_actor_mailbox_dropped_total{job=~".*troupe.*"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The mailbox of {{ $labels.kind }} keeps dropping messages. For raft/peer, check the network."
      - alert: TroupeMailboxSlow
        expr: histogram_quantile(0.99, rate(troupe_actor_wait_seconds_bucket{job=~".*troupe.*",kind=~"raft|raft/wal|raft/apply|store"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages wait over 500 ms for {{ $labels.kind }}. Check CPU and disk."
      - alert: TroupeWatchesResyncing
        expr: rate(troupe_actor_feed_resyncs_total{job=~".*troupe.*"}[5m]) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "Watches keep falling behind at {{ $labels.kind }}; no event is lost. See troupectl clients."
      - alert: TroupeActorRestarted
        expr: increase(troupe_actor_restarts_total{job=~".*troupe.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Actor {{ $labels.kind }} restarted after a panic. The server log has the stack."
      - alert: TroupeGatewayRejecting
        expr: rate(troupe_gateway_rejected_total{job=~".*troupe.*"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients keep reaching the limit on {{ $labels.kind }}. See troupectl clients."
      - alert: TroupeMemoryFillingUp
        expr: troupe_memory_state_bytes{job=~".*troupe.*"} / troupe_memory_state_bytes_bound > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Keys, leases and watches take over 75 % of the memory they may have. Raise the memory limit, or compact."
  - name: troupe-cluster
    rules:
      - alert: TroupeMemberDown
        expr: up{job=~".*troupe.*"} == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The member cannot be scraped. Run troupectl doctor."
      # A pod without a node has no address, and so no "up".
      - alert: TroupeMemberMissing
        expr: >-
          max by (job) (count by (job, instance) (etcd_network_known_peers{job=~".*troupe.*"} == 1))
          > count by (job) (up{job=~".*troupe.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has more members than scrape targets. Look for a pod that is pending or gone."
      - alert: TroupeClusterMissing
        expr: absent(up{job=~".*troupe.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No member is a scrape target. Check the pods and the service discovery."
      - alert: TroupeMemberWaiting
        expr: sum without (state) (troupe_member_state{job=~".*troupe.*",state=~"searching|founding|enrolling|postponed"}) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The member has no data, and its /readyz says what it waits for. If all wait, the cluster is down."
      - alert: TroupeMemberNotVoting
        expr: troupe_member_state{job=~".*troupe.*",state="learning"} == 1
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "The member has joined without data, and does not vote yet. Run troupectl doctor."
      - alert: TroupeDataWithheld
        expr: troupe_member_state{job=~".*troupe.*",state="withheld"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The member's data is another member's, or a restore has replaced it. Its /readyz says what to do."
      - alert: TroupeDataDamaged
        expr: troupe_data_damaged{job=~".*troupe.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The member's files are damaged or no longer at their path. Read its /readyz before you stop it."
      - alert: TroupeDamagedMemberFillsDisk
        expr: troupe_disk_full_in_seconds{job=~".*troupe.*"} < 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The quorum needs a damaged member whose WAL fills its disk in {{ $value | humanizeDuration }}.
            Start the other members, or add space.
      - alert: TroupeFilesUnreadable
        expr: troupe_member_state{job=~".*troupe.*",state="waiting"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The member cannot read its files, and keeps trying. Check its disk and mount. Delete nothing."
      - alert: TroupeDamageFound
        expr: time() - (troupe_last_finding_timestamp_seconds{job=~".*troupe.*",kind!="checksums-missing"} > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: "A check of the member's files has found {{ $labels.kind }} within a day. Run troupectl doctor."
      - alert: TroupeChecksumsMissing
        expr: time() - (troupe_last_finding_timestamp_seconds{job=~".*troupe.*",kind="checksums-missing"} > 0) < 900
        labels: {severity: info}
        annotations:
          summary: "The member has computed new checksums. That is expected only after etcd or a tool wrote its database."
      - alert: TroupeDamagedFilesKept
        expr: troupe_damaged_files_kept{job=~".*troupe.*"} > 0
        labels: {severity: warning}
        annotations:
          summary: "The member has repaired itself, and keeps damaged files. Check its disk. Run troupectl doctor."
      - alert: TroupeNoLeader
        expr: etcd_server_has_leader{job=~".*troupe.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The member has no leader: it is cut off, or the quorum is lost. Run troupectl doctor."
      - alert: TroupeFrequentElections
        expr: increase(etcd_server_leader_changes_seen_total{job=~".*troupe.*"}[15m]) > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader changed more than 4 times in 15 minutes. Check disk and network latency."
      - alert: TroupeAlarm
        expr: etcd_debugging_server_alarms{job=~".*troupe.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "Alarm {{ $labels.alarm_type }} is raised and writes are refused. Run troupectl doctor."
      - alert: TroupeDiskFull
        expr: troupe_store_disk_full{job=~".*troupe.*"} + troupe_raft_log_full{job=~".*troupe.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of the database or the WAL is full. Free some space."
      - alert: TroupeQuotaNearlyFull
        expr: etcd_mvcc_db_total_size_in_bytes{job=~".*troupe.*"} / (etcd_server_quota_backend_bytes{job=~".*troupe.*"} > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The database is above 80 % of its quota. Run troupectl doctor."
      # The growth must still go on, so that one large import does not count.
      - alert: TroupeQuotaFillingUp
        expr: >-
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*troupe.*"}[15m], 3600) > (etcd_server_quota_backend_bytes{job=~".*troupe.*"} > 0)
          and delta(etcd_mvcc_db_total_size_in_bytes{job=~".*troupe.*"}[3m]) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "At this rate the database reaches its quota within an hour. Find the writer with troupectl top."
      - alert: TroupePrefixQuotaFillingUp
        expr: >-
          predict_linear(troupe_store_prefix_quota_used_bytes{job=~".*troupe.*"}[15m], 3600) > troupe_store_prefix_quota_limit_bytes{job=~".*troupe.*"}
          and delta(troupe_store_prefix_quota_used_bytes{job=~".*troupe.*"}[3m]) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "At this rate {{ $labels.prefix }} reaches its quota within an hour. Run troupectl keyspace with it."
      - alert: TroupePrefixQuotaNearlyFull
        expr: troupe_store_prefix_quota_used_bytes{job=~".*troupe.*"} / troupe_store_prefix_quota_limit_bytes{job=~".*troupe.*"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The prefix {{ $labels.prefix }} is above 80 % of its quota. Run troupectl keyspace with it."
      - alert: TroupePrefixQuotaRefusing
        expr: increase(troupe_store_prefix_quota_refusals_total{job=~".*troupe.*"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Writes to {{ $labels.prefix }} are refused by its quota. Run troupectl keyspace with it."
      - alert: TroupeSlowFsync
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*troupe.*"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "WAL syncs take over 250 ms. Move the WAL to a faster or less busy disk."
      - alert: TroupeCertificateExpiring
        expr: troupe_tls_certificate_expiry_timestamp_seconds{job=~".*troupe.*"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.flag }} expires within 14 days. Replace the file."
      - alert: TroupeClientCertificateExpiring
        expr: troupe_tls_expiring_client_certificates{job=~".*troupe.*"} > 0
        labels: {severity: warning}
        annotations:
          summary: "A client's certificate is in the last tenth of its life. The server log names it."
      - alert: TroupeTLSReloadFailing
        expr: troupe_tls_reload_failing{job=~".*troupe.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The file of {{ $labels.flag }} cannot be loaded or used. Fix it before the next restart; the server log says why."
      - alert: TroupeAuditRecordsLost
        expr: increase(troupe_audit_records_lost_total{job=~".*troupe.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log has lost records. Check the space and the speed of its disk."
      # A rollout may take an hour.
      - alert: TroupeProtectionDiffers
        expr: count by (job, flag) (count by (job, flag, value) (troupe_protection_info{job=~".*troupe.*"})) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The members have differed in --{{ $labels.flag }} for an hour. Run troupectl doctor."
      - alert: TroupeSettingOverridden
        expr: max without (members) (troupe_setting_overridden{job=~".*troupe.*"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "This member's --{{ $labels.flag }} has not been in force for an hour. Run troupectl doctor."
      # Only informational, because the members do not know of a job that saves snapshots.
      - alert: TroupeNoBackup
        expr: >-
          count by (job) (troupe_member_state{job=~".*troupe.*"})
          unless count by (job) (troupe_archive_restorable{job=~".*troupe.*"} or troupe_backup_interval_seconds{job=~".*troupe.*"})
        for: 2h
        labels: {severity: info}
        annotations:
          summary: "No member has --backup-url or --backup-dir. Set one, unless another job saves snapshots."
      - alert: TroupeBackupFailing
        expr: increase(troupe_backup_failures_total{job=~".*troupe.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A scheduled backup failed. The server log has the reason."
      - alert: TroupeBackupOld
        expr: troupe_backup_age_seconds{job=~".*troupe.*"} > 2 * troupe_backup_interval_seconds{job=~".*troupe.*"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "There has been no good backup for two intervals."
      # The freshest member counts. One that knows of no base reports how long it has waited, so it is left out.
      - alert: TroupeArchiveStale
        expr: >-
          min by (job) (
            troupe_archive_age_seconds{job=~".*troupe.*"} - 3 * troupe_archive_flush_interval_seconds{job=~".*troupe.*"}
            and troupe_archive_revision{job=~".*troupe.*"} > 0
          ) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The continuous backup has stopped advancing, so recent writes cannot be restored. Run troupectl doctor."
      # The first base of a large database may take an hour.
      - alert: TroupeArchiveNotRestorable
        expr: max by (job) (troupe_archive_restorable{job=~".*troupe.*"}) == 0
        for: 2h
        labels: {severity: critical}
        annotations:
          summary: "The continuous backup has not been restorable for 2 hours. Run troupectl doctor."
      - alert: TroupeArchiveIncomplete
        expr: max by (job) (troupe_archive_incomplete{job=~".*troupe.*"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The continuous backup has lost moments that were restorable. Run troupectl doctor."
      - alert: TroupeArchiveFailing
        expr: troupe_archive_failing{job=~".*troupe.*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The member's attempts at the continuous backup keep failing. Run troupectl doctor."

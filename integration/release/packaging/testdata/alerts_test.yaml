# For `promtool test rules`. Each alert must fire for the instance "bad" and not for "good". One sample per minute.
# job!="" leaves out TroupeClusterMissing, which fires in every case that has no "up".
rule_files: [../../../../docs/deploy/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_busy_age_seconds{job="troupe",instance="good",kind="raft"}', values: 1x40}
      - {series: 'troupe_actor_busy_age_seconds{job="troupe",instance="bad",kind="raft"}', values: 0+60x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeActorStuck",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_jobs_stuck{job="troupe",instance="good",kind="backend",name="hash"}', values: 0x26 1x13}
      - {series: 'troupe_actor_job_age_seconds{job="troupe",instance="good",kind="backend",name="hash"}', values: 0+60x40}
      - {series: 'troupe_actor_jobs_stuck{job="troupe",instance="bad",kind="backend",name="hash"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeJobStuck",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_mailbox_rejected_total{job="troupe",instance="good",kind="raft",lane="normal"}', values: 0x26 500x13}
      - {series: 'troupe_actor_mailbox_rejected_total{job="troupe",instance="bad",kind="raft",lane="normal"}', values: 0+10x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMailboxRejecting",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_mailbox_dropped_total{job="troupe",instance="good",kind="raft",lane="normal"}', values: 5x40}
      - {series: 'troupe_actor_mailbox_dropped_total{job="troupe",instance="bad",kind="raft",lane="normal"}', values: 0+10x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMailboxDropping",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_wait_seconds_bucket{job="troupe",instance="good",kind="raft",lane="normal",le="0.25"}', values: 0+100x40}
      - {series: 'troupe_actor_wait_seconds_bucket{job="troupe",instance="bad",kind="raft",lane="normal",le="0.25"}', values: 0x40}
      - {series: 'troupe_actor_wait_seconds_bucket{job="troupe",instance="good",kind="raft",lane="normal",le="1"}', values: 0+100x40}
      - {series: 'troupe_actor_wait_seconds_bucket{job="troupe",instance="bad",kind="raft",lane="normal",le="1"}', values: 0+100x40}
      - {series: 'troupe_actor_wait_seconds_bucket{job="troupe",instance="good",kind="raft",lane="normal",le="+Inf"}', values: 0+100x40}
      - {series: 'troupe_actor_wait_seconds_bucket{job="troupe",instance="bad",kind="raft",lane="normal",le="+Inf"}', values: 0+100x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMailboxSlow",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_feed_resyncs_total{job="troupe",instance="good",kind="raft",lane="normal"}', values: 5x40}
      - {series: 'troupe_actor_feed_resyncs_total{job="troupe",instance="bad",kind="raft",lane="normal"}', values: 0+10x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeWatchesResyncing",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_actor_restarts_total{job="troupe",instance="good",kind="raft"}', values: 5x40}
      - {series: 'troupe_actor_restarts_total{job="troupe",instance="bad",kind="raft"}', values: 0+10x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeActorRestarted",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_gateway_rejected_total{job="troupe",instance="good"}', values: 5x40}
      - {series: 'troupe_gateway_rejected_total{job="troupe",instance="bad"}', values: 0+10x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeGatewayRejecting",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_memory_state_bytes{job="troupe",instance="good"}', values: 70x28 90 90 70x9}
      - {series: 'troupe_memory_state_bytes_bound{job="troupe",instance="good"}', values: 100x40}
      - {series: 'troupe_memory_state_bytes{job="troupe",instance="bad"}', values: 80x40}
      - {series: 'troupe_memory_state_bytes_bound{job="troupe",instance="bad"}', values: 100x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMemoryFillingUp",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="sound"}', values: NaN NaN NaN NaN NaN NaN}
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="good"}', values: 90000x5}
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="bad"}', values: 3600x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="TroupeDamagedMemberFillsDisk",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="good"}', values: 1x28 0 0 1x9}
      - {series: 'up{job="troupe",instance="bad"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMemberDown",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{job="troupe",instance="good"}', values: 1x29 0 1x9}
      - {series: 'etcd_server_has_leader{job="troupe",instance="bad"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeNoLeader",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="troupe",instance="good"}', values: 1x20 2 3 4x17}
      - {series: 'etcd_server_leader_changes_seen_total{job="troupe",instance="bad"}', values: 0+1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeFrequentElections",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_debugging_server_alarms{job="troupe",instance="good",alarm_type="NOSPACE"}', values: 0x40}
      - {series: 'etcd_debugging_server_alarms{job="troupe",instance="bad",alarm_type="NOSPACE"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeAlarm",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_store_disk_full{job="troupe",instance="good"}', values: 0x40}
      - {series: 'troupe_store_disk_full{job="troupe",instance="bad"}', values: 0x40}
      - {series: 'troupe_raft_log_full{job="troupe",instance="good"}', values: 0x40}
      - {series: 'troupe_raft_log_full{job="troupe",instance="bad"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeDiskFull",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="troupe",instance="good"}', values: 79x40}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="troupe",instance="bad"}', values: 81x40}
      - {series: 'etcd_server_quota_backend_bytes{job="troupe",instance="good"}', values: 100x40}
      - {series: 'etcd_server_quota_backend_bytes{job="troupe",instance="bad"}', values: 100x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeQuotaNearlyFull",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_store_prefix_quota_used_bytes{job="troupe",instance="a",prefix="/good/"}', values: 79x40}
      - {series: 'troupe_store_prefix_quota_used_bytes{job="troupe",instance="a",prefix="/bad/"}', values: 81x40}
      - {series: 'troupe_store_prefix_quota_limit_bytes{job="troupe",instance="a",prefix="/good/"}', values: 100x40}
      - {series: 'troupe_store_prefix_quota_limit_bytes{job="troupe",instance="a",prefix="/bad/"}', values: 100x40}
      - {series: 'troupe_store_prefix_quota_limit_bytes{job="troupe",instance="a",prefix="/unknown/"}', values: 100x40}
    promql_expr_test:
      - expr: count by (alertname, prefix) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupePrefixQuotaNearlyFull",prefix="/bad/"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_store_prefix_quota_refusals_total{job="troupe",instance="a",prefix="/good/"}', values: 0x5 7x35}
      - {series: 'troupe_store_prefix_quota_refusals_total{job="troupe",instance="a",prefix="/bad/"}', values: 0x25 7x15}
    promql_expr_test:
      - expr: count by (alertname, prefix) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupePrefixQuotaRefusing",prefix="/bad/"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="troupe",instance="good",le="0.128"}', values: 0+100x40}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="troupe",instance="bad",le="0.128"}', values: 0x40}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="troupe",instance="good",le="0.512"}', values: 0+100x40}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="troupe",instance="bad",le="0.512"}', values: 0+100x40}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="troupe",instance="good",le="+Inf"}', values: 0+100x40}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="troupe",instance="bad",le="+Inf"}', values: 0+100x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeSlowFsync",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_tls_certificate_expiry_timestamp_seconds{job="troupe",instance="good",flag="cert-file"}', values: 1296000x40}
      - {series: 'troupe_tls_certificate_expiry_timestamp_seconds{job="troupe",instance="bad",flag="cert-file"}', values: 1123200x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeCertificateExpiring",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_backup_failures_total{job="troupe",instance="good"}', values: 5x40}
      - {series: 'troupe_backup_failures_total{job="troupe",instance="bad"}', values: 0+10x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeBackupFailing",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_backup_age_seconds{job="troupe",instance="good"}', values: 4000x40}
      - {series: 'troupe_backup_age_seconds{job="troupe",instance="bad"}', values: 7000+60x40}
      - {series: 'troupe_backup_interval_seconds{job="troupe",instance="good"}', values: 3600x40}
      - {series: 'troupe_backup_interval_seconds{job="troupe",instance="bad"}', values: 3600x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeBackupOld",instance="bad"}', value: 1}]
  # The next two alerts are about a whole cluster, so they fire for a job.
  - interval: 1m
    input_series:
      - {series: 'troupe_archive_age_seconds{job="troupe-good",instance="writer"}', values: 2x40}
      - {series: 'troupe_archive_flush_interval_seconds{job="troupe-good",instance="writer"}', values: 3x40}
      - {series: 'troupe_archive_revision{job="troupe-good",instance="writer"}', values: 7x40}
      - {series: 'troupe_archive_age_seconds{job="troupe-good",instance="cut-off"}', values: 0+60x40}
      - {series: 'troupe_archive_flush_interval_seconds{job="troupe-good",instance="cut-off"}', values: 3x40}
      - {series: 'troupe_archive_revision{job="troupe-good",instance="cut-off"}', values: 7x40}
      - {series: 'troupe_archive_age_seconds{job="troupe-slow",instance="writer"}', values: 1500x40}
      - {series: 'troupe_archive_flush_interval_seconds{job="troupe-slow",instance="writer"}', values: 600x40}
      - {series: 'troupe_archive_revision{job="troupe-slow",instance="writer"}', values: 7x40}
      - {series: 'troupe_archive_age_seconds{job="troupe-bad",instance="writer"}', values: 0+60x40}
      - {series: 'troupe_archive_flush_interval_seconds{job="troupe-bad",instance="writer"}', values: 3x40}
      - {series: 'troupe_archive_revision{job="troupe-bad",instance="writer"}', values: 7x40}
      - {series: 'troupe_archive_restorable{job="troupe-bad",instance="writer"}', values: 1x20 0x19} # a gap
      - {series: 'troupe_archive_age_seconds{job="troupe-bad",instance="restarting"}', values: 5x40}
      - {series: 'troupe_archive_flush_interval_seconds{job="troupe-bad",instance="restarting"}', values: 3x40}
      - {series: 'troupe_archive_revision{job="troupe-bad",instance="restarting"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeArchiveStale",job="troupe-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_archive_restorable{job="troupe-good",instance="writer"}', values: 0x70 1x70}
      - {series: 'troupe_archive_restorable{job="troupe-good",instance="cut-off"}', values: 0x140}
      - {series: 'troupe_archive_age_seconds{job="troupe-bad",instance="writer"}', values: 0+60x140}
      - {series: 'troupe_archive_flush_interval_seconds{job="troupe-bad",instance="writer"}', values: 3x140}
      - {series: 'troupe_archive_restorable{job="troupe-bad",instance="writer"}', values: 0x140}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",job!=""})
        eval_time: 65m
        exp_samples: []
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",job!=""})
        eval_time: 130m
        exp_samples: [{labels: '{alertname="TroupeArchiveNotRestorable",job="troupe-bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_archive_failing{job="troupe",instance="good"}', values: 0x26 1x13}
      - {series: 'troupe_archive_failing{job="troupe",instance="bad"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeArchiveFailing",instance="bad"}', value: 1}]
  # One member is enough, because a new one has never seen what is gone.
  - interval: 1m
    input_series:
      - {series: 'troupe_archive_incomplete{job="troupe-good",instance="m1"}', values: 1x2 0x20}
      - {series: 'troupe_archive_incomplete{job="troupe-bad",instance="m1"}', values: 1x22}
      - {series: 'troupe_archive_incomplete{job="troupe-bad",instance="m2"}', values: 0x22}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",job!=""})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TroupeArchiveIncomplete",job="troupe-bad"}', value: 1}]
  # A lost volume. A change between the waiting states does not restart the clock.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_member_state{job="troupe",instance="good",state="searching"}', values: 0x28 1 1}
      - {series: 'troupe_member_state{job="troupe",instance="good",state="serving"}', values: 1x28 0 0}
      - {series: 'troupe_member_state{job="troupe",instance="bad",state="searching"}', values: 1x28 0 1}
      - {series: 'troupe_member_state{job="troupe",instance="bad",state="enrolling"}', values: 0x28 1 0}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMemberWaiting",instance="bad"}', value: 1}]
  # One member catches up in ten minutes, and one never does.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_member_state{job="troupe",instance="good",state="learning"}', values: 0x20 1x10 0}
      - {series: 'troupe_member_state{job="troupe",instance="bad",state="learning"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMemberNotVoting",instance="bad"}', value: 1}]
  # Another member's volume.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_member_state{job="troupe",instance="good",state="withheld"}', values: 0x40}
      - {series: 'troupe_member_state{job="troupe",instance="bad",state="withheld"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeDataWithheld",instance="bad"}', value: 1}]
  # One member has just repaired itself, and one finds no quorum for that.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_data_damaged{job="troupe",instance="repaired"}', values: 0x28 1 0x10}
      - {series: 'troupe_damaged_files_kept{job="troupe",instance="repaired"}', values: 0x29 1x10}
      - {series: 'troupe_data_damaged{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_damaged_files_kept{job="troupe",instance="bad"}', values: 0x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TroupeDataDamaged",instance="bad"}', value: 1}
          - {labels: '{alertname="TroupeDamagedFilesKept",instance="repaired"}', value: 1}
  # One member is sound, and the WALs of three that only vote grow at different rates.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="good"}', values: NaN+0x40}
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="idle"}', values: Inf+0x40}
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="slow"}', values: 900000x40}
      - {series: 'troupe_disk_full_in_seconds{job="troupe",instance="bad"}', values: 9000-60x40}
    alert_rule_test:
      - eval_time: 30m
        alertname: TroupeDamagedMemberFillsDisk
        exp_alerts:
          - exp_labels: {job: troupe, instance: bad, severity: critical}
            exp_annotations:
              summary: >-
                The quorum needs a damaged member whose WAL fills its disk in 2h 0m 0s.
                Start the other members, or add space.
  # The reads of one member fail for a moment, and those of another for good.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x40}
      - {series: 'troupe_member_state{job="troupe",instance="good",state="waiting"}', values: 0x29 1 0x9}
      - {series: 'troupe_member_state{job="troupe",instance="bad",state="waiting"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeFilesUnreadable",instance="bad"}', value: 1}]
  # A finding alerts for a day, and a move from etcd for a quarter of an hour.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x1500}
      - series: 'troupe_last_finding_timestamp_seconds{job="troupe",instance="good",kind="wal-damaged"}'
        values: 0x1500
      - series: 'troupe_last_finding_timestamp_seconds{job="troupe",instance="bad",kind="disk-copy-damaged"}'
        values: 0 60x1500
      - series: 'troupe_last_finding_timestamp_seconds{job="troupe",instance="moved",kind="checksums-missing"}'
        values: 0 60x1500
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TroupeDamageFound",instance="bad"}', value: 1}
          - {labels: '{alertname="TroupeChecksumsMissing",instance="moved"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeDamageFound",instance="bad"}', value: 1}]
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1450m
        exp_samples: []
  # One pod is being replaced, and one finds no node.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe-good",instance="a"}', values: 1x40}
      - {series: 'up{job="troupe-good",instance="b"}', values: 1x27 stale}
      - {series: 'up{job="troupe-bad",instance="a"}', values: 1x40}
      - {series: 'up{job="troupe-bad",instance="b"}', values: 1x10 stale}
      - {series: 'etcd_network_known_peers{job="troupe-good",instance="a",Remote="a"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="troupe-good",instance="a",Remote="b"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="troupe-good",instance="b",Remote="a"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="troupe-good",instance="b",Remote="b"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="troupe-bad",instance="a",Remote="a"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="troupe-bad",instance="a",Remote="b"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeMemberMissing",job="troupe-bad"}', value: 1}]
  # The good cluster's second member gets the new list 50 minutes after the first.
  - interval: 1m
    input_series:
      - {series: 'troupe_protection_info{job="troupe-good",instance="a",flag="client-crl-file",value="new"}', values: 1x80}
      - {series: 'troupe_protection_info{job="troupe-good",instance="b",flag="client-crl-file",value="old"}', values: 1x50 stale}
      - {series: 'troupe_protection_info{job="troupe-good",instance="b",flag="client-crl-file",value="new"}', values: _x51 1x29}
      - {series: 'troupe_protection_info{job="troupe-bad",instance="a",flag="client-crl-file",value="new"}', values: 1x80}
      - {series: 'troupe_protection_info{job="troupe-bad",instance="b",flag="client-crl-file",value="old"}', values: 1x80}
    promql_expr_test:
      - expr: count by (alertname, job) (max_over_time(ALERTS{alertstate="firing",job!=""}[70m]))
        eval_time: 70m
        exp_samples: [{labels: '{alertname="TroupeProtectionDiffers",job="troupe-bad"}', value: 1}]
  # The good member's rollout takes 50 minutes. The members that differ from the bad one change meanwhile.
  - interval: 1m
    input_series:
      - {series: 'troupe_setting_overridden{job="troupe",instance="good",flag="backup-retention",members="m2"}', values: 1x50 stale}
      - {series: 'troupe_setting_overridden{job="troupe",instance="bad",flag="backup-retention",members="m2, m3"}', values: 1x30 stale}
      - {series: 'troupe_setting_overridden{job="troupe",instance="bad",flag="backup-retention",members="m3"}', values: _x31 1x49}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing",job!=""}[70m]))
        eval_time: 70m
        exp_samples: [{labels: '{alertname="TroupeSettingOverridden",instance="bad"}', value: 1}]
  # The bad one has used 55 %, and is full half an hour later.
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="troupe",instance="good"}', values: 100+2x40}
      - {series: 'etcd_server_quota_backend_bytes{job="troupe",instance="good"}', values: 1000x40}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="troupe",instance="imported"}', values: 100x15 600x24}
      - {series: 'etcd_server_quota_backend_bytes{job="troupe",instance="imported"}', values: 1000x40}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="troupe",instance="bad"}', values: 100+15x40}
      - {series: 'etcd_server_quota_backend_bytes{job="troupe",instance="bad"}', values: 1000x40}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="troupe",instance="unlimited"}', values: 100+15x40}
      - {series: 'etcd_server_quota_backend_bytes{job="troupe",instance="unlimited"}', values: -1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing",job!=""}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeQuotaFillingUp",instance="bad"}', value: 1}]
  # The bad one has used 55 %, and is full half an hour later.
  - interval: 1m
    input_series:
      - {series: 'troupe_store_prefix_quota_used_bytes{job="troupe",instance="good",prefix="/a/"}', values: 100+2x40}
      - {series: 'troupe_store_prefix_quota_limit_bytes{job="troupe",instance="good",prefix="/a/"}', values: 1000x40}
      - {series: 'troupe_store_prefix_quota_used_bytes{job="troupe",instance="imported",prefix="/a/"}', values: 100x15 600x24}
      - {series: 'troupe_store_prefix_quota_limit_bytes{job="troupe",instance="imported",prefix="/a/"}', values: 1000x40}
      - {series: 'troupe_store_prefix_quota_used_bytes{job="troupe",instance="bad",prefix="/a/"}', values: 100+15x40}
      - {series: 'troupe_store_prefix_quota_limit_bytes{job="troupe",instance="bad",prefix="/a/"}', values: 1000x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing",job!=""}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupePrefixQuotaFillingUp",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_tls_expiring_client_certificates{job="troupe",instance="good"}', values: 0x40}
      - {series: 'troupe_tls_expiring_client_certificates{job="troupe",instance="bad"}', values: 0x25 1x14}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeClientCertificateExpiring",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_tls_reload_failing{job="troupe",instance="good",flag="cert-file"}', values: 0x27 1x12}
      - {series: 'troupe_tls_reload_failing{job="troupe",instance="bad",flag="cert-file"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeTLSReloadFailing",instance="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'troupe_audit_records_lost_total{job="troupe",instance="good"}', values: 7x40}
      - {series: 'troupe_audit_records_lost_total{job="troupe",instance="bad"}', values: 0x25 1x14}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",job!=""})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeAuditRecordsLost",instance="bad"}', value: 1}]
  # One member with either kind of backup is enough.
  - interval: 1m
    input_series:
      - {series: 'troupe_member_state{job="troupe-archive",instance="a",state="serving"}', values: 1x140}
      - {series: 'troupe_member_state{job="troupe-archive",instance="b",state="serving"}', values: 1x140}
      - {series: 'troupe_member_state{job="troupe-snapshots",instance="a",state="serving"}', values: 1x140}
      - {series: 'troupe_member_state{job="troupe-snapshots",instance="b",state="serving"}', values: 1x140}
      - {series: 'troupe_member_state{job="troupe-bad",instance="a",state="serving"}', values: 1x140}
      - {series: 'troupe_member_state{job="troupe-bad",instance="b",state="serving"}', values: 1x140}
      - {series: 'troupe_archive_restorable{job="troupe-archive",instance="a"}', values: 1x140}
      - {series: 'troupe_backup_interval_seconds{job="troupe-snapshots",instance="b"}', values: 3600x140}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing",job!=""})
        eval_time: 130m
        exp_samples: [{labels: '{alertname="TroupeNoBackup",job="troupe-bad"}', value: 1}]
  # All pods are gone.
  - interval: 1m
    input_series:
      - {series: 'up{job="troupe",instance="bad"}', values: 1x10 stale}
      - {series: 'up{job="other",instance="good"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TroupeClusterMissing"}', value: 1}]

# Cases for `promtool test rules`. Each lists all alerts that fire at a time.
rule_files: [../../config/alerts.yml]
tests:
  - name: all nodes are down from the start
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 0x20}
    promql_expr_test:
      - expr: &firing 'group by (alertname, cluster, database) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="QuireNodeDown"}', value: 1}
          - {labels: '{alertname="QuireNoLeader"}', value: 1}

  - name: a leader of 0.16 has lost its quorum
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x20}
      - {series: 'quire_is_leader{job="quire",instance="a"}', values: 1x20}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="QuireNoLeader"}', value: 1}

  - name: a failover is no outage
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x20}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1 0 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples: []

  - name: service discovery drops all nodes
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1 stale}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="QuireNoLeader"}', value: 1}
      - expr: *firing
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="QuireNotScraped"}', value: 1}

  - name: a sound cluster hides no other, and other programs are no cluster
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1x200}
      - {series: 'up{job="quire",instance="b",cluster="x"}', values: 0x200}
      - {series: 'up{job="pods",instance="c",cluster="y"}', values: 1 0x200}
      - {series: 'quire_build_info{job="pods",instance="c",cluster="y"}', values: 1 stale}
      - {series: 'up{job="pods",instance="d"}', values: 0x200}
    promql_expr_test:
      - expr: *firing
        eval_time: 3h
        exp_samples:
          - {labels: '{alertname="QuireNodeDown",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireNoLeader",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireNodeDown",cluster="y"}', value: 1}
          - {labels: '{alertname="QuireNoLeader",cluster="y"}', value: 1}

  - name: a gap comes with a new leader, and the next leader repeats no alert
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_archive_gaps{job="quire",instance="a",database="shop"}', values: 0x4 stale}
      - {series: 'quire_archive_gaps{job="quire",instance="b",database="shop"}', values: _x5 1x90 stale}
      - {series: 'quire_archive_gaps{job="quire",instance="c",database="shop"}', values: _x98 0 1x40 2x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="QuireArchiveGap",database="shop"}', value: 1}
      - expr: *firing
        eval_time: 110m
        exp_samples: []
      - expr: *firing
        eval_time: 150m
        exp_samples:
          - {labels: '{alertname="QuireArchiveGap",database="shop"}', value: 1}

  - name: the wait of an alert outlasts a change of the leader
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_archive_lag_seconds{job="quire",instance="a",database="shop"}', values: 99x4 stale}
      - {series: 'quire_archive_lag_seconds{job="quire",instance="b",database="shop"}', values: _x5 99x9}
      - {series: 'quire_member_lag_entries{job="quire",instance="a",node="3"}', values: 20000x4 stale}
      - {series: 'quire_member_lag_entries{job="quire",instance="b",node="3"}', values: _x5 20000x9}
      - {series: 'quire_member_answered_seconds{job="quire",instance="a",node="3"}', values: 99x4 stale}
      - {series: 'quire_member_answered_seconds{job="quire",instance="b",node="3"}', values: _x5 99x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="QuireArchiveBehind",database="shop"}', value: 1}
          - {labels: '{alertname="QuireMemberBehind"}', value: 1}
          - {labels: '{alertname="QuireMemberSilent"}', value: 1}

  - name: a backup is late by its own schedule
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x2000}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1x2000}
      - {series: 'quire_backup_last_success_timestamp_seconds{job="quire",instance="a",database="weekly"}', values: 0x2000}
      - {series: 'quire_backup_last_success_timestamp_seconds{job="quire",instance="a",database="hourly"}', values: 0x2000}
      - {series: 'quire_backup_last_success_timestamp_seconds{job="quire",instance="a",database="of_0_16"}', values: 0x2000}
      - {series: 'quire_backup_due_timestamp_seconds{job="quire",instance="a",database="weekly"}', values: 604800x2000}
      - {series: 'quire_backup_due_timestamp_seconds{job="quire",instance="a",database="hourly"}', values: 3600x2000}
    promql_expr_test:
      - expr: *firing
        eval_time: 4h
        exp_samples:
          - {labels: '{alertname="QuireBackupOld",database="hourly"}', value: 1}
      - expr: *firing
        eval_time: 30h
        exp_samples:
          - {labels: '{alertname="QuireBackupOld",database="hourly"}', value: 1}
          - {labels: '{alertname="QuireBackupOld",database="of_0_16"}', value: 1}

  - name: one cluster begins with every fault, and the other has none
    interval: 1m
    input_series:
      - {series: 'up{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_has_leader{job="quire",instance="a"}', values: 1x200}
      - {series: 'quire_has_leader{job="quire",instance="b",cluster="x"}', values: 1x30}
      - {series: 'quire_ready{job="quire",instance="a"}', values: 1x30}
      - {series: 'quire_ready{job="quire",instance="b",cluster="x"}', values: 0x30}
      - {series: 'quire_writes_blocked{job="quire",instance="a"}', values: 0x30}
      - {series: 'quire_writes_blocked{job="quire",instance="b",cluster="x"}', values: 1x30}
      - {series: 'quire_disk_stalled{job="quire",instance="a"}', values: 0x30}
      - {series: 'quire_disk_stalled{job="quire",instance="b",cluster="x"}', values: 1x30}
      - {series: 'quire_leader_changes_seen_total{job="quire",instance="a"}', values: 9x30}
      - {series: 'quire_leader_changes_seen_total{job="quire",instance="b",cluster="x"}', values: 1+1x30}
      - {series: 'quire_disk_free_bytes{job="quire",instance="a"}', values: 9000000000x30}
      - {series: 'quire_disk_free_bytes{job="quire",instance="b",cluster="x"}', values: 0x30}
      - {series: 'quire_log_fsync_duration_seconds_bucket{job="quire",instance="a",le="0.25"}', values: 0+9x30}
      - {series: 'quire_log_fsync_duration_seconds_bucket{job="quire",instance="b",cluster="x",le="0.25"}', values: 0x30}
      - {series: 'quire_log_fsync_duration_seconds_bucket{job="quire",instance="a",le="1.0"}', values: 0+9x30}
      - {series: 'quire_log_fsync_duration_seconds_bucket{job="quire",instance="b",cluster="x",le="1.0"}', values: 0+9x30}
      - {series: 'quire_log_fsync_duration_seconds_bucket{job="quire",instance="a",le="+Inf"}', values: 0+9x30}
      - {series: 'quire_log_fsync_duration_seconds_bucket{job="quire",instance="b",cluster="x",le="+Inf"}', values: 0+9x30}
      - {series: 'quire_memory_bytes{job="quire",instance="a",account="used"}', values: 1x30}
      - {series: 'quire_memory_bytes{job="quire",instance="b",cluster="x",account="used"}', values: 9x30}
      - {series: 'quire_memory_bytes{job="quire",instance="a",account="limit"}', values: 10x30}
      - {series: 'quire_memory_bytes{job="quire",instance="b",cluster="x",account="limit"}', values: 10x30}
      - {series: 'quire_busy_total{job="quire",instance="a"}', values: 5x30}
      - {series: 'quire_busy_total{job="quire",instance="b",cluster="x"}', values: 5+1x30}
      - {series: 'quire_archive_gaps{job="quire",instance="a"}', values: 0x30}
      - {series: 'quire_archive_gaps{job="quire",instance="b",cluster="x"}', values: 1x30}
      - {series: 'quire_events_checkpoint_lag{job="quire",instance="a"}', values: 9x30}
      - {series: 'quire_events_checkpoint_lag{job="quire",instance="b",cluster="x"}', values: 20000x30}
      - {series: 'quire_events_checkpoints_without_lag{job="quire",instance="a",reason="lost"}', values: 0x30}
      - {series: 'quire_events_checkpoints_without_lag{job="quire",instance="b",cluster="x",reason="lost"}', values: 1x30}
      - {series: 'quire_tls_certificate_expiry_seconds{job="quire",instance="a"}', values: 8640000x30}
      - {series: 'quire_tls_certificate_expiry_seconds{job="quire",instance="b",cluster="x"}', values: 86400x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="lost_writes"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="lost_writes"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="checkpoints"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="checkpoints"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="build"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="release"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="build"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="release"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="copied"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="copied"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="backups"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="backups"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="archive"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="archive"}', values: 1x30}
      - {series: 'quire_concerns{job="quire",instance="a",kind="certificates"}', values: 0x30}
      - {series: 'quire_concerns{job="quire",instance="b",cluster="x",kind="certificates"}', values: 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="QuireNotReady",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireNoNodeReady",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireWritesBlocked",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireDiskStalled",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireLeaderChangesOften",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireDiskNearlyFull",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireDiskSlow",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireMemoryNearlyUsed",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireWritersFail",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireArchiveGap",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireConsumerBehind",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireConsumerLost",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireCertificateExpires",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireWritesLost",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireCheckpointsFail",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireBuildIncomplete",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireMemberOutdated",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireCopyUnconfirmed",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireBackupFails",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireArchiveNeedsAttention",cluster="x"}', value: 1}
          - {labels: '{alertname="QuireCertificateWrong",cluster="x"}', value: 1}

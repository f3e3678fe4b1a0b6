# Alert rules for Prometheus: see docs/metrics.md. Nodes count as one cluster if their labels `job`,
# `namespace` and `cluster` are equal. Only `job` must be there.

groups:
  - name: quire
    rules:
      # `up` of the nodes: the targets of the job "quire", and any other that has ever answered as one.
      - record: quire:up
        expr: >
          up{job="quire"}
          or (up and on (job, instance, pod) (quire_build_info or last_over_time(quire:up[1h])))

      - alert: QuireNodeDown
        expr: quire:up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer, or refuses the token of Prometheus."

      - alert: QuireNotScraped
        expr: absent(quire:up)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus knows no node of Quire. Check its targets."

      # A node that is down has no series, and service discovery may drop even its `up`.
      - alert: QuireNoLeader
        expr: >
          group by (job, namespace, cluster) (last_over_time(quire:up[1h]))
          unless max by (job, namespace, cluster) (quire_has_leader) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node answers, or none knows a leader, so writes fail. Run `quire health`."

      - alert: QuireWritesBlocked
        expr: max by (job, namespace, cluster) (quire_writes_blocked) == 1
        for: 20s
        labels: {severity: critical}
        annotations:
          summary: "Writes fail or hang, for example because disks are stalled or full. Run `quire health`."

      - alert: QuireNoNodeReady
        expr: >
          max by (job, namespace, cluster) (quire_ready) == 0
          and max by (job, namespace, cluster) (quire_has_leader) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "There is a leader, but no node can serve clients. Run `quire health`."

      - alert: QuireNotReady
        expr: quire_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot serve clients. /readyz has the reason."

      - alert: QuireLeaderChangesOften
        expr: max by (job, namespace, cluster) (increase(quire_leader_changes_seen_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader changes often. Check the network and the disks."

      # Only the leader has these series. Without `instance`, an alert outlasts a change of the leader.
      - alert: QuireMemberBehind
        expr: max by (job, namespace, cluster, node) (quire_member_lag_entries) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} lacks {{ $value }} log entries."

      - alert: QuireMemberSilent
        expr: max by (job, namespace, cluster, node) (quire_member_answered_seconds) > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} does not answer the leader."

      - alert: QuireDiskNearlyFull
        expr: quire_disk_free_bytes < 1024 * 1024 * 1024
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GiB of free space above its reserve."

      - alert: QuireDiskStalled
        expr: quire_disk_stalled == 1
        labels: {severity: warning}
        annotations:
          summary: "A write or a sync hangs on {{ $labels.instance }}. Check its disk."

      - alert: QuireDiskSlow
        expr: histogram_quantile(0.99, rate(quire_log_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs of the log take more than 250 ms on {{ $labels.instance }}."

      - alert: QuireMemoryNearlyUsed
        expr: quire_memory_bytes{account="used"} / ignoring (account) quire_memory_bytes{account="limit"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients use over 80 % of limits.memory on {{ $labels.instance }}. Run `quire sessions`."

      - alert: QuireWritersFail
        expr: sum by (job, namespace, cluster) (rate(quire_busy_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writers fail with `database is locked`. Run `quire sessions`."

      - alert: QuireWritesLost
        expr: max by (job, namespace, cluster) (quire_concerns{kind="lost_writes"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The cluster lacks acknowledged writes. Empty no data directory, and run `quire health`."

      - alert: QuireCheckpointsFail
        expr: quire_concerns{kind="checkpoints"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Checkpoints fail or are blocked on {{ $labels.instance }}, so its log grows. Run `quire health`."

      - alert: QuireBuildIncomplete
        expr: quire_concerns{kind="build"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a member with a SQLite that lacks an option. Run `quire health`."

      - alert: QuireMemberOutdated
        expr: quire_concerns{kind="release"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a member whose release is too old. Run `quire health`."

      - alert: QuireCopyUnconfirmed
        expr: max by (job, namespace, cluster) (quire_concerns{kind="copied"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "All voters have started from copies, so old backups pile up. Run `quire health`."

      - alert: QuireBackupFails
        expr: max by (job, namespace, cluster) (quire_concerns{kind="backups"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A backup schedule fails. Run `quire backup schedule list`."

      - alert: QuireArchiveNeedsAttention
        expr: max by (job, namespace, cluster) (quire_concerns{kind="archive"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An archive fails, waits, or has a new gap. Run `quire health`."

      - alert: QuireArchiveBehind
        expr: max by (job, namespace, cluster, database) (quire_archive_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.database }} is {{ $value }} s behind. Run `quire archive status`."

      # More gaps than any leader reported an hour ago. A series may begin with a gap.
      - alert: QuireArchiveGap
        expr: >
          max by (job, namespace, cluster, database) (quire_archive_gaps) > 0
          unless max by (job, namespace, cluster, database) (quire_archive_gaps)
          <= max by (job, namespace, cluster, database) (max_over_time(quire_archive_gaps[1h] offset 1h))
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.database }} has lost commits. Run `quire history`."

      # Nodes of 0.16 do not say when a backup is due. Their schedules count as daily.
      - alert: QuireBackupOld
        expr: >
          time() - (
            max by (job, namespace, cluster, database) (quire_backup_due_timestamp_seconds)
            or max by (job, namespace, cluster, database) (quire_backup_last_success_timestamp_seconds) + 24 * 3600
          ) > 2 * 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A scheduled backup of {{ $labels.database }} is overdue. Run `quire backup schedule list`."

      - alert: QuireConsumerBehind
        expr: max by (job, namespace, cluster, database, checkpoint) (quire_events_checkpoint_lag) > 10000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A consumer in {{ $labels.database }} is {{ $value }} events behind. Run `quire events checkpoints`."

      - alert: QuireConsumerLost
        expr: max by (job, namespace, cluster, database) (quire_events_checkpoints_without_lag{reason=~"lost|dropped"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A consumer in {{ $labels.database }} has lost its position. Run `quire events checkpoints`."

      # A certificate from the secret is renewed when it has 20 days left.
      - alert: QuireCertificateExpires
        expr: quire_tls_certificate_expiry_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} for {{ $labels.use }} ends within 14 days."

      - alert: QuireCertificateWrong
        expr: quire_concerns{kind="certificates"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses changed TLS files, or uses a certificate that is not valid. Run `quire health`."

# Alert rules for Prometheus. They expect one job named "quire" for one cluster: see docs/metrics.md.

groups:
  - name: quire
    rules:
      - alert: QuireNodeDown
        expr: up{job="quire"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer, or refuses the token of Prometheus."

      - alert: QuireNoLeader
        expr: max by (job) (quire_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node leads, so writes fail. Run `quire cluster list`."

      - alert: QuireNotReady
        expr: quire_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot serve clients. /readyz has the reason."

      - alert: QuireLeaderChangesOften
        expr: max by (job) (increase(quire_leader_changes_seen_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader changes often. Check the network and the disks."

      - alert: QuireMemberBehind
        expr: quire_member_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} lacks {{ $value }} log entries."

      - alert: QuireMemberSilent
        expr: quire_member_answered_seconds > 30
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
        expr: rate(quire_busy_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writers fail with `database is locked` on {{ $labels.instance }}. Run `quire sessions`."

      - alert: QuireWritesLost
        expr: max by (job) (quire_concerns{kind="lost_writes"}) == 1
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

      - alert: QuireBackupFails
        expr: max by (job) (quire_concerns{kind="backups"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A backup schedule fails. Run `quire backup schedule list`."

      - alert: QuireArchiveNeedsAttention
        expr: max by (job) (quire_concerns{kind="archive"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An archive fails, waits, or has a new gap. Run `quire health`."

      - alert: QuireArchiveBehind
        expr: quire_archive_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.database }} is {{ $value }} s behind. Run `quire archive status`."

      - alert: QuireArchiveGap
        expr: delta(quire_archive_gaps[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.database }} has lost commits. Run `quire history`."

      - alert: QuireBackupOld
        expr: time() - max by (job, database) (quire_backup_last_success_timestamp_seconds) > 26 * 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "No scheduled backup of {{ $labels.database }} has succeeded for 26 hours."

      - alert: QuireConsumerBehind
        expr: max by (job, database, checkpoint) (quire_events_checkpoint_lag) > 10000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A consumer in {{ $labels.database }} is {{ $value }} events behind. Run `quire events checkpoints`."

      - alert: QuireConsumerLost
        expr: max by (job, database) (quire_events_checkpoints_without_lag{reason=~"lost|dropped"}) > 0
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

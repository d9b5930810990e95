# Alerts on metrics that only Etched has. Use them beside those of etcd's mixin.
groups:
  - name: etched
    rules:
      - alert: EtchedCertificateExpires
        expr: etched_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the certificate of --{{ $labels.flag }} expires within a week."
          description: Replace the file. The member reads it again for each new connection.
      - alert: EtchedBackupLags
        expr: etched_backup_lag_seconds > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the continuous backup lacks the writes of the last {{ $value }} s."
          description: The log of the leader says why. Raise the threshold if --backup-interval is longer.
      - alert: EtchedBackupStopped
        expr: etched_backup_lag_seconds > 600
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the continuous backup has not advanced for {{ $value }} s."
          description: The destination is unreachable, or no member has its URL and key. The log of the leader says which.
      - alert: EtchedBackupFailing
        expr: increase(etched_backup_failures_total[10m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: requests to the continuous backup keep failing."
          description: Its log says which. Uploads may still succeed while verification or retention does not.
      - alert: EtchedSettingsDiffer
        expr: etched_cluster_settings_differing > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} of its flags differ from the cluster's settings."
          description: Its log names them. Either correct this member, or give the other members the same flags.
      - alert: EtchedBackupUnverified
        expr: etched_backup_verified_age_seconds > 3600
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the last verified restore point is {{ $value }} s old."
          description: The log of the leader says why. Raise the threshold if a base and its log exceed 2 GiB.
      - alert: EtchedSideJobPanics
        expr: increase(etched_side_job_failures_total{kind="panic"}[10m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the side job {{ $labels.task }} has panicked."
          description: The member continues, but the job may not be doing its work. Its log has the reason.
      - alert: EtchedBudgetExhausted
        expr: etched_budget_used_bytes / etched_budget_limit_bytes > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the memory for {{ $labels.budget }}s is almost used up."
          description: Clients do not read their responses, send requests slowly, or keep very many streams and watchers open.
      - alert: EtchedDataDiffers
        expr: etched_data_differs == 1
        labels:
          severity: critical
        annotations:
          summary: "The data of {{ $labels.instance }} differs from that of the other members. It serves no clients; replace it."
      - alert: EtchedLostValues
        expr: etched_storage_lost_values > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has corrupt values of which no member has a good copy. Its log names the keys."
      - alert: EtchedCheckpointFailing
        expr: etched_storage_checkpoint_failing == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot save checkpoints, so its log and its memory grow. Its log has the reason."
      - alert: EtchedDiskHangs
        expr: etched_disk_wal_pending_sync_seconds > 10
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: a sync of the log has hung for {{ $value }} s."
          description: The member is no part of any quorum. Do not stop another one.
      - alert: EtchedStageSlow
        expr: histogram_quantile(0.99, rate(etched_request_stage_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: one request in a hundred spends {{ $value }} s in the stage {{ $labels.stage }}."
          description: A commit waits for disks and network, a read index for the network, the other stages for the processor.
      - alert: EtchedLeaseClockSlow
        # The clock stands still without leases, so the rule looks at clusters that renew some.
        expr: rate(etched_lease_clock_seconds_total[5m]) < 0.5 and rate(etcd_debugging_lease_renewed_total[5m]) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: leases last more than twice their TTL."
          description: The lease clock stands still without a leader. Look for frequent elections.

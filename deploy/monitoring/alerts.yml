# Alerts for Etched. Use them beside those of etcd's mixin, which cover members that are down, elections and slow disks.
# docs/operate/monitor.md lists both, and tests/monitoring/run makes each of them fire.
groups:
  - name: etched-writes
    rules:
      - alert: EtchedNoSpace
        expr: max without (instance, pod) (etcd_debugging_server_alarms{alarm_type="NOSPACE"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.server_id }} has the NOSPACE alarm."
          description: Its log says whether it lacks quota, memory or disk space. Writes fail if it is the quota, or once too few members have space.
      - alert: EtchedCorrupt
        expr: max without (instance, pod) (etcd_debugging_server_alarms{alarm_type="CORRUPT"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "The CORRUPT alarm is raised, so writes fail."
          description: No majority of the members has the same data. Compare them with 'etcdctl endpoint hashkv --cluster'.
      - alert: EtchedQuotaLow
        expr: etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota."
          description: "'etched util du' shows what fills the store. Compact, delete keys, or raise --quota-backend-bytes."
      - alert: EtchedTenantNearLimit
        expr: max without (instance, pod) (etched_tenant_usage / (etched_tenant_limit > 0)) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ if $labels.user }}User {{ $labels.user }}{{ else }}Prefix {{ $labels.prefix }}{{ end }} uses {{ $value | humanizePercentage }} of its allowed {{ $labels.resource }}."
          description: "Beyond that, its requests fail. 'etched util quota list' and 'etched util limit list' show the figures. Only a compaction frees the bytes of a prefix."
      - alert: EtchedDiskLow
        expr: etched_disk_free_bytes < 2 * etched_disk_reserve_bytes
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize }}B free on its {{ $labels.volume }} volume."
          description: It will soon raise NOSPACE. Free some space, or enlarge the volume.
      - alert: EtchedDiskFillsUp
        expr: predict_linear(etched_disk_free_bytes[1h], 4 * 60 * 60) < etched_disk_reserve_bytes
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: at this rate its {{ $labels.volume }} volume is full within four hours."
          description: Check that the history is compacted, and what else writes to the volume.
      - alert: EtchedWaitsForDisk
        expr: etched_waits_for_disk == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no disk space for its log or for a snapshot."
          description: It is no part of any quorum, so do not stop another member. Free some space, but delete nothing in the data directory.
      - alert: EtchedMemoryLow
        expr: etched_memory_available_bytes < 1.5 * etched_memory_reserve_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of memory left."
          description: Add memory, or delete keys and compact.
      - alert: EtchedWaitsForMemory
        expr: etched_waits_for_memory == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no memory for the next log entry or for a snapshot."
          description: It falls behind the others. Add memory, or replace the member.
      - alert: EtchedBudgetExhausted
        expr: etched_budget_used_bytes / etched_budget_limit_bytes > 0.7
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its {{ $labels.budget }} budget."
          description: Clients do not read their responses, send requests slowly, or keep very many connections and watchers open. 'etched util top' shows them. New connections are refused from 75% on.
      - alert: EtchedFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.7 and ignoring (version) etched_build_info
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: It will soon refuse new connections. Raise the hard limit of open files, or find the client that leaks connections.
  - name: etched-storage
    rules:
      - alert: EtchedDiskHangs
        expr: etched_disk_wal_pending_sync_seconds > 10
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: a sync of the log has hung for {{ $value | humanizeDuration }}."
          description: It is no part of any quorum, so do not stop another member.
      - alert: EtchedCheckpointFailing
        expr: etched_storage_checkpoint_failing == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot save checkpoints, so its log and its memory grow."
          description: Its log has the reason.
      - alert: EtchedDataDiffers
        expr: etched_data_differs == 1
        labels:
          severity: critical
        annotations:
          summary: "The data of {{ $labels.instance }} differs from that of the other members."
          description: It serves no clients. Replace it.
      - alert: EtchedLostValues
        expr: etched_storage_lost_values > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has corrupt values of which no member has a good copy."
          description: Its log names the keys. Restore a backup, or put or delete those keys and compact.
  - name: etched-certificates
    rules:
      - alert: EtchedCertificateExpires
        expr: etched_certificate_expiry_timestamp_seconds{kind="leaf"} - time() < 7 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the certificate in --{{ $labels.flag }} expires within a week."
          description: Replace the file. The member reads it again for each new connection.
      - alert: EtchedAuthorityExpires
        expr: etched_certificate_expiry_timestamp_seconds{kind=~"ca|intermediate"} - time() < 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: a CA in --{{ $labels.flag }} expires within 30 days."
          description: Renew or replace the CA. If nothing depends on it any more, remove it from the file.
      - alert: EtchedCertificateAboutToExpire
        expr: etched_certificate_expiry_timestamp_seconds{kind!="crl"} - time() < 86400
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: a certificate ({{ $labels.kind }}) in --{{ $labels.flag }} has less than a day left."
          description: Once it has expired, new connections that depend on it fail. The log of the member names it.
      - alert: EtchedRevocationListOutdated
        expr: etched_certificate_expiry_timestamp_seconds{kind="crl"} < time()
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the CRL in --{{ $labels.flag }} is past its next update."
          description: The member keeps using it, so it accepts certificates that were revoked since. Replace the file.
      - alert: EtchedTLSFileUnusable
        expr: etched_tls_file_unusable == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot use the file in --{{ $labels.flag }}, or its key."
          description: It would not start again. If the file is a CRL, it already refuses new connections. Its log has the reason.
  - name: etched-backup
    rules:
      - alert: EtchedBackupLags
        expr: etched_backup_lag_seconds > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the continuous backup lacks the writes of the last {{ $value | humanizeDuration }}."
          description: The log of the leader says why. Raise the threshold if --backup-interval is longer.
      - alert: EtchedBackupStopped
        expr: etched_backup_lag_seconds > 10 * 60
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the continuous backup has not advanced for {{ $value | humanizeDuration }}."
          description: The destination is unreachable, or no member has its URL and key. The log of the leader says which.
      - alert: EtchedBackupFailing
        expr: increase(etched_backup_failures_total[10m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: requests to the continuous backup keep failing."
          description: Its log says which. Uploads may still succeed while verification or retention does not.
      - alert: EtchedBackupUnverified
        expr: etched_backup_verified_age_seconds > 60 * 60
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the last verified restore point is {{ $value | humanizeDuration }} old."
          description: The log of the leader says why. Raise the threshold if a base and its log exceed 2 GiB.
  - name: etched-service
    rules:
      - alert: EtchedStageSlow
        expr: histogram_quantile(0.99, rate(etched_request_stage_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: one request in a hundred spends {{ $value | humanizeDuration }} in the stage {{ $labels.stage }}."
          description: A commit waits for disks and network, a read index for the network, the other stages for the processor.
      - alert: EtchedSettingsDiffer
        expr: etched_cluster_settings_differing > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} of its flags differ from the cluster's settings."
          description: "'etched util top' names them. Either correct this member, or give the other members the same flags."
      - alert: EtchedSideJobPanics
        expr: increase(etched_side_job_failures_total{kind="panic"}[10m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the side job {{ $labels.task }} has panicked."
          description: The member continues, but the job may not be doing its work. Its log has the reason.

# Prometheus's alerting rules for nodes that have the option `monitor`. They expect the nodes of a cluster in the job `quorate`.
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus. Start its node, or replace its machine."
      - alert: QuorateNoNodes
        expr: absent(up{job="quorate"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has no target in the job quorate.
      - alert: QuorateNodeStalled
        expr: quorate_live == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The event loop of {{ $labels.instance }} does not run. Check its disk and memory, and restart it."
      - alert: QuorateNoLeader
        expr: quorate_raft_has_leader == 0 and ignoring (role) quorate_raft_role{role!="spare"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader: the cluster lacks a quorum, or this node is cut off. Run quorate check."
      - alert: QuorateTwoClusters
        expr: count by (job) (count by (job, history) (quorate_cluster_info)) > 1 or sum by (job) (quorate_raft_is_leader) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} are in two clusters, and clients may write to either. quorate check with all addresses names them."
      - alert: QuorateQuotaExhausted
        expr: quorate_quota_exhausted == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The quota of {{ $labels.instance }} refuses writes. Delete data and run VACUUM, or raise the quota."
      - alert: QuoratePeerUnreachable
        expr: quorate_peer_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader gets no answer from {{ $labels.peer }}."
      - alert: QuorateNodeNotReady
        expr: quorate_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready. Its /readyz says why."
      - alert: QuorateLeaderChangesOften
        expr: increase(quorate_raft_leader_changes_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen many leaders. Check the network and the disks."
      - alert: QuorateLockHeld
        expr: quorate_lock_held_seconds > 10
        labels: {severity: critical}
        annotations:
          summary: "A transaction on {{ $labels.instance }} blocks all writes to its database. quorate check names it."
      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.99, rate(quorate_fsync_duration_seconds_bucket[5m])) > 0.5 or quorate_fsync_pending_seconds > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow."
      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_available_bytes < 2e9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has less than 2 GB free."
      - alert: QuorateDatabasesAreLarge
        expr: quorate_data_size_bytes + quorate_wal_size_bytes > 1.5e9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The databases of {{ $labels.instance }} take more than 1.5 GB."
      - alert: QuorateDataNearLimit
        expr: quorate_data_size_bytes > 0.8 * quorate_data_limit_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The databases of {{ $labels.instance }} are close to their limit. Delete data and run VACUUM, or give the nodes more room."
      - alert: QuorateOpenFilesNearLimit
        expr: process_open_fds > 0.8 * process_max_fds and quorate_live
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is close to its limit of open files. .sessions lists its clients."
      - alert: QuorateCertificateExpires
        expr: quorate_tls_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within 30 days."
      - alert: QuorateTrustDiffers
        expr: count by (job) (count by (job, digest) (quorate_tls_trust_info)) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} have different CA files, so one may accept a revoked key. quorate check names it."
      - alert: QuorateReloadFailed
        expr: quorate_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its changed TLS files, and goes by the earlier ones. quorate check says why."
      - alert: QuorateTrustHasFault
        expr: quorate_tls_trust_faults > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The CA file of {{ $labels.instance }} has a left-over issuer, or a revocation list that is not honoured. Run quorate check."
      - alert: QuorateReleasesDiffer
        expr: count by (job) (count by (job, version) (quorate_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run different releases. Finish the upgrade."
      - alert: QuorateArchiveLags
        expr: quorate_archive_lag_seconds > 60 or up{job="quorate-archive"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The archiver {{ $labels.instance }} is down, or more than a minute behind."
      - alert: QuorateArchiveRemoteLags
        expr: quorate_archive_remote_lag_seconds > 60 unless quorate_archive_remote_lag_seconds - quorate_archive_upload_interval_seconds <= 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The remote copy of the archiver {{ $labels.instance }} is more than a minute behind, or has no base backup."
      - alert: QuorateArchiveRemoteShared
        expr: quorate_archive_remote_shared == 1
        labels: {severity: warning}
        annotations:
          summary: "Another cluster uses the remote of the archiver {{ $labels.instance }}. Give each cluster a remote of its own."
      - alert: QuorateArchiveHasGap
        expr: increase(quorate_archive_gaps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.instance }} has a new gap. quorate restore --list shows it."

# For `promtool test rules`. In each case, one node has the fault and another has what only looks like it.
rule_files: [../../scripts/prometheus/alerts.yml]
evaluation_interval: 30s
tests:
  - name: each alert fires for its fault alone
    interval: 30s
    input_series:
      - {series: 'up{job="quorate", instance="lost"}', values: 1 0x40}
      - {series: 'up{job="quorate", instance="restarts"}', values: 1x38 0 1 0}
      - {series: 'up{job="other", instance="other"}', values: 0x41}
      - {series: 'up{job="quorate-archive", instance="dead"}', values: 0x41}
      - {series: 'quorate_archive_lag_seconds{instance="behind"}', values: 0+30x41}
      - {series: 'quorate_archive_lag_seconds{instance="well"}', values: 1x41}
      - {series: 'quorate_archive_remote_lag_seconds{instance="cut-off"}', values: 0+30x41}
      - {series: 'quorate_archive_remote_lag_seconds{instance="well"}', values: 2x41}
      - {series: 'quorate_archive_remote_lag_seconds{instance="seldom"}', values: 300x41}
      - {series: 'quorate_archive_upload_interval_seconds{instance="seldom"}', values: 300x41}
      - {series: 'quorate_archive_remote_lag_seconds{instance="late"}', values: 400x41}
      - {series: 'quorate_archive_upload_interval_seconds{instance="late"}', values: 300x41}
      - {series: 'quorate_archive_remote_shared{instance="shared"}', values: 1x41}
      - {series: 'quorate_archive_remote_shared{instance="well"}', values: 0x41}
      - {series: 'quorate_quota_exhausted{instance="full"}', values: 1x41}
      - {series: 'quorate_quota_exhausted{instance="well"}', values: 0x41}
      - {series: 'quorate_tls_reload_failed{instance="unreadable"}', values: 1x41}
      - {series: 'quorate_tls_reload_failed{instance="renews"}', values: 0x38 1x2}
      - {series: 'quorate_tls_trust_faults{instance="left-over"}', values: 1x41}
      - {series: 'quorate_tls_trust_faults{instance="well"}', values: 0x41}
      - {series: 'quorate_archive_gaps_total{instance="missed"}', values: 0x30 1x10}
      - {series: 'quorate_archive_gaps_total{instance="long-ago"}', values: 1x41}
      - {series: 'quorate_live{instance="stalled"}', values: 0x41}
      - {series: 'quorate_live{instance="well"}', values: 1x41}
      - {series: 'quorate_raft_has_leader{instance="alone"}', values: 0x41}
      - {series: 'quorate_raft_role{instance="alone", role="voter"}', values: 1x41}
      - {series: 'quorate_raft_role{instance="alone", role="stand-by"}', values: 0x41}
      - {series: 'quorate_raft_has_leader{instance="elects"}', values: 1x39 0 0}
      - {series: 'quorate_raft_role{instance="elects", role="voter"}', values: 1x41}
      - {series: 'quorate_raft_has_leader{instance="spare"}', values: 0x41}
      - {series: 'quorate_raft_role{instance="spare", role="voter"}', values: 0x41}
      - {series: 'quorate_raft_role{instance="spare", role="spare"}', values: 1x41}
      - {series: 'quorate_peer_up{instance="leader", peer="cut-off"}', values: 0x41}
      - {series: 'quorate_peer_up{instance="leader", peer="well"}', values: 1x41}
      - {series: 'quorate_ready{instance="joins"}', values: 0x41}
      - {series: 'quorate_ready{instance="restarts"}', values: 1x36 0x4}
      - {series: 'quorate_raft_leader_changes_total{instance="flaps"}', values: 1+1x41}
      - {series: 'quorate_raft_leader_changes_total{instance="upgraded"}', values: 1x30 2 3 4x8}
      - {series: 'quorate_lock_held_seconds{instance="locked"}', values: 0x40 11}
      - {series: 'quorate_lock_held_seconds{instance="busy"}', values: 2x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="slow", le="0.25"}', values: 0+9x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="slow", le="2.5"}', values: 0+10x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="slow", le="+Inf"}', values: 0+10x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="well", le="0.25"}', values: 0+10x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="well", le="+Inf"}', values: 0+10x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="hangs", le="0.25"}', values: 10x41}
      - {series: 'quorate_fsync_duration_seconds_bucket{instance="hangs", le="+Inf"}', values: 10x41}
      - {series: 'quorate_fsync_pending_seconds{instance="hangs"}', values: 0+30x41}
      - {series: 'quorate_disk_available_bytes{instance="full"}', values: 1000000000x41}
      - {series: 'quorate_disk_available_bytes{instance="well"}', values: 3000000000x41}
      - {series: 'quorate_data_size_bytes{instance="large"}', values: 1000000000x41}
      - {series: 'quorate_wal_size_bytes{instance="large"}', values: 1000000000x41}
      - {series: 'quorate_data_size_bytes{instance="well"}', values: 1000000000x41}
      - {series: 'quorate_wal_size_bytes{instance="well"}', values: 0x41}
      - {series: 'quorate_data_limit_bytes{instance="large"}', values: 1200000000x41}
      - {series: 'quorate_data_limit_bytes{instance="well"}', values: 1300000000x41}
      - {series: 'quorate_live{instance="crowded"}', values: 1x41}
      - {series: 'process_open_fds{instance="crowded"}', values: 900x41}
      - {series: 'process_max_fds{instance="crowded"}', values: 1024x41}
      - {series: 'process_open_fds{instance="no node"}', values: 900x41}
      - {series: 'process_max_fds{instance="no node"}', values: 1024x41}
      - {series: 'quorate_tls_expiry_timestamp_seconds{instance="expires"}', values: 2000000x41}
      - {series: 'quorate_tls_expiry_timestamp_seconds{instance="well"}', values: 3000000x41}
    promql_expr_test:
      - expr: count by (alertname, instance, peer) (ALERTS{alertstate="firing"})
        eval_time: 20m30s
        exp_samples:
          - {labels: '{alertname="QuorateNodeDown", instance="lost"}', value: 1}
          - {labels: '{alertname="QuorateNodeStalled", instance="stalled"}', value: 1}
          - {labels: '{alertname="QuorateNoLeader", instance="alone"}', value: 1}
          - {labels: '{alertname="QuoratePeerUnreachable", instance="leader", peer="cut-off"}', value: 1}
          - {labels: '{alertname="QuorateNodeNotReady", instance="joins"}', value: 1}
          - {labels: '{alertname="QuorateLeaderChangesOften", instance="flaps"}', value: 1}
          - {labels: '{alertname="QuorateLockHeld", instance="locked"}', value: 1}
          - {labels: '{alertname="QuorateDiskSlow", instance="slow"}', value: 1}
          - {labels: '{alertname="QuorateDiskSlow", instance="hangs"}', value: 1}
          - {labels: '{alertname="QuorateDiskNearlyFull", instance="full"}', value: 1}
          - {labels: '{alertname="QuorateDatabasesAreLarge", instance="large"}', value: 1}
          - {labels: '{alertname="QuorateDataNearLimit", instance="large"}', value: 1}
          - {labels: '{alertname="QuorateOpenFilesNearLimit", instance="crowded"}', value: 1}
          - {labels: '{alertname="QuorateCertificateExpires", instance="expires"}', value: 1}
          - {labels: '{alertname="QuorateArchiveLags", instance="dead"}', value: 1}
          - {labels: '{alertname="QuorateArchiveLags", instance="behind"}', value: 1}
          - {labels: '{alertname="QuorateArchiveRemoteLags", instance="cut-off"}', value: 1}
          - {labels: '{alertname="QuorateArchiveHasGap", instance="missed"}', value: 1}
          - {labels: '{alertname="QuorateArchiveRemoteLags", instance="late"}', value: 1}
          - {labels: '{alertname="QuorateArchiveRemoteShared", instance="shared"}', value: 1}
          - {labels: '{alertname="QuorateQuotaExhausted", instance="full"}', value: 1}
          - {labels: '{alertname="QuorateReloadFailed", instance="unreadable"}', value: 1}
          - {labels: '{alertname="QuorateTrustHasFault", instance="left-over"}', value: 1}
  - name: the nodes of a job are compared
    interval: 1m
    input_series:
      - {series: 'up{job="quorate"}', values: 1x70}
      - {series: 'quorate_cluster_info{job="mixed", instance="a", history="1"}', values: 1x70}
      - {series: 'quorate_cluster_info{job="mixed", instance="b", history="2"}', values: 1x70}
      - {series: 'quorate_cluster_info{job="well", instance="a", history="3"}', values: 1x70}
      - {series: 'quorate_cluster_info{job="well", instance="b", history="3"}', values: 1x70}
      - {series: 'quorate_tls_trust_info{job="mixed", instance="a", digest="1"}', values: 1x70}
      - {series: 'quorate_tls_trust_info{job="mixed", instance="b", digest="2"}', values: 1x70}
      - {series: 'quorate_tls_trust_info{job="well", instance="a", digest="3"}', values: 1x70}
      - {series: 'quorate_tls_trust_info{job="well", instance="b", digest="3"}', values: 1x70}
      - {series: 'quorate_info{job="mixed", instance="a", version="1"}', values: 1x70}
      - {series: 'quorate_info{job="mixed", instance="b", version="2"}', values: 1x70}
      - {series: 'quorate_info{job="well", instance="a", version="3"}', values: 1x70}
      - {series: 'quorate_info{job="well", instance="b", version="3"}', values: 1x70}
      - {series: 'quorate_raft_is_leader{job="old", instance="a"}', values: 1x70}
      - {series: 'quorate_raft_is_leader{job="old", instance="b"}', values: 1x70}
      - {series: 'quorate_raft_is_leader{job="well", instance="a"}', values: 1x70}
      - {series: 'quorate_raft_is_leader{job="well", instance="b"}', values: 0x70}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="QuorateTwoClusters", job="mixed"}', value: 1}
          - {labels: '{alertname="QuorateTwoClusters", job="old"}', value: 1}
          - {labels: '{alertname="QuorateTrustDiffers", job="mixed"}', value: 1}
          - {labels: '{alertname="QuorateReleasesDiffer", job="mixed"}', value: 1}
  - name: a job without targets is noticed
    interval: 30s
    input_series:
      - {series: 'up{job="other"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="QuorateNoNodes"}', value: 1}

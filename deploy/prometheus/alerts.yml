# Prometheus alerts for Chronik. Load this file with rule_files, and scrape the admin port of every node in a job whose
# name starts with "chronik". If one Prometheus scrapes several clusters, they must differ in the label job, namespace
# or cluster:
#
#   scrape_configs:
#     - job_name: chronik
#       static_configs:
#         - targets: [node-1.example.com:9644, node-2.example.com:9644, node-3.example.com:9644]
#           labels: {cluster: production}
#
# The severity "page" needs immediate attention; "ticket" can wait for working hours.
# After a change, run: promtool test rules alerts_test.yml
groups:
  - name: chronik
    rules:
      - alert: ChronikNodeDown
        expr: up{job=~"chronik.*"} == 0
        for: 1m
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} is down, or its admin port is unreachable"}
      - alert: ChronikPartitionsWithoutLeader
        expr: sum by (job, namespace, cluster) (chronik_controller_leaderless_partitions) > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $value }} partitions have no leader"}
      - alert: ChronikUnderMinISR
        expr: sum by (job, namespace, cluster) (chronik_replica_under_min_isr) > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $value }} partitions are below min.insync.replicas and reject writes with acks=all"}
      - alert: ChronikUnderReplicated
        expr: sum by (job, namespace, cluster) (chronik_replica_under_replicated) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: "{{ $value }} partitions are under-replicated: a node is down or cannot keep up"}
      # increase() misses an election between a node's start and its first scrape, as after a long outage.
      - alert: ChronikUncleanElection
        expr: |
          increase(chronik_controller_unclean_elections_total[1h]) > 0
          or (chronik_controller_unclean_elections_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: page}
        annotations: {summary: "An unclean leader election may have lost records; 'chronik-server cluster status' lists the partitions"}
      # Also fires if all nodes of a cluster are down, or if no node is scraped at all.
      - alert: ChronikNoMajority
        expr: |
          (
            group by (job, namespace, cluster) (up{job=~"chronik.*"} or chronik_controller_active)
            unless sum by (job, namespace, cluster) (chronik_controller_active) > 0
          )
          or absent(up{job=~"chronik.*"} or chronik_controller_active)
        for: 1m
        labels: {severity: page}
        annotations: {summary: "The metadata quorum is lost: no leader can be elected, and metadata cannot be changed"}
      - alert: ChronikDiskNearlyFull
        expr: chronik_log_dir_free_bytes / chronik_log_dir_total_bytes < 0.15
        for: 5m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} free disk space"}
      - alert: ChronikDataDirectoryOffline
        expr: chronik_data_dir_offline == 1
        for: 2m
        labels: {severity: page}
        annotations: {summary: "The data directory {{ $labels.path }} of {{ $labels.instance }} is offline"}
      - alert: ChronikPartitionsDamaged
        expr: chronik_replica_offline > 0 or chronik_log_partitions_unreadable > 0
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} has corrupt records or a failing disk"}
      - alert: ChronikGroupsWithoutCoordinator
        expr: chronik_coordinator_failed_shards > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} cannot load {{ $value }} partitions of {{ $labels.topic }}, so their groups have no coordinator"}
      - alert: ChronikCompactionFailed
        expr: chronik_log_uncleanable_partitions > 0
        labels: {severity: ticket}
        annotations: {summary: "Compaction failed for {{ $value }} logs on {{ $labels.instance }}; they grow until the node restarts"}
      - alert: ChronikTransactionOverdue
        expr: chronik_replica_overdue_transaction_partitions > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "An overdue transaction blocks read_committed consumers on {{ $value }} partitions led by {{ $labels.instance }}"}
      # Every node reports the disks of all nodes.
      - alert: ChronikDiskProblem
        expr: max by (job, namespace, cluster, node) (chronik_cluster_disk_problem) == 1
        for: 5m
        labels: {severity: page}
        annotations: {summary: "The disk of node {{ $labels.node }} is slow or nearly full; other nodes take over its leadership where they can"}
      - alert: ChronikObjectStoreFailing
        expr: chronik_tier_store_failing == 1
        for: 5m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} cannot upload to the object store or read uploads back, so tiered topics grow on disk"}
      - alert: ChronikZoneRelayFailing
        expr: >-
          max_over_time(chronik_zone_relay_failed_paths[5m]) > 0
          or sum without (step) (rate(chronik_zone_relay_failures_total[5m])) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} replicates relayed topics directly between zones, or cannot delete their objects"}
      - alert: ChronikTieredRecordsLost
        expr: chronik_tier_lost_offsets > 0
        for: 5m
        labels: {severity: page}
        annotations: {summary: "The object store has lost records that {{ $labels.instance }} cannot upload again; chronik-server cluster status names the offsets"}
      - alert: ChronikRemoteReadsFailing
        expr: increase(chronik_tier_read_errors_total[3m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} cannot read from the object store, so consumers of old records wait"}
      # A node without backup.enable, such as a dedicated controller, reports 0.
      - alert: ChronikBackupOverdue
        expr: |
          min by (job, namespace, cluster) (chronik_backup_newest_point_age_seconds > 0)
            > 3 * max by (job, namespace, cluster) (chronik_backup_interval_seconds) + 600
        for: 5m
        labels: {severity: page}
        annotations: {summary: "The newest complete restore point is {{ $value | humanizeDuration }} old; a restore would lose all later writes"}
      - alert: ChronikMirrorStopped
        expr: max by (job, namespace, cluster, mirror) (chronik_mirror_topics{state="stopped"}) > 0
        labels: {severity: page}
        annotations: {summary: "Mirror {{ $labels.mirror }} has stopped topics; chronik-server mirror describe shows the reason"}
      # Adjust this threshold to the loss that a failover may cause.
      - alert: ChronikMirrorLag
        expr: max by (job, namespace, cluster, mirror) (chronik_mirror_lag_seconds) > 300
        for: 5m
        labels: {severity: page}
        annotations: {summary: "Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind; a failover would lose those writes"}
      - alert: ChronikMirrorFailing
        expr: sum by (job, namespace, cluster, mirror) (chronik_mirror_failing_partitions) > 0
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "Mirror {{ $labels.mirror }} cannot copy some partitions; chronik-server mirror describe shows the cause"}
      - alert: ChronikMirrorIncomplete
        expr: sum by (job, namespace, cluster, mirror) (chronik_mirror_notes{kind=~"conflict|error|offsets-held"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: "Mirror {{ $labels.mirror }} has a conflict, or cannot copy metadata or offsets; see chronik-server mirror describe"}
      - alert: ChronikMirrorLateWrites
        expr: max by (job, namespace, cluster, mirror) (chronik_mirror_notes{kind="late-writes"}) > 0
        labels: {severity: page}
        annotations: {summary: "The source of mirror {{ $labels.mirror }} has records after the promotion or failover; those records are not copied"}
      - alert: ChronikMirrorUnwatched
        expr: max by (job, namespace, cluster, mirror) (chronik_mirror_notes{kind="unwatched"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: "Mirror {{ $labels.mirror }} cannot detect writes to its source after the cutover; see chronik-server mirror describe"}
      - alert: ChronikSlowFlushes
        expr: |
          (rate(chronik_log_fsync_seconds_sum[5m]) + rate(chronik_log_volume_sync_seconds_sum[5m]))
          / (rate(chronik_log_fsync_seconds_count[5m]) + rate(chronik_log_volume_sync_seconds_count[5m])) > 0.1
          or rate(chronik_log_wal_sync_seconds_sum[5m]) / rate(chronik_log_wal_sync_seconds_count[5m]) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "An fsync takes {{ $value | humanizeDuration }} on {{ $labels.instance }}, which delays every producer"}
      - alert: ChronikQuorumRackRisk
        expr: chronik_raft_quorum_rack_risk > 0 and chronik_controller_active > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: "The loss of one rack would take the metadata quorum; 'chronik-server cluster status' names the rack"}
      - alert: ChronikManyElections
        expr: increase(chronik_raft_elections_won_total[1h]) > 3
        labels: {severity: ticket}
        annotations: {summary: "Frequent Raft elections: check the disks and the network, or raise raft.heartbeat.timeout.ms"}
      - alert: ChronikRequestsWaitForMemory
        expr: chronik_client_memory_waiting > 0
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "Requests wait for memory on {{ $labels.instance }}: raise queued.max.request.bytes, and set memory.limit to at least four times that"}
      - alert: ChronikCertificateEnds
        expr: |
          chronik_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          or chronik_tls_trusted_expiry_timestamp_seconds - time() < 14 * 86400
          or chronik_mirror_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: ticket}
        annotations: {summary: "A certificate or trusted CA of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"}
      - alert: ChronikCertificateNotRenewed
        expr: chronik_tls_renewal_failed == 1
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} cannot load a renewed certificate; see its log"}
      - alert: ChronikTrustStoreOutdated
        expr: chronik_rpc_untrusted_peers > 0
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "The trust store of {{ $labels.instance }} lacks the CA of another node; add it before either node restarts"}
      - alert: ChronikLoginsRefused
        expr: rate(chronik_logins_total{result="refused"}[5m]) > 1
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "Authentication keeps failing on {{ $labels.instance }}; the audit log has the client's address"}
      - alert: ChronikDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) chronik_controller_active
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors: raise LimitNOFILE in the unit"}
      # Adjust the next two thresholds to your consumers. The age follows the record timestamps, so exclude topics whose
      # producers set timestamps in the past.
      - alert: ChronikConsumerLag
        expr: max by (job, namespace, cluster, consumergroup, topic) (chronik_consumergroup_lag_records) > 10000
        for: 15m
        labels: {severity: ticket}
        annotations: {summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind on {{ $labels.topic }}"}
      - alert: ChronikConsumerLagTime
        expr: max by (job, namespace, cluster, consumergroup, topic) (chronik_consumergroup_lag_seconds) > 600
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "Group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}"}
      - alert: ChronikQueueLag
        expr: |
          max by (job, namespace, cluster, sharegroup, topic) (
            (chronik_sharegroup_lag_records - chronik_sharegroup_waiting_records) or chronik_sharegroup_lag_records
          ) > 10000
        for: 15m
        labels: {severity: ticket}
        annotations: {summary: "Share group {{ $labels.sharegroup }} is {{ $value }} records behind on {{ $labels.topic }}"}
      - alert: ChronikQueueBackoffFull
        expr: chronik_share_full_partitions > 0
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "A queue on {{ $labels.instance }} has too many failing records, and delivers only retries; chronik-server cluster status names it"}
      - alert: ChronikDeadLettersStuck
        expr: chronik_share_stuck_partitions > 0
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} cannot write dead letters; chronik-server cluster status names the queue and the cause"}
      - alert: ChronikLagUnknown
        expr: |
          chronik_consumergroup_lag_unknown > 0
          or chronik_sharegroup_lag_unknown > 0
          or chronik_consumergroup_shards_unknown > 0
          or chronik_kafka_exporter_left_out{what=~"groups|lags"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} cannot report some consumer lag: a leader or coordinator does not respond, a committed offset is past the log end, or metrics.kafka.series.max is too low"}

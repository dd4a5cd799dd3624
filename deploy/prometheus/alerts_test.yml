# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
tests:
  - name: healthy clusters raise no alert
    interval: 1m
    input_series:
      # Two clusters that differ in a label.
      - {series: 'up{job="chronik", cluster="a", instance="a1"}', values: 1x30}
      - {series: 'up{job="chronik", cluster="a", instance="a2"}', values: 1x30}
      - {series: 'up{job="chronik", cluster="b", instance="b1"}', values: 1x30}
      - {series: 'chronik_controller_active{job="chronik", cluster="a", instance="a1"}', values: 1x30}
      - {series: 'chronik_controller_active{job="chronik", cluster="a", instance="a2"}', values: 0x30}
      - {series: 'chronik_controller_active{job="chronik", cluster="b", instance="b1"}', values: 1x30}
      # Two that do not.
      - {series: 'chronik_controller_active{job="chronik", instance="c1"}', values: 1x30}
      - {series: 'chronik_controller_active{job="chronik", instance="d1"}', values: 1x30}
      # Other programs.
      - {series: 'up{job="shop", instance="s1"}', values: 0x30}
      - {series: 'process_open_fds{job="shop", instance="s2"}', values: 99x30}
      - {series: 'process_max_fds{job="shop", instance="s2"}', values: 100x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}

  - name: a healthy cluster does not hide a failed one
    interval: 1m
    input_series:
      - {series: 'up{job="chronik", cluster="healthy", instance="a1"}', values: 1x30}
      - {series: 'chronik_controller_active{job="chronik", cluster="healthy", instance="a1"}', values: 1x30}
      - {series: 'chronik_replica_under_min_isr{job="chronik", cluster="healthy", instance="a1"}', values: 0x30}
      - {series: 'chronik_controller_active{job="chronik", cluster="minority", instance="b1"}', values: 0x30}
      - {series: 'chronik_replica_under_min_isr{job="chronik", cluster="minority", instance="b1"}', values: 2x30}
      - {series: 'chronik_replica_under_min_isr{job="chronik", cluster="minority", instance="b2"}', values: 3x30}
      - {series: 'chronik_replica_under_replicated{job="chronik", cluster="minority", instance="b1"}', values: 2x30}
      - {series: 'chronik_controller_leaderless_partitions{job="chronik", cluster="minority", instance="b1"}', values: 1x30}
      - {series: 'up{job="chronik-down", instance="c1"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job, cluster) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ChronikNoMajority", job="chronik", cluster="minority"}', value: 1}
          - {labels: '{alertname="ChronikUnderMinISR", job="chronik", cluster="minority"}', value: 1}
          - {labels: '{alertname="ChronikUnderReplicated", job="chronik", cluster="minority"}', value: 1}
          - {labels: '{alertname="ChronikPartitionsWithoutLeader", job="chronik", cluster="minority"}', value: 1}
          - {labels: '{alertname="ChronikNoMajority", job="chronik-down"}', value: 1}
          - {labels: '{alertname="ChronikNodeDown", job="chronik-down"}', value: 1}
    alert_rule_test:
      - alertname: ChronikUnderMinISR
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: chronik, cluster: minority}
            exp_annotations: {summary: 5 partitions are below min.insync.replicas and reject writes with acks=all}

  - name: no node is scraped
    interval: 1m
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ChronikNoMajority"}', value: 1}

  - name: lag fires across a change of the coordinator, and counts partitions without a commit
    interval: 1m
    input_series:
      - {series: 'kafka_consumergroup_lag_sum{job="chronik", instance="a1", consumergroup="g", topic="t"}', values: 1529x30}
      - {series: 'chronik_consumergroup_lag_records{job="chronik", instance="a1", consumergroup="g", topic="t"}', values: 15000x9 stale}
      - {series: 'chronik_consumergroup_lag_records{job="chronik", instance="a2", consumergroup="g", topic="t"}', values: _x10 15000x20}
      - {series: 'chronik_consumergroup_lag_records{job="chronik", instance="a2", consumergroup="h", topic="t"}', values: 5x30}
      - {series: 'chronik_consumergroup_lag_seconds{job="chronik", instance="a2", consumergroup="h", topic="t"}', values: 0+60x30}
    alert_rule_test:
      - {alertname: ChronikConsumerLag, eval_time: 14m, exp_alerts: []}
      - alertname: ChronikConsumerLag
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: ticket, job: chronik, consumergroup: g, topic: t}
            exp_annotations: {summary: Group g is 15000 records behind on t}
      - alertname: ChronikConsumerLagTime
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: chronik, consumergroup: h, topic: t}
            exp_annotations: {summary: Group h is 20m 0s behind on t}

  - name: a relay whose probes succeed between its failures
    interval: 1m
    input_series:
      - {series: 'chronik_zone_relay_failed_paths{job="chronik", instance="a1"}', values: 1x8 0 1x8 0 1x8}
      - {series: 'chronik_zone_relay_failures_total{job="chronik", instance="a2", step="stage"}', values: 0+60x30}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing", alertname="ChronikZoneRelayFailing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{}', value: 2}

  - name: the alerts of a node fire
    interval: 1m
    input_series:
      - {series: 'chronik_controller_active{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_controller_unclean_elections_total{job="chronik", instance="a1"}', values: 0 1x30}
      - {series: 'chronik_data_dir_offline{job="chronik", instance="a1", path="/a"}', values: 0x30}
      - {series: 'chronik_data_dir_offline{job="chronik", instance="a1", path="/b"}', values: 1x30}
      - {series: 'chronik_zone_relay_failed_paths{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_log_dir_free_bytes{job="chronik", instance="a1"}', values: 10x30}
      - {series: 'chronik_log_dir_total_bytes{job="chronik", instance="a1"}', values: 100x30}
      - {series: 'chronik_log_partitions_unreadable{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_coordinator_failed_shards{job="chronik", instance="a1", topic="__consumer_offsets"}', values: 1x30}
      - {series: 'chronik_log_uncleanable_partitions{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_replica_overdue_transaction_partitions{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_tier_store_failing{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_tier_lost_offsets{job="chronik", instance="a1"}', values: 1000x30}
      - {series: 'chronik_tier_read_errors_total{job="chronik", instance="a1"}', values: 0+5x30}
      - {series: 'chronik_cluster_disk_problem{job="chronik", instance="a1", node="1"}', values: 1x30}
      - {series: 'chronik_cluster_disk_problem{job="chronik", instance="a2", node="1"}', values: 1x30}
      - {series: 'chronik_log_fsync_seconds_sum{job="chronik", instance="a1"}', values: 0+20x30}
      - {series: 'chronik_log_fsync_seconds_count{job="chronik", instance="a1"}', values: 0+100x30}
      - {series: 'chronik_log_volume_sync_seconds_sum{job="chronik", instance="a1"}', values: 0x30}
      - {series: 'chronik_log_volume_sync_seconds_count{job="chronik", instance="a1"}', values: 0x30}
      - {series: 'chronik_raft_elections_won_total{job="chronik", instance="a1"}', values: 0+1x30}
      - {series: 'chronik_raft_quorum_rack_risk{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_client_memory_waiting{job="chronik", instance="a1"}', values: 4x30}
      - {series: 'chronik_tls_trusted_expiry_timestamp_seconds{job="chronik", instance="a1", listener="SSL"}', values: 86400x30}
      - {series: 'chronik_tls_renewal_failed{job="chronik", instance="a1", listener="SSL"}', values: 1x30}
      - {series: 'chronik_rpc_untrusted_peers{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_logins_total{job="chronik", instance="a1", result="refused"}', values: 0+120x30}
      - {series: 'process_open_fds{job="chronik", instance="a1"}', values: 90x30}
      - {series: 'process_max_fds{job="chronik", instance="a1"}', values: 100x30}
      - {series: 'chronik_kafka_exporter_left_out{job="chronik", instance="a1", what="lags"}', values: 1x30}
    promql_expr_test:
      - expr: count by (node) (ALERTS{alertstate="firing", alertname="ChronikDiskProblem"})
        eval_time: 20m
        exp_samples: [{labels: '{node="1"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", instance="a1"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ChronikUncleanElection"}', value: 1}
          - {labels: '{alertname="ChronikDiskNearlyFull"}', value: 1}
          - {labels: '{alertname="ChronikDataDirectoryOffline"}', value: 1}
          - {labels: '{alertname="ChronikPartitionsDamaged"}', value: 1}
          - {labels: '{alertname="ChronikGroupsWithoutCoordinator"}', value: 1}
          - {labels: '{alertname="ChronikCompactionFailed"}', value: 1}
          - {labels: '{alertname="ChronikTransactionOverdue"}', value: 1}
          - {labels: '{alertname="ChronikObjectStoreFailing"}', value: 1}
          - {labels: '{alertname="ChronikTieredRecordsLost"}', value: 1}
          - {labels: '{alertname="ChronikZoneRelayFailing"}', value: 1}
          - {labels: '{alertname="ChronikRemoteReadsFailing"}', value: 1}
          - {labels: '{alertname="ChronikSlowFlushes"}', value: 1}
          - {labels: '{alertname="ChronikQuorumRackRisk"}', value: 1}
          - {labels: '{alertname="ChronikManyElections"}', value: 1}
          - {labels: '{alertname="ChronikRequestsWaitForMemory"}', value: 1}
          - {labels: '{alertname="ChronikCertificateEnds"}', value: 1}
          - {labels: '{alertname="ChronikCertificateNotRenewed"}', value: 1}
          - {labels: '{alertname="ChronikTrustStoreOutdated"}', value: 1}
          - {labels: '{alertname="ChronikLoginsRefused"}', value: 1}
          - {labels: '{alertname="ChronikDescriptors"}', value: 1}
          - {labels: '{alertname="ChronikLagUnknown"}', value: 1}

  - name: an old backup alerts once per cluster, and not for a long interval or one node with old metadata
    interval: 1m
    input_series:
      - {series: 'chronik_backup_newest_point_age_seconds{job="chronik", cluster="a", instance="a1"}', values: 0+60x30}
      - {series: 'chronik_backup_newest_point_age_seconds{job="chronik", cluster="a", instance="a2"}', values: 0+60x30}
      - {series: 'chronik_backup_newest_point_age_seconds{job="chronik", cluster="a", instance="controller"}', values: 0x30}
      - {series: 'chronik_backup_newest_point_age_seconds{job="chronik", cluster="b", instance="b1"}', values: 0+60x30}
      - {series: 'chronik_backup_newest_point_age_seconds{job="chronik", cluster="b", instance="b2"}', values: 30x30}
      - {series: 'chronik_backup_newest_point_age_seconds{job="chronik", cluster="hourly", instance="c1"}', values: 0+60x30}
      - {series: 'chronik_backup_interval_seconds{job="chronik", cluster="a", instance="a1"}', values: 60x30}
      - {series: 'chronik_backup_interval_seconds{job="chronik", cluster="b", instance="b1"}', values: 60x30}
      - {series: 'chronik_backup_interval_seconds{job="chronik", cluster="hourly", instance="c1"}', values: 3600x30}
    alert_rule_test:
      - alertname: ChronikBackupOverdue
        eval_time: 15m
      - alertname: ChronikBackupOverdue
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: page, job: chronik, cluster: a}
            exp_annotations: {summary: The newest complete restore point is 25m 0s old; a restore would lose all later writes}

  - name: a mirror alerts once per cluster, and not for a short outage or a note that needs no action
    interval: 1m
    input_series:
      - {series: 'chronik_mirror_topics{job="chronik", instance="a1", mirror="lost", state="stopped"}', values: 1x30}
      - {series: 'chronik_mirror_topics{job="chronik", instance="a2", mirror="lost", state="stopped"}', values: 1x30}
      - {series: 'chronik_mirror_topics{job="chronik", instance="a1", mirror="fine", state="stopped"}', values: 0x30}
      - {series: 'chronik_mirror_topics{job="chronik", instance="a1", mirror="fine", state="mirroring"}', values: 9x30}
      - {series: 'chronik_mirror_lag_seconds{job="chronik", instance="a1", mirror="cut", topic="a"}', values: 0+60x30}
      - {series: 'chronik_mirror_lag_seconds{job="chronik", instance="a2", mirror="cut", topic="b"}', values: 0+60x30}
      - {series: 'chronik_mirror_lag_seconds{job="chronik", instance="a1", mirror="fine", topic="c"}', values: 0x16 0+60x14}
      - {series: 'chronik_mirror_failing_partitions{job="chronik", instance="a1", mirror="cut"}', values: 2x30}
      - {series: 'chronik_mirror_failing_partitions{job="chronik", instance="a1", mirror="fine"}', values: 0x16 1x14}
      - {series: 'chronik_mirror_notes{job="chronik", instance="a1", mirror="moved", kind="late-writes"}', values: 1x30}
      - {series: 'chronik_mirror_notes{job="chronik", instance="a1", mirror="clash", kind="conflict"}', values: 1x30}
      - {series: 'chronik_mirror_notes{job="chronik", instance="a1", mirror="denied", kind="unwatched"}', values: 1x30}
      - {series: 'chronik_mirror_notes{job="chronik", instance="a1", mirror="fine", kind="missing-user"}', values: 3x30}
    promql_expr_test:
      - expr: count by (alertname, mirror) (ALERTS{alertstate="firing", alertname=~"ChronikMirror.*"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ChronikMirrorStopped", mirror="lost"}', value: 1}
          - {labels: '{alertname="ChronikMirrorLag", mirror="cut"}', value: 1}
          - {labels: '{alertname="ChronikMirrorFailing", mirror="cut"}', value: 1}
          - {labels: '{alertname="ChronikMirrorLateWrites", mirror="moved"}', value: 1}
          - {labels: '{alertname="ChronikMirrorIncomplete", mirror="clash"}', value: 1}
          - {labels: '{alertname="ChronikMirrorUnwatched", mirror="denied"}', value: 1}

  - name: queues alert only on lasting problems
    interval: 1m
    input_series:
      - {series: 'chronik_sharegroup_lag_records{job="chronik", instance="a1", sharegroup="slow", topic="jobs"}', values: 20000x30}
      - {series: 'chronik_sharegroup_lag_records{job="chronik", instance="a1", sharegroup="burst", topic="jobs"}', values: 0x15 20000x15}
      - {series: 'chronik_sharegroup_lag_records{job="chronik", instance="a1", sharegroup="delayed", topic="jobs"}', values: 20000x30}
      - {series: 'chronik_sharegroup_waiting_records{job="chronik", instance="a1", sharegroup="delayed", topic="jobs"}', values: 20000x30}
      - {series: 'chronik_sharegroup_lag_records{job="chronik", instance="a1", sharegroup="overdue", topic="jobs"}', values: 40000x30}
      - {series: 'chronik_sharegroup_waiting_records{job="chronik", instance="a1", sharegroup="overdue", topic="jobs"}', values: 20000x30}
      - {series: 'chronik_share_full_partitions{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_share_stuck_partitions{job="chronik", instance="a1"}', values: 1x30}
      - {series: 'chronik_share_stuck_partitions{job="chronik", instance="a2"}', values: 0x18 1x2}
    promql_expr_test:
      - expr: count by (alertname, instance, sharegroup) (ALERTS{alertstate="firing", severity="ticket"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ChronikQueueLag", sharegroup="slow"}', value: 1}
          - {labels: '{alertname="ChronikQueueLag", sharegroup="overdue"}', value: 1}
          - {labels: '{alertname="ChronikQueueBackoffFull", instance="a1"}', value: 1}
          - {labels: '{alertname="ChronikDeadLettersStuck", instance="a1"}', value: 1}

  - name: an unclean election before the first scrape fires for an hour
    interval: 1m
    input_series:
      - {series: 'chronik_controller_unclean_elections_total{job="chronik", instance="a1"}', values: 3x70}
      - {series: 'chronik_controller_unclean_elections_total{job="chronik", instance="a2"}', values: 0x70}
      - {series: 'process_start_time_seconds{job="chronik", instance="a1"}', values: 0x70}
      - {series: 'process_start_time_seconds{job="chronik", instance="a2"}', values: 0x70}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="ChronikUncleanElection"})
        eval_time: 5m
        exp_samples: [{labels: '{instance="a1"}', value: 1}]
      - {expr: 'ALERTS{alertname="ChronikUncleanElection"}', eval_time: 65m, exp_samples: []}

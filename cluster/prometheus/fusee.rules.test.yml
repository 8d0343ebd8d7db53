# For `promtool test rules`: each alert fires for its cause, and none for the work of every day.
rule_files: [fusee.rules.yml]
evaluation_interval: 1m
tests:
  - name: a rolling restart with a handover, a renewal in two steps, and a group of one
    interval: 1m
    input_series:
      - {series: 'up{job="fusee",cluster="c",instance="a"}', values: 1 1 1 1 0 0 1x20}
      - {series: 'up{job="fusee",cluster="c",instance="b"}', values: 1 0 0 1x23}
      - {series: 'fusee_replica_has_primary{cluster="c",replica="a"}', values: 1 1 1 1 stale _ 0 1x19}
      - {series: 'fusee_replica_has_primary{cluster="c",replica="b"}', values: 1 stale _ 1x23}
      - {series: 'fusee_replica_is_primary{cluster="c",replica="a"}', values: 1 1 1 1 stale _ 0x20}
      - {series: 'fusee_replica_is_primary{cluster="c",replica="b"}', values: 0 stale _ 1x23}
      - {series: 'fusee_replica_view{cluster="c",replica="a"}', values: 3 3 3 3 stale _ 4x20}
      - {series: 'fusee_replica_view{cluster="c",replica="b"}', values: 3 stale _ 4x23}
      - {series: 'fusee_replica_status{cluster="c",replica="a",status="normal"}', values: 1 1 1 1 stale _ 0 1x19}
      - {series: 'fusee_replica_flag{cluster="c",replica="a",flag="drained"}', values: 1x26}
      - {series: 'fusee_peer_flag{cluster="c",replica="b",peer="a",flag="cut_off"}', values: 0 0 0 0 1 1 1 0x19}
      - {series: 'fusee_group_replicas{cluster="c",replica="b"}', values: 3x26}
      - {series: 'fusee_quorum_margin_replicas{cluster="c",replica="b"}', values: _ _ _ 1 0 0 0 1x19}
      - {series: 'fusee_view_changes_total{cluster="c",replica="b",reason="handover"}', values: 0+1x26}
      - {series: 'fusee_view_changes_total{cluster="c",replica="b",reason="silence"}', values: 0 0 0 1x23}
      - {series: 'fusee_clock_offset_seconds{cluster="c",replica="b",peer="a"}', values: 0.2x26}
      - {series: 'fusee_tls_certificate_expiry_timestamp_seconds{cluster="c",replica="a"}', values: 9000000x26}
      - {series: 'fusee_tls_renewal_rejected{cluster="c",replica="a"}', values: 0 1 0x24}
      - {series: 'fusee_log_head_op{cluster="c",replica="b"}', values: 2+100x26}
      - {series: 'fusee_log_commit_op{cluster="c",replica="b"}', values: 0+100x26}
      - {series: 'fusee_health_check{cluster="c",replica="b",check="loop"}', values: 1x9 0 1x15}
      - {series: 'fusee_group_replicas{cluster="one",replica="a"}', values: 1x26}
      - {series: 'fusee_quorum_margin_replicas{cluster="one",replica="a"}', values: 0x26}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[25m])', eval_time: 25m, exp_samples: []}

  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="fusee",cluster="c",instance="a"}', values: 0x20}
      - {series: 'fusee_replica_has_primary{cluster="c",replica="a"}', values: 0x20}
      - {series: 'fusee_replica_is_primary{cluster="c",replica="a"}', values: 1x20}
      - {series: 'fusee_replica_is_primary{cluster="c",replica="b"}', values: 1x20}
      - {series: 'fusee_replica_view{cluster="c",replica="a"}', values: 3x20}
      - {series: 'fusee_replica_view{cluster="c",replica="b"}', values: 3x20}
      - {series: 'fusee_replica_status{cluster="c",replica="a",status="normal"}', values: 0x20}
      - {series: 'fusee_replica_flag{cluster="c",replica="a",flag="store_stuck"}', values: 1x20}
      - {series: 'fusee_peer_flag{cluster="c",replica="b",peer="a",flag="cut_off"}', values: 1x20}
      - {series: 'fusee_group_replicas{cluster="c",replica="b"}', values: 3x20}
      - {series: 'fusee_quorum_margin_replicas{cluster="c",replica="b"}', values: 0x20}
      - {series: 'fusee_view_changes_total{cluster="c",replica="b",reason="silence"}', values: 0x10 2x9}
      - {series: 'fusee_view_changes_total{cluster="c",replica="b",reason="no_quorum"}', values: 0x10 1x9}
      - {series: 'fusee_log_head_op{cluster="c",replica="b"}', values: 3x20}
      - {series: 'fusee_log_commit_op{cluster="c",replica="b"}', values: 1x20}
      - {series: 'fusee_health_check{cluster="c",replica="b",check="loop"}', values: 0x20}
      - {series: 'fusee_repair_timestamp_seconds{cluster="c",replica="a"}', values: 60x20}
      - {series: 'fusee_clock_offset_seconds{cluster="c",replica="b",peer="a"}', values: -4x20}
      - {series: 'fusee_tls_certificate_expiry_timestamp_seconds{cluster="c",replica="a"}', values: 86400x20}
      - {series: 'fusee_tls_renewal_rejected{cluster="c",replica="a"}', values: 0 1x19}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FuseeNoPrimary"}', value: 1}
          - {labels: '{alertname="FuseeAllReplicasDown"}', value: 1}
          - {labels: '{alertname="FuseeCommitsStuck"}', value: 1}
          - {labels: '{alertname="FuseePrimaryBlocked"}', value: 1}
          - {labels: '{alertname="FuseeTwoPrimariesInOneView"}', value: 1}
          - {labels: '{alertname="FuseeNoReplicaToSpare"}', value: 1}
          - {labels: '{alertname="FuseeReplicaDown"}', value: 1}
          - {labels: '{alertname="FuseeReplicaNotNormal"}', value: 1}
          - {labels: '{alertname="FuseeReplicaInTrouble"}', value: 1}
          - {labels: '{alertname="FuseeBackupOfNoUse"}', value: 1}
          - {labels: '{alertname="FuseeFrequentViewChanges"}', value: 1}
          - {labels: '{alertname="FuseeDiskDamaged"}', value: 1}
          - {labels: '{alertname="FuseeClockApart"}', value: 1}
          - {labels: '{alertname="FuseeCertificateExpiring"}', value: 1}
          - {labels: '{alertname="FuseeCertificateRejected"}', value: 1}

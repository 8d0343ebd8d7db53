# For `promtool test rules`: each alert fires for its cause, and none for the work of every day.
rule_files: [fusee.rules.yml]
evaluation_interval: 1m
tests:
  - name: a rolling upgrade with a handover and briefly held runs, a renewal in two steps, and a group of one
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
      - {series: 'process_start_time_seconds{job="fusee",cluster="c",instance="a"}', values: 0 0 0 0 stale _ 360x20}
      - {series: 'fusee_runs_held{cluster="c",instance="a",workflow="order",reason="no-code"}', values: 0+5x10 stale}
      - {series: 'fusee_runs_retrying{cluster="c",instance="b",workflow="order",attempt="2-4"}', values: 40x26}
      - {series: 'fusee_runs_retrying{cluster="c",instance="b",workflow="order",attempt="5-19"}', values: 3x9 0x16}
      - {series: 'fusee_build_info{cluster="c",instance="a",version="1"}', values: 1x9 stale}
      - {series: 'fusee_build_info{cluster="c",instance="b",version="2"}', values: 1x26}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.004096"}', values: 0+100x26}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x26}
      - {series: 'fusee_log_calibrated_write_seconds{cluster="c",instance="a"}', values: 0.00003x26}
      - {series: 'fusee_timer_lateness_seconds_bucket{cluster="c",instance="a",le="4.096"}', values: 0x4 0+100x21}
      - {series: 'fusee_timer_lateness_seconds_bucket{cluster="c",instance="a",le="16.384"}', values: 0x4 50+100x21}
      - {series: 'fusee_timer_lateness_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0x4 50+100x21}
      - {series: 'fusee_data_dir_free_bytes{cluster="c",instance="a"}', values: 900-5x26}
      - {series: 'fusee_data_dir_size_bytes{cluster="c",instance="a"}', values: 1000x26}
      - {series: 'fusee_event_loop_lag_seconds_sum{cluster="c",instance="a"}', values: 0+1x26}
      - {series: 'fusee_node_loop_lag_seconds{cluster="c",instance="a"}', values: 0 0.6 0.6 0.002x23}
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

  - name: a server rejects the certificate for its workers
    interval: 1m
    input_series:
      - {series: 'fusee_problem{instance="a",code="certificate_rejected"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FuseeCertificateRejected"}', value: 1}

  - name: an engine ignores a jump of its clock
    interval: 1m
    input_series:
      - {series: 'fusee_problem{cluster="c",instance="a",code="clock_jumped"}', values: 0 0 1x9 0}
    alert_rule_test:
      - {alertname: FuseeClockJumped, eval_time: 1m, exp_alerts: []}
      - alertname: FuseeClockJumped
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: 'The clock of c has jumped ahead: if it is wrong, repair it within ten minutes'
              runbook: docs/monitoring.md#fuseeclockjumped

  - name: a failed write has stopped an engine
    interval: 1m
    input_series:
      - {series: 'fusee_replica_status{cluster="c",instance="a",status="stopped"}', values: 0 0 1x5}
    alert_rule_test:
      - {alertname: FuseeEngineStopped, eval_time: 2m, exp_alerts: []}
      - alertname: FuseeEngineStopped
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: a, status: stopped}
            exp_annotations:
              summary: 'The engine of a has stopped: read its log, then restart it'
              runbook: docs/monitoring.md#fuseeenginestopped

  - name: a process ends again and again
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="fusee",cluster="c",instance="a"}', values: 0+60x10}
    alert_rule_test:
      - {alertname: FuseeReplicaRestarting, eval_time: 3m, exp_alerts: []}
      - alertname: FuseeReplicaRestarting
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: fusee, cluster: c, instance: a}
            exp_annotations:
              summary: 'a keeps restarting: read its log'
              runbook: docs/monitoring.md#fuseereplicarestarting

  - name: runs stay held across a failover
    interval: 1m
    input_series:
      - {series: 'fusee_runs_held{cluster="c",instance="a",workflow="order",reason="no-code"}', values: 7x5 stale}
      - {series: 'fusee_runs_held{cluster="c",instance="b",workflow="order",reason="no-code"}', values: _x6 7x20}
    alert_rule_test:
      - {alertname: FuseeRunsHeld, eval_time: 14m, exp_alerts: []}
      - alertname: FuseeRunsHeld
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, workflow: order, reason: no-code}
            exp_annotations:
              summary: '7 runs of order are held in c (no-code)'
              runbook: docs/monitoring.md#fuseerunsheld

  - name: runs keep retrying across a failover
    interval: 30s
    input_series:
      - {series: 'fusee_runs_retrying{cluster="c",instance="a",workflow="order",attempt="5-19"}', values: 7x11 stale}
      - {series: 'fusee_runs_retrying{cluster="c",instance="b",workflow="order",attempt="2-4"}', values: _x13 90x30}
      - {series: 'fusee_runs_retrying{cluster="c",instance="b",workflow="order",attempt="5-19"}', values: _x13 2x30}
      - {series: 'fusee_runs_retrying{cluster="c",instance="b",workflow="order",attempt="20+"}', values: _x13 5x30}
    alert_rule_test:
      - {alertname: FuseeRunsRetrying, eval_time: 14m, exp_alerts: []}
      - alertname: FuseeRunsRetrying
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, workflow: order}
            exp_annotations:
              summary: '7 runs of order keep retrying a step in c'
              runbook: docs/monitoring.md#fuseerunsretrying

  - name: a schedule misses a time, and another cannot start its run
    interval: 1m
    input_series:
      - {series: 'fusee_schedule_missed_total{cluster="c",instance="a",schedule="nightly",reason="catchup"}', values: _x20 1x40}
      - {series: 'fusee_schedule_missed_total{cluster="c",instance="a",schedule="nightly",reason="overlap"}', values: _x20 0x40}
      - {series: 'fusee_schedule_start_failures_total{cluster="c",instance="a",schedule="hourly"}', values: 0+1x20}
    alert_rule_test:
      - alertname: FuseeScheduleMissed
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, schedule: nightly, reason: catchup}
            exp_annotations:
              summary: 'Schedule nightly in c has missed a time (catchup)'
              runbook: docs/monitoring.md#fuseeschedulemissed
      - {alertname: FuseeScheduleMissed, eval_time: 45m, exp_alerts: []}
      - {alertname: FuseeScheduleCannotStart, eval_time: 9m, exp_alerts: []}
      - alertname: FuseeScheduleCannotStart
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, schedule: hourly}
            exp_annotations:
              summary: 'Schedule hourly in c cannot start its run'
              runbook: docs/monitoring.md#fuseeschedulecannotstart

  - name: a disk becomes slow after six hours, and stays slow for twice as long
    interval: 1m
    input_series:
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.001024"}', values: 0+100x360 36000x720}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.032768"}', values: 0+100x360 36000x720}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.065536"}', values: 0+100x1080}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x1080}
    alert_rule_test:
      - {alertname: FuseeLogDeviceSlow, eval_time: 6h9m, exp_alerts: []}
      - alertname: FuseeLogDeviceSlow
        eval_time: 6h15m
        exp_alerts: &slow_disk
          - exp_labels: {severity: warning, cluster: c, instance: a}
            exp_annotations:
              summary: 'The disk of a writes over 5 times slower than it usually does'
              runbook: docs/monitoring.md#fuseelogdeviceslow
      - {alertname: FuseeLogDeviceSlow, eval_time: 18h, exp_alerts: *slow_disk}

  - name: a disk has always been slow, whatever its calibration says
    interval: 1m
    input_series:
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.032768"}', values: 0x240}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.065536"}', values: 0+100x240}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x240}
      - {series: 'fusee_log_calibrated_write_seconds{cluster="c",instance="a"}', values: 0.00013x240}
    alert_rule_test:
      - {alertname: FuseeLogDeviceSlow, eval_time: 20m, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 4h, exp_alerts: []}

  - name: one fast disk takes twice as long and another eight times, both below the floor
    interval: 1m
    input_series:
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.001024"}', values: 0+100x120 12000x60}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.002048"}', values: 0+100x180}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x180}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="b",le="0.001024"}', values: 0+100x120 12000x60}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="b",le="0.008192"}', values: 0+100x180}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="b",le="+Inf"}', values: 0+100x180}
    alert_rule_test:
      - {alertname: FuseeLogDeviceSlow, eval_time: 2h20m, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 3h, exp_alerts: []}

  - name: a new replica writes a little, and then catches up slowly for half an hour
    interval: 1m
    input_series:
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.001024"}', values: 0+100x10 1000x29 1100+100x140}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.032768"}', values: 0+100x10 1000x29 1100+100x140}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.065536"}', values: 0+100x180}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x180}
    alert_rule_test:
      - {alertname: FuseeLogDeviceSlow, eval_time: 25m, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 40m, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 90m, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 3h, exp_alerts: []}

  - name: a restart keeps the history, so the slow disk of a is reported and that of b is not
    interval: 1m
    input_series:
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.001024"}', values: 0+100x120 stale _x9 0x40}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.032768"}', values: 0+100x120 stale _x9 0x40}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.065536"}', values: 0+100x120 stale _x9 0+100x40}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x120 stale _x9 0+100x40}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="b",le="0.001024"}', values: 0+100x120 stale _x9 0+100x40}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="b",le="+Inf"}', values: 0+100x120 stale _x9 0+100x40}
    alert_rule_test:
      - {alertname: FuseeLogDeviceSlow, eval_time: 2h15m, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 2h30m, exp_alerts: *slow_disk}

  - name: idle hours are no part of the history
    interval: 1m
    input_series:
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.001024"}', values: 0+100x30 3000x299 3000x30}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.032768"}', values: 0+100x30 3000x299 3000x30}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="0.065536"}', values: 0+100x30 3000x299 3100+100x30}
      - {series: 'fusee_log_write_duration_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x30 3000x299 3100+100x30}
    alert_rule_test:
      - {alertname: FuseeLogDeviceSlow, eval_time: 5h, exp_alerts: []}
      - {alertname: FuseeLogDeviceSlow, eval_time: 5h50m, exp_alerts: *slow_disk}

  - name: a disk fills up
    interval: 1m
    input_series:
      - {series: 'fusee_data_dir_free_bytes{cluster="c",instance="a"}', values: 450-5x40}
      - {series: 'fusee_data_dir_size_bytes{cluster="c",instance="a"}', values: 1000x40}
    alert_rule_test:
      - {alertname: FuseeDiskWillFill, eval_time: 20m, exp_alerts: []}
      - alertname: FuseeDiskWillFill
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: a}
            exp_annotations:
              summary: 'The disk of a will be full within 4 hours'
              runbook: docs/monitoring.md#fuseediskwillfill

  - name: an application blocks its loop
    interval: 1m
    input_series:
      - {series: 'fusee_event_loop_lag_seconds_sum{cluster="c",instance="a"}', values: 0+30x20}
    alert_rule_test:
      - {alertname: FuseeEventLoopStalled, eval_time: 9m, exp_alerts: []}
      - alertname: FuseeEventLoopStalled
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: a}
            exp_annotations:
              summary: 'The event loop of a is blocked or overloaded for over a quarter of the time'
              runbook: docs/monitoring.md#fuseeeventloopstalled

  - name: steps starve the node's thread
    interval: 1m
    input_series:
      - {series: 'fusee_node_loop_lag_seconds{cluster="c",instance="a"}', values: 0.6x20}
    alert_rule_test:
      - {alertname: FuseeNodeThreadLate, eval_time: 9m, exp_alerts: []}
      - alertname: FuseeNodeThreadLate
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, instance: a}
            exp_annotations:
              summary: 'The replication thread of a runs late, which risks a failover'
              runbook: docs/monitoring.md#fuseenodethreadlate

  - name: timers are late
    interval: 1m
    input_series:
      - {series: 'fusee_timer_lateness_seconds_bucket{cluster="c",instance="a",le="4.096"}', values: 0+10x20}
      - {series: 'fusee_timer_lateness_seconds_bucket{cluster="c",instance="a",le="16.384"}', values: 0+100x20}
      - {series: 'fusee_timer_lateness_seconds_bucket{cluster="c",instance="a",le="+Inf"}', values: 0+100x20}
    alert_rule_test:
      - {alertname: FuseeTimersLate, eval_time: 9m, exp_alerts: []}
      - alertname: FuseeTimersLate
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'Timers fire seconds late in c: the primary is overloaded'
              runbook: docs/monitoring.md#fuseetimerslate

  - name: an upgrade was left half done
    interval: 1m
    input_series:
      - {series: 'fusee_build_info{cluster="c",instance="a",version="1"}', values: 1x130}
      - {series: 'fusee_build_info{cluster="c",instance="b",version="2"}', values: 1x130}
    alert_rule_test:
      - {alertname: FuseeVersionsDiffer, eval_time: 110m, exp_alerts: []}
      - alertname: FuseeVersionsDiffer
        eval_time: 125m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'The replicas of c run different versions of Fusee: finish the upgrade'
              runbook: docs/monitoring.md#fuseeversionsdiffer

  - name: the backup falls behind, and a failover does not hide it
    interval: 1m
    input_series:
      - {series: 'fusee_backup_lag_seconds{cluster="c",instance="a"}', values: 0+60x10 stale}
      - {series: 'fusee_backup_lag_seconds{cluster="c",instance="b"}', values: _x11 660+60x20}
    alert_rule_test:
      - {alertname: FuseeBackupStale, eval_time: 14m, exp_alerts: []}
      - alertname: FuseeBackupStale
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'The backup of c is more than 5 minutes behind'
              runbook: docs/monitoring.md#fuseebackupstale

  - name: a short outage of the backup is no alert, and a lasting one is, across a failover
    interval: 1m
    input_series:
      - {series: 'fusee_problem{cluster="c",instance="a",code="backup_failing"}', values: 0 1 1 0x16 1 1 1 stale}
      - {series: 'fusee_problem{cluster="c",instance="b",code="backup_failing"}', values: 0x23 1x10}
    alert_rule_test:
      - {alertname: FuseeBackupFailing, eval_time: 4m, exp_alerts: []}
      - {alertname: FuseeBackupFailing, eval_time: 7m, exp_alerts: []}
      - {alertname: FuseeBackupFailing, eval_time: 24m, exp_alerts: []}
      - alertname: FuseeBackupFailing
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'Requests for the backup of c keep failing: see fusee cluster status'
              runbook: docs/monitoring.md#fuseebackupfailing

  - name: an outage has left a gap in the backup
    interval: 1m
    input_series:
      - {series: 'fusee_backup_gaps{cluster="c",instance="a"}', values: 0x10 1x100}
    alert_rule_test:
      - {alertname: FuseeBackupGap, eval_time: 9m, exp_alerts: []}
      - {alertname: FuseeBackupGap, eval_time: 90m, exp_alerts: []}
      - alertname: FuseeBackupGap
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'The backup of c has a new gap, to which it cannot be restored'
              runbook: docs/monitoring.md#fuseebackupgap

  - name: the store has lost the backup
    interval: 1m
    input_series:
      - {series: 'fusee_problem{cluster="c",instance="a",code="backup_history_lost"}', values: 0x10 1x59 0x10}
    alert_rule_test:
      - {alertname: FuseeBackupHistoryLost, eval_time: 9m, exp_alerts: []}
      - {alertname: FuseeBackupHistoryLost, eval_time: 75m, exp_alerts: []}
      - alertname: FuseeBackupHistoryLost
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'The backup of c has lost history: see fusee backup status'
              runbook: docs/monitoring.md#fuseebackuphistorylost

  - name: a restored group is not resumed
    interval: 1m
    input_series:
      - {series: 'fusee_restore_paused{cluster="c",instance="a"}', values: 1x70 0x10}
    alert_rule_test:
      - {alertname: FuseeRestorePaused, eval_time: 55m, exp_alerts: []}
      - {alertname: FuseeRestorePaused, eval_time: 75m, exp_alerts: []}
      - alertname: FuseeRestorePaused
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'c is still paused after a restore, so no workflow runs: run fusee backup resume'
              runbook: docs/monitoring.md#fuseerestorepaused

  - name: a backup that is a week old has never been verified
    interval: 5m
    input_series:
      - {series: 'fusee_backup_verified_timestamp_seconds{cluster="c",instance="a"}', values: 0x2100}
      - {series: 'fusee_backup_start_timestamp_seconds{cluster="c",instance="a"}', values: 0x2100}
    alert_rule_test:
      - {alertname: FuseeBackupUnverified, eval_time: 2h, exp_alerts: []}
      - {alertname: FuseeBackupUnverified, eval_time: 167h, exp_alerts: []}
      - alertname: FuseeBackupUnverified
        eval_time: 170h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'The backup of c has not been verified for 7 days'
              runbook: docs/monitoring.md#fuseebackupunverified

  - name: a lease that lapses is no alert, and a server without workers is one
    interval: 15s
    input_series:
      - {series: 'fusee_server_shards{cluster="c",state="reserved"}', values: 0x3 32 0x40}
      - {series: 'fusee_server_shards{cluster="c",state="free"}', values: 0x19 64x25}
    alert_rule_test:
      - {alertname: FuseeShardsWithoutWorker, eval_time: 2m, exp_alerts: []}
      - alertname: FuseeShardsWithoutWorker
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: 'Runs of c have no worker: see fusee cluster status'
              runbook: docs/monitoring.md#fuseeshardswithoutworker

  - name: a slow move is no alert, and a shard that stays without an owner is one
    interval: 15s
    input_series:
      - {series: 'fusee_server_shards{cluster="c",state="free"}', values: 0x40}
      - {series: 'fusee_problem{cluster="c",code="shards_unowned"}', values: 0 1x2 0x15 1x20}
    alert_rule_test:
      - {alertname: FuseeShardsWithoutWorker, eval_time: 2m, exp_alerts: []}
      - alertname: FuseeShardsWithoutWorker
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: 'Runs of c have no worker: see fusee cluster status'
              runbook: docs/monitoring.md#fuseeshardswithoutworker

  - name: a fleet without workers is an alert only while it has a backlog
    interval: 1m
    input_series:
      - {series: 'fusee_fleet_workers{cluster="c", fleet="mail"}', values: 0x20 1x10}
      - {series: 'fusee_fleet_backlog{cluster="c", fleet="mail"}', values: 0x9 3x21}
    alert_rule_test:
      - {alertname: FuseeFleetWithoutWorkers, eval_time: 14m, exp_alerts: []}
      - alertname: FuseeFleetWithoutWorkers
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, fleet: mail}
            exp_annotations:
              summary: 'Fleet mail of c has work and no worker: see fusee fleet list'
              runbook: docs/monitoring.md#fuseefleetwithoutworkers
      - {alertname: FuseeFleetWithoutWorkers, eval_time: 22m, exp_alerts: []}

  - name: a refused stored call is an alert for an hour
    interval: 1m
    input_series:
      - {series: 'fusee_server_stored_calls_refused_total{cluster="c"}', values: 0x5 1x80}
    alert_rule_test:
      - {alertname: FuseeStoredCallRefused, eval_time: 4m, exp_alerts: []}
      - alertname: FuseeStoredCallRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'A worker of c has refused a stored start or signal: see fusee calls list --refused'
              runbook: docs/monitoring.md#fuseestoredcallrefused
      - {alertname: FuseeStoredCallRefused, eval_time: 70m, exp_alerts: []}

  - name: an old or a refused row of an outbox is an alert until it is gone
    interval: 1m
    input_series:
      - {series: 'fusee_outbox_oldest_row_age_seconds{cluster="c", outbox="default"}', values: 0+60x15 0x10}
      - {series: 'fusee_outbox_refused_rows{cluster="c", outbox="default"}', values: 0x9 1x5 0x10}
    alert_rule_test:
      - {alertname: FuseeOutboxStalled, eval_time: 9m, exp_alerts: []}
      - alertname: FuseeOutboxStalled
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, outbox: default}
            exp_annotations:
              summary: 'A row of the outbox default has waited for over 10 minutes: see its error in the table'
              runbook: docs/monitoring.md#fuseeoutboxstalled
      - {alertname: FuseeOutboxStalled, eval_time: 20m, exp_alerts: []}
      - {alertname: FuseeOutboxRowRefused, eval_time: 9m, exp_alerts: []}
      - alertname: FuseeOutboxRowRefused
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, outbox: default}
            exp_annotations:
              summary: 'The engine has refused a row of the outbox default: see its error in the table'
              runbook: docs/monitoring.md#fuseeoutboxrowrefused
      - {alertname: FuseeOutboxRowRefused, eval_time: 20m, exp_alerts: []}

  - name: a worker that is replaced is no alert, and one that stays lost is one
    interval: 1m
    input_series:
      - {series: 'fusee_problem{cluster="c",code="worker_lost"}', values: 0 1 1 0x6 1x10}
    alert_rule_test:
      - {alertname: FuseeWorkerLost, eval_time: 7m, exp_alerts: []}
      - alertname: FuseeWorkerLost
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: 'A worker of c has stopped answering: see fusee cluster status'
              runbook: docs/monitoring.md#fuseeworkerlost

  - name: the disk of a standalone engine is full
    interval: 1m
    input_series:
      - {series: 'fusee_problem{cluster="c",instance="a",code="disk_full"}', values: 0x4 1x5}
    alert_rule_test:
      - {alertname: FuseeDiskFull, eval_time: 4m, exp_alerts: []}
      - alertname: FuseeDiskFull
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: a, code: disk_full}
            exp_annotations:
              summary: 'a refuses starts: free space on its disk'
              runbook: docs/monitoring.md#fuseediskfull

  - name: the full disk of a replica is not that of a standalone engine
    interval: 1m
    input_series:
      - {series: 'fusee_problem{cluster="c",instance="a",code="disk_full"}', values: 1x20}
      - {series: 'fusee_replica_info{cluster="c",instance="a"}', values: 1x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[20m])', eval_time: 20m, exp_samples: []}

  - name: a problem without an alert of its own is an alert once it lasts, across a failover
    interval: 30s
    input_series:
      - {series: 'fusee_problem{cluster="c",instance="a",code="replica_unconnected"}', values: 1x15 stale}
      - {series: 'fusee_problem{cluster="c",instance="b",code="replica_unconnected"}', values: 0x16 1x30}
      - {series: 'fusee_problem{cluster="c",instance="b",code="replica_behind"}', values: 1x46}
    alert_rule_test:
      - {alertname: FuseeProblem, eval_time: 14m, exp_alerts: []}
      - alertname: FuseeProblem
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, code: replica_unconnected}
            exp_annotations:
              summary: 'c has the problem replica_unconnected: see fusee cluster status'
              runbook: docs/monitoring.md#fuseeproblem

  - name: a queue that admits nothing is an alert across a failover, unless it is paused, slow by design, moving or empty
    interval: 30s
    input_series:
      - {series: 'fusee_queue_waiting_runs{cluster="c",instance="a",queue="stuck"}', values: 7x59 stale}
      - {series: 'fusee_queue_admitted_total{cluster="c",instance="a",queue="stuck"}', values: 40x59 stale}
      - {series: 'fusee_queue_waiting_runs{cluster="c",instance="b",queue="stuck"}', values: _x60 7x90}
      - {series: 'fusee_queue_admitted_total{cluster="c",instance="b",queue="stuck"}', values: _x60 0x90}
      - {series: 'fusee_queue_waiting_runs{cluster="c",instance="a",queue="paused"}', values: 7x150}
      - {series: 'fusee_queue_paused{cluster="c",instance="a",queue="paused"}', values: 1x150}
      - {series: 'fusee_queue_waiting_runs{cluster="c",instance="a",queue="daily"}', values: 7x150}
      - {series: 'fusee_queue_rate_per_second{cluster="c",instance="a",queue="daily"}', values: 0.0000116x150}
      - {series: 'fusee_queue_waiting_runs{cluster="c",instance="a",queue="moving"}', values: 7x150}
      - {series: 'fusee_queue_admitted_total{cluster="c",instance="a",queue="moving"}', values: 0x49 1x49 2x50}
      - {series: 'fusee_queue_waiting_runs{cluster="c",instance="a",queue="empty"}', values: 0x150}
    alert_rule_test:
      - {alertname: FuseeQueueStalled, eval_time: 59m, exp_alerts: []}
      - alertname: FuseeQueueStalled
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, queue: stuck}
            exp_annotations:
              summary: '7 runs wait in the queue stuck of c, which admits none'
              runbook: docs/monitoring.md#fuseequeuestalled

  - name: a pool without a step worker is an alert soon, one behind endless steps later, and a busy one never
    interval: 30s
    input_series:
      - {series: 'fusee_pool_waiting_steps{cluster="c",instance="a",pool="deserted"}', values: 3x150}
      - {series: 'fusee_pool_running_steps{cluster="c",instance="a",pool="deserted"}', values: 0x150}
      - {series: 'fusee_pool_started_steps_total{cluster="c",instance="a",pool="deserted"}', values: 5x150}
      - {series: 'fusee_pool_waiting_steps{cluster="c",instance="a",pool="hung"}', values: 4x150}
      - {series: 'fusee_pool_running_steps{cluster="c",instance="a",pool="hung"}', values: 2x150}
      - {series: 'fusee_pool_started_steps_total{cluster="c",instance="a",pool="hung"}', values: 2x150}
      - {series: 'fusee_pool_waiting_steps{cluster="c",instance="a",pool="busy"}', values: 900x150}
      - {series: 'fusee_pool_running_steps{cluster="c",instance="a",pool="busy"}', values: 2x150}
      - {series: 'fusee_pool_started_steps_total{cluster="c",instance="a",pool="busy"}', values: 0+3x150}
      - {series: 'fusee_pool_waiting_steps{cluster="c",instance="a",pool="quick"}', values: 1x150}
      - {series: 'fusee_pool_running_steps{cluster="c",instance="a",pool="quick"}', values: 0x150}
      - {series: 'fusee_pool_started_steps_total{cluster="c",instance="a",pool="quick"}', values: 0+9x150}
      - {series: 'fusee_pool_stuck_steps{cluster="c",instance="a",pool="quick"}', values: 2x150}
      - {series: 'fusee_pool_processes{cluster="c",instance="a",pool="quick"}', values: 1x150}
      - {series: 'fusee_pool_stuck_steps{cluster="c",instance="a",pool="deserted"}', values: 3x150}
      - {series: 'fusee_pool_processes{cluster="c",instance="a",pool="deserted"}', values: 0x150}
    alert_rule_test:
      - {alertname: FuseePoolLacksCode, eval_time: 9m, exp_alerts: []}
      - alertname: FuseePoolLacksCode
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, pool: quick}
            exp_annotations:
              summary: '2 steps wait in the pool quick of c, and no process has their code and can read their inputs'
              runbook: docs/monitoring.md#fuseepoollackscode
      - {alertname: FuseePoolWithoutWorker, eval_time: 9m, exp_alerts: []}
      - alertname: FuseePoolWithoutWorker
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, pool: deserted}
            exp_annotations:
              summary: '3 steps wait in the pool deserted of c, and no step worker takes them'
              runbook: docs/monitoring.md#fuseepoolwithoutworker
      - {alertname: FuseePoolStalled, eval_time: 59m, exp_alerts: []}
      - alertname: FuseePoolStalled
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, pool: hung}
            exp_annotations:
              summary: '4 steps wait in the pool hung of c behind steps that do not end'
              runbook: docs/monitoring.md#fuseepoolstalled

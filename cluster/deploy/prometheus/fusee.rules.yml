# Alerts on a group of replicas or a standalone engine. They expect a job named fusee, and none
# fires for a failover or a rolling restart. `runbook` is a path in Fusee's repository.
groups:
  - name: fusee
    rules:
      # Backups count: a primary that lives and cannot be scraped wakes nobody.
      - alert: FuseeNoPrimary
        expr: max by (cluster) (fusee_replica_has_primary) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'Nothing commits in {{ $labels.cluster }}: see fusee cluster status'
          runbook: docs/monitoring.md#fuseenoprimary
      - alert: FuseeAllReplicasDown
        expr: max by (cluster) (up{job="fusee"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No replica of {{ $labels.cluster }} answers: see fusee cluster status'
          runbook: docs/monitoring.md#fuseeallreplicasdown
      # Heartbeats are answered while disks hang, and sent while the application does.
      - alert: FuseeCommitsStuck
        expr: >-
          fusee_log_commit_op < fusee_log_head_op offset 1m
          and fusee_log_commit_op < fusee_log_head_op and fusee_replica_is_primary == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No quorum of disks writes in {{ $labels.cluster }}: see fusee cluster status'
          runbook: docs/monitoring.md#fuseecommitsstuck
      - alert: FuseePrimaryBlocked
        expr: fusee_health_check{check="loop"} == 0 and ignoring (check) fusee_replica_is_primary == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No run goes on in {{ $labels.cluster }}: the event loop of {{ $labels.instance }} is blocked'
          runbook: docs/monitoring.md#fuseeprimaryblocked
      # Of two views there may be two for a moment, as scrapes are not simultaneous.
      - alert: FuseeTwoPrimariesInOneView
        expr: >-
          max by (cluster) (count_values by (cluster) ("view",
          fusee_replica_view and on (cluster, replica) fusee_replica_is_primary == 1)) > 1
        labels: {severity: critical}
        annotations:
          summary: 'An invariant is broken in {{ $labels.cluster }}: stop it, and keep its logs'
          runbook: docs/monitoring.md#fuseetwoprimariesinoneview
      - alert: FuseeNoReplicaToSpare
        expr: min by (cluster) (fusee_quorum_margin_replicas and fusee_group_replicas > 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The next loss stops commits in {{ $labels.cluster }}: see fusee cluster status'
          runbook: docs/monitoring.md#fuseenoreplicatospare
      - alert: FuseeReplicaDown
        expr: up{job="fusee"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not answer: look at its process and its log'
          runbook: docs/monitoring.md#fuseereplicadown
      - alert: FuseeReplicaNotNormal
        expr: fusee_replica_status{status="normal"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.replica }} takes no part: see fusee cluster status'
          runbook: docs/monitoring.md#fuseereplicanotnormal
      - alert: FuseeReplicaInTrouble
        expr: fusee_replica_flag{flag=~"full|disputed|store_stuck|repairing|undecided"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.replica }} is {{ $labels.flag }}: see fusee cluster status'
          runbook: docs/monitoring.md#fuseereplicaintrouble
      - alert: FuseeBackupOfNoUse
        expr: max by (cluster, peer, flag) (fusee_peer_flag) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.peer }} is {{ $labels.flag }}: see fusee cluster status'
          runbook: docs/monitoring.md#fuseebackupofnouse
      - alert: FuseeFrequentViewChanges
        expr: >-
          max by (cluster) (sum by (cluster, replica)
          (increase(fusee_view_changes_total{reason=~"silence|connection_lost|no_quorum"}[15m]))) >= 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }} keeps losing its primary: see fusee cluster history'
          runbook: docs/monitoring.md#fuseefrequentviewchanges
      - alert: FuseeDiskDamaged
        expr: time() - fusee_repair_timestamp_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: 'Damage was repaired on {{ $labels.replica }}: plan to replace its disk'
          runbook: docs/monitoring.md#fuseediskdamaged
      - alert: FuseeClockApart
        expr: max by (cluster, peer) (abs(fusee_clock_offset_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.peer }} is wrong: look at its time service'
          runbook: docs/monitoring.md#fuseeclockapart
      # It fires at once, because the engine follows the jump after ten minutes.
      - alert: FuseeClockJumped
        expr: max by (cluster) (fusee_problem{code="clock_jumped"}) == 1
        labels: {severity: critical}
        annotations:
          summary: 'The clock of {{ $labels.cluster }} has jumped ahead: if it is wrong, repair it within ten minutes'
          runbook: docs/monitoring.md#fuseeclockjumped
      - alert: FuseeCertificateExpiring
        expr: >-
          fusee_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          or ignoring (code) max without (code) (fusee_problem{code=~"certificate_expiring|certificate_expired"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.replica $labels.instance }} reports a certificate that ends soon or has ended: see fusee cluster status'
          runbook: docs/monitoring.md#fuseecertificateexpiring
      - alert: FuseeCertificateRejected
        expr: fusee_tls_renewal_rejected == 1 or ignoring (code) fusee_problem{code="certificate_rejected"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.replica $labels.instance }} does not use its renewed certificate: its log says why'
          runbook: docs/monitoring.md#fuseecertificaterejected
      - alert: FuseeEngineStopped
        expr: fusee_replica_status{status="stopped"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The engine of {{ $labels.instance }} has stopped: read its log, then restart it'
          runbook: docs/monitoring.md#fuseeenginestopped
      - alert: FuseeReplicaRestarting
        expr: changes(process_start_time_seconds{job="fusee"}[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps restarting: read its log'
          runbook: docs/monitoring.md#fuseereplicarestarting
      # A rolling upgrade may hold new runs for some minutes. The range bridges a failover.
      - alert: FuseeRunsHeld
        expr: max by (cluster, workflow, reason) (max_over_time(fusee_runs_held[1m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} runs of {{ $labels.workflow }} are held in {{ $labels.cluster }} ({{ $labels.reason }})'
          runbook: docs/monitoring.md#fuseerunsheld
      # A few retries are normal. The range bridges a failover.
      - alert: FuseeRunsRetrying
        expr: >-
          sum by (cluster, workflow) (max by (cluster, workflow, attempt) (
          max_over_time(fusee_runs_retrying{attempt!="2-4"}[1m]))) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} runs of {{ $labels.workflow }} keep retrying a step in {{ $labels.cluster }}'
          runbook: docs/monitoring.md#fuseerunsretrying
      # A schedule's series begin with its first event, which increase() alone would miss.
      - alert: FuseeScheduleMissed
        expr: >-
          sum by (cluster, schedule, reason) (
          (fusee_schedule_missed_total unless fusee_schedule_missed_total offset 15m)
          or increase(fusee_schedule_missed_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Schedule {{ $labels.schedule }} in {{ $labels.cluster }} has missed a time ({{ $labels.reason }})'
          runbook: docs/monitoring.md#fuseeschedulemissed
      - alert: FuseeScheduleCannotStart
        expr: sum by (cluster, schedule) (increase(fusee_schedule_start_failures_total[6m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Schedule {{ $labels.schedule }} in {{ $labels.cluster }} cannot start its run'
          runbook: docs/monitoring.md#fuseeschedulecannotstart
      # The ranges bridge a failover. A queue with a rate may be meant to admit rarely.
      - alert: FuseeQueueStalled
        expr: >-
          max by (cluster, queue) (max_over_time(fusee_queue_waiting_runs[1m])) > 0
          unless sum by (cluster, queue) (increase(fusee_queue_admitted_total[5m])) > 0
          unless max by (cluster, queue) (max_over_time(fusee_queue_paused[1m])) == 1
          unless max by (cluster, queue) (max_over_time(fusee_queue_rate_per_second[1m])) < 1 / 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} runs wait in the queue {{ $labels.queue }} of {{ $labels.cluster }}, which admits none'
          runbook: docs/monitoring.md#fuseequeuestalled
      - alert: FuseePoolWithoutWorker
        expr: >-
          max by (cluster, pool) (max_over_time(fusee_pool_waiting_steps[1m])) > 0
          unless sum by (cluster, pool) (increase(fusee_pool_started_steps_total[5m])) > 0
          unless max by (cluster, pool) (max_over_time(fusee_pool_running_steps[1m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} steps wait in the pool {{ $labels.pool }} of {{ $labels.cluster }}, and no step worker takes them'
          runbook: docs/monitoring.md#fuseepoolwithoutworker
      - alert: FuseePoolLacksCode
        expr: >-
          max by (cluster, pool) (fusee_pool_stuck_steps) > 0
          and max by (cluster, pool) (fusee_pool_processes) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} steps wait in the pool {{ $labels.pool }} of {{ $labels.cluster }}, and no process has their code and can read their inputs'
          runbook: docs/monitoring.md#fuseepoollackscode
      - alert: FuseePoolStalled
        expr: >-
          max by (cluster, pool) (max_over_time(fusee_pool_waiting_steps[1m])) > 0
          and max by (cluster, pool) (max_over_time(fusee_pool_running_steps[1m])) > 0
          unless sum by (cluster, pool) (increase(fusee_pool_started_steps_total[5m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} steps wait in the pool {{ $labels.pool }} of {{ $labels.cluster }} behind steps that do not end'
          runbook: docs/monitoring.md#fuseepoolstalled
      # The history of FuseeLogDeviceSlow. A time without writes has no sample.
      - record: instance:fusee_log_write_duration_seconds:p99
        expr: >-
          histogram_quantile(0.99,
            sum by (cluster, instance, le) (rate(fusee_log_write_duration_seconds_bucket[5m]))
          ) > 0
      # With the lower quartile, a disk that stays slow does not soon become its own norm.
      - alert: FuseeLogDeviceSlow
        expr: >-
          instance:fusee_log_write_duration_seconds:p99 > 0.01
          > 5 * quantile_over_time(0.25, instance:fusee_log_write_duration_seconds:p99[7d] offset 1h)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} writes over 5 times slower than it usually does'
          runbook: docs/monitoring.md#fuseelogdeviceslow
      - alert: FuseeDiskWillFill
        expr: >-
          predict_linear(fusee_data_dir_free_bytes[4h], 4 * 3600) < 0
          and fusee_data_dir_free_bytes / fusee_data_dir_size_bytes < 0.4
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within 4 hours'
          runbook: docs/monitoring.md#fuseediskwillfill
      # FuseeReplicaInTrouble covers the replicas of a group.
      - alert: FuseeDiskFull
        expr: fusee_problem{code="disk_full"} == 1 unless on (cluster, instance) fusee_replica_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses starts: free space on its disk'
          runbook: docs/monitoring.md#fuseediskfull
      - alert: FuseeEventLoopStalled
        expr: rate(fusee_event_loop_lag_seconds_sum[5m]) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The event loop of {{ $labels.instance }} is blocked or overloaded for over a quarter of the time'
          runbook: docs/monitoring.md#fuseeeventloopstalled
      - alert: FuseeNodeThreadLate
        expr: fusee_node_loop_lag_seconds > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The replication thread of {{ $labels.instance }} runs late, which risks a failover'
          runbook: docs/monitoring.md#fuseenodethreadlate
      - alert: FuseeTimersLate
        expr: >-
          histogram_quantile(0.9,
          sum by (cluster, le) (rate(fusee_timer_lateness_seconds_bucket[5m]))) > 4.096
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Timers fire seconds late in {{ $labels.cluster }}: the primary is overloaded'
          runbook: docs/monitoring.md#fuseetimerslate
      - alert: FuseeVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (fusee_build_info)) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: 'The replicas of {{ $labels.cluster }} run different versions of Fusee: finish the upgrade'
          runbook: docs/monitoring.md#fuseeversionsdiffer
      - alert: FuseeBackupStale
        expr: max by (cluster) (fusee_backup_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The backup of {{ $labels.cluster }} is more than 5 minutes behind'
          runbook: docs/monitoring.md#fuseebackupstale
      # The range bridges a failover or a restart, after which the failure's timer starts again.
      - alert: FuseeBackupFailing
        expr: max by (cluster) (max_over_time(fusee_problem{code="backup_failing"}[2m])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Requests for the backup of {{ $labels.cluster }} keep failing: see fusee cluster status'
          runbook: docs/monitoring.md#fuseebackupfailing
      - alert: FuseeBackupGap
        expr: max by (cluster) (delta(fusee_backup_gaps[1h])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The backup of {{ $labels.cluster }} has a new gap, to which it cannot be restored'
          runbook: docs/monitoring.md#fuseebackupgap
      - alert: FuseeBackupHistoryLost
        expr: max by (cluster) (fusee_problem{code="backup_history_lost"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The backup of {{ $labels.cluster }} has lost history: see fusee backup status'
          runbook: docs/monitoring.md#fuseebackuphistorylost
      - alert: FuseeBackupUnverified
        expr: >-
          time() - max by (cluster) (fusee_backup_verified_timestamp_seconds) > 7 * 86400
          and time() - max by (cluster) (fusee_backup_start_timestamp_seconds) > 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'The backup of {{ $labels.cluster }} has not been verified for 7 days'
          runbook: docs/monitoring.md#fuseebackupunverified
      - alert: FuseeRestorePaused
        expr: max by (cluster) (fusee_restore_paused) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }} is still paused after a restore, so no workflow runs: run fusee backup resume'
          runbook: docs/monitoring.md#fuseerestorepaused
      # Every problem that has no alert of its own. The range bridges a failover.
      - alert: FuseeProblem
        expr: >-
          max by (cluster, code) (max_over_time(fusee_problem{
          code!~"no_primary|no_quorum|undecided|not_initialised|engine_blocked|clock_apart|clock_jumped",
          code!~"replica_(unreachable|blank|set_back|not_normal|repairing|in_other_view|cut_off|behind)",
          code!~"stores_differ|disk_full|store_stuck|runs_held|restore_paused|backup_failing|backup_history_lost",
          code!~"certificate_expiring|certificate_expired|certificate_rejected|schedule_cannot_start",
          code!~"no_workers|worker_lost|shards_reserved|shards_unowned|fleet_without_workers|steps_without_process"}[1m])) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }} has the problem {{ $labels.code }}: see fusee cluster status'
          runbook: docs/monitoring.md#fuseeproblem
  - name: fusee-workers
    rules:
      - alert: FuseeShardsWithoutWorker
        expr: >-
          sum by (cluster) (fusee_server_shards{state=~"reserved|free"}) > 0
          or max by (cluster) (fusee_problem{code="shards_unowned"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Runs of {{ $labels.cluster }} have no worker: see fusee cluster status'
          runbook: docs/monitoring.md#fuseeshardswithoutworker
      - alert: FuseeFleetWithoutWorkers
        expr: >-
          max by (cluster, fleet) (fusee_fleet_backlog) > 0
          and max by (cluster, fleet) (fusee_fleet_workers) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Fleet {{ $labels.fleet }} of {{ $labels.cluster }} has work and no worker: see fusee fleet list'
          runbook: docs/monitoring.md#fuseefleetwithoutworkers
      - alert: FuseeStoredCallRefused
        expr: sum by (cluster) (increase(fusee_server_stored_calls_refused_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A worker of {{ $labels.cluster }} has refused a stored start or signal: see fusee calls list --refused'
          runbook: docs/monitoring.md#fuseestoredcallrefused
      - alert: FuseeOutboxStalled
        expr: max by (cluster, outbox) (fusee_outbox_oldest_row_age_seconds) > 600
        labels: {severity: warning}
        annotations:
          summary: 'A row of the outbox {{ $labels.outbox }} has waited for over 10 minutes: see its error in the table'
          runbook: docs/monitoring.md#fuseeoutboxstalled
      - alert: FuseeOutboxRowRefused
        expr: max by (cluster, outbox) (fusee_outbox_refused_rows) > 0
        labels: {severity: warning}
        annotations:
          summary: 'The engine has refused a row of the outbox {{ $labels.outbox }}: see its error in the table'
          runbook: docs/monitoring.md#fuseeoutboxrowrefused
      - alert: FuseeWorkerLost
        expr: max by (cluster) (fusee_problem{code="worker_lost"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A worker of {{ $labels.cluster }} has stopped answering: see fusee cluster status'
          runbook: docs/monitoring.md#fuseeworkerlost

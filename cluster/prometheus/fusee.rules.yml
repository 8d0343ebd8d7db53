# Alerts on a group of replicas; docs/metrics.md says what to do about each. They expect a job
# named fusee, and are quiet through a failover and a rolling restart.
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
      - alert: FuseeAllReplicasDown
        expr: max by (cluster) (up{job="fusee"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No replica of {{ $labels.cluster }} answers: see fusee cluster status'
      # Heartbeats are answered while disks hang, and sent while the application does.
      - alert: FuseeCommitsStuck
        expr: >-
          fusee_log_commit_op < fusee_log_head_op offset 1m
          and fusee_log_commit_op < fusee_log_head_op and fusee_replica_is_primary == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No quorum of disks writes in {{ $labels.cluster }}: see fusee cluster status'
      - alert: FuseePrimaryBlocked
        expr: fusee_health_check{check="loop"} == 0 and ignoring (check) fusee_replica_is_primary == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No run goes on in {{ $labels.cluster }}: the event loop of {{ $labels.instance }} is blocked'
      # Of two views there may be two for a moment, as scrapes are not simultaneous.
      - alert: FuseeTwoPrimariesInOneView
        expr: >-
          max by (cluster) (count_values by (cluster) ("view",
          fusee_replica_view and on (cluster, replica) fusee_replica_is_primary == 1)) > 1
        labels: {severity: critical}
        annotations:
          summary: 'An invariant is broken in {{ $labels.cluster }}: stop it, and keep its logs'
      - alert: FuseeNoReplicaToSpare
        expr: min by (cluster) (fusee_quorum_margin_replicas and fusee_group_replicas > 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The next loss stops commits in {{ $labels.cluster }}: see fusee cluster status'
      - alert: FuseeReplicaDown
        expr: up{job="fusee"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not answer: look at its process and its log'
      - alert: FuseeReplicaNotNormal
        expr: fusee_replica_status{status="normal"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.replica }} takes no part: see fusee cluster status'
      - alert: FuseeReplicaInTrouble
        expr: fusee_replica_flag{flag=~"full|disputed|store_stuck|repairing|undecided"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.replica }} is {{ $labels.flag }}: see fusee cluster status'
      - alert: FuseeBackupOfNoUse
        expr: max by (cluster, peer, flag) (fusee_peer_flag) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.peer }} is {{ $labels.flag }}: see fusee cluster status'
      - alert: FuseeFrequentViewChanges
        expr: >-
          max by (cluster) (sum by (cluster, replica)
          (increase(fusee_view_changes_total{reason=~"silence|connection_lost|no_quorum"}[15m]))) >= 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }} keeps losing its primary: see fusee cluster history'
      - alert: FuseeDiskDamaged
        expr: time() - fusee_repair_timestamp_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: 'Damage was repaired on {{ $labels.replica }}: plan to replace its disk'
      - alert: FuseeClockApart
        expr: max by (cluster, peer) (abs(fusee_clock_offset_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.peer }} is wrong: look at its time service'
      - alert: FuseeCertificateExpiring
        expr: fusee_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.replica }} ends soon: renew its files'
      - alert: FuseeCertificateRejected
        expr: fusee_tls_renewal_rejected == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.replica }} does not use its renewed certificate: its log says why'

"""The dashboards: their rows, panels and queries.

No query ends with `or vector(0)`: that would hide a wrong name from the test, and a replica that
is not scraped from the operator. Tiles come in rows of six, and other panels in rows of three.
"""

from __future__ import annotations

from cluster.deploy.grafana.panels import Dashboard, Panel

GROUP = 'cluster="$cluster"'
REPLICA = f'{GROUP},instance="$instance"'
WORKFLOW = f'{GROUP},workflow=~"$workflow"'
EACH_REPLICA = "{{replica}} {{instance}}"
"""A legend that also names a standalone engine, which has no replica name."""


def rate(counter: str, where: str, by: str = "") -> str:
    """Return the query of a counter's rate, summed over all labels but `by`."""
    return f"sum by ({by}) (rate({counter}{{{where}}}[$__rate_interval]))"


def quantile(share: float, histogram: str, where: str, by: str = "") -> str:
    """Return the query of a histogram's quantile."""
    labels = f"le, {by}" if by else "le"
    return f"histogram_quantile({share}, {rate(f'{histogram}_bucket', where, labels)})"


def latency(title: str, description: str, histogram: str, where: str) -> Panel:
    """Return a panel with the median and the 99th percentile of a duration."""
    queries = {"p50": quantile(0.5, histogram, where), "p99": quantile(0.99, histogram, where)}
    return Panel(title, description, "s", queries)


def distribution(title: str, description: str, unit: str, histogram: str) -> Panel:
    """Return a heatmap of one replica's histogram."""
    queries = {"{{le}}": rate(f"{histogram}_bucket", REPLICA, "le")}
    return Panel(title, description, unit, queries, "heatmap")


def held_runs(where: str) -> Panel:
    """Return the panel of held runs."""
    return Panel(
        "Held runs by reason",
        "Should be 0. An upgrade may hold new runs as no-code until an upgraded replica leads.",
        "short",
        {"{{workflow}} {{reason}}": f"max by (workflow, reason) (fusee_runs_held{{{where}}})"},
    )


def step_failures(where: str) -> Panel:
    """Return the panel of failed steps and retries."""
    return Panel(
        "Step failures and retries",
        "Retries show a dependency in trouble. A failed step has no attempt left.",
        "ops",
        {
            "failed": rate("fusee_steps_total", f'{where},outcome="failed"'),
            "retries": rate("fusee_step_retries_total", where),
        },
    )


OVERVIEW = Dashboard(
    "fusee-overview",
    "Fusee: overview",
    {
        "Group": [
            Panel(
                "Primary",
                "Exactly one replica should lead.",
                "none",
                {EACH_REPLICA: f"fusee_replica_is_primary{{{GROUP}}} == 1"},
                "tile",
                shows_name=True,
            ),
            Panel(
                "Replicas in status normal",
                "Should equal the number of members.",
                "none",
                {"normal": f'sum(fusee_replica_status{{{GROUP},status="normal"}})'},
                "tile",
                red_below=1,
            ),
            Panel(
                "Replicas to spare",
                "How many replicas can fail before commits stop. Should be at least 1.",
                "none",
                {"spare": f"min(fusee_quorum_margin_replicas{{{GROUP}}})"},
                "tile",
                red_below=1,
            ),
            Panel(
                "View changes in 24 h",
                "Restarts and failovers cause a few. Any others need an explanation.",
                "none",
                {
                    "changes": "round(max(sum by (instance)"
                    f" (increase(fusee_view_changes_total{{{GROUP}}}[24h]))))"
                },
                "tile",
            ),
            Panel(
                "Open runs",
                "Includes parked runs. Steady growth means that runs do not finish.",
                "short",
                {"open": f"max(fusee_runs_open{{{GROUP}}})"},
                "tile",
            ),
            Panel(
                "Held runs",
                "Runs that need an operator. Should be 0.",
                "short",
                {"held": f"max(sum by (instance) (fusee_runs_held{{{GROUP}}}))"},
                "tile",
                red_from=1,
            ),
            Panel(
                "Problems",
                "What fusee cluster status reports, as far as each replica sees it. Should be 0.",
                "short",
                {"{{code}}": f"max by (code) (fusee_problem{{{GROUP}}}) == 1 or on () vector(0)"},
            ),
            Panel(
                "Who leads",
                "Green is the primary. It should change only with restarts and failovers.",
                "bool_yes_no",
                {EACH_REPLICA: f"fusee_replica_is_primary{{{GROUP}}}"},
                "timeline",
            ),
            Panel(
                "Replication lag",
                "The age of the oldest batch that a backup's disk lacks. Should be near 0.",
                "s",
                {"{{peer}}": f"max by (peer) (fusee_replication_lag_seconds{{{GROUP}}})"},
            ),
            latency(
                "Commit latency",
                "Should be about one disk write and one round trip, more under heavy load.",
                "fusee_commit_duration_seconds",
                GROUP,
            ),
        ],
        "Work": [
            Panel(
                "Steps",
                "Committed steps a second. Should follow the application's traffic.",
                "ops",
                {"{{workflow}}": rate("fusee_steps_total", GROUP, "workflow")},
            ),
            Panel(
                "Runs started and finished",
                "The two should be equal over time.",
                "ops",
                {
                    "started": rate("fusee_runs_started_total", GROUP),
                    "finished": rate("fusee_runs_finished_total", GROUP),
                },
            ),
            step_failures(GROUP),
        ],
        "Resources": [
            Panel(
                "Log write latency",
                "The p99 should stay near its usual value. The calibration is one short sample.",
                "s",
                {
                    f"p99 {EACH_REPLICA}": quantile(
                        0.99, "fusee_log_write_duration_seconds", GROUP, "replica, instance"
                    ),
                    "calibrated": f"max(fusee_log_calibrated_write_seconds{{{GROUP}}})",
                },
            ),
            Panel(
                "Free disk space",
                "Should be level once retention deletes old runs.",
                "bytes",
                {
                    EACH_REPLICA: f"fusee_data_dir_free_bytes{{{GROUP}}}",
                    "lowest forecast in 4 h": "min(predict_linear("
                    f"fusee_data_dir_free_bytes{{{GROUP}}}[4h], 4 * 3600))",
                },
            ),
            Panel(
                "Event loop lag",
                "Should be a few milliseconds. Blocking code in the application raises it.",
                "s",
                {
                    f"application p99 {EACH_REPLICA}": quantile(
                        0.99, "fusee_event_loop_lag_seconds", GROUP, "replica, instance"
                    ),
                    f"node {EACH_REPLICA}": f"fusee_node_loop_lag_seconds{{{GROUP}}}",
                },
            ),
            Panel(
                "CPU",
                "One engine uses about one core at most, so a primary near 100 % is saturated.",
                "percentunit",
                {
                    EACH_REPLICA: rate(
                        "process_cpu_seconds_total", f'{GROUP},job="fusee"', "replica, instance"
                    )
                },
            ),
            Panel(
                "Memory",
                "Resident memory of the process. Should level off.",
                "bytes",
                {EACH_REPLICA: f'process_resident_memory_bytes{{{GROUP},job="fusee"}}'},
            ),
            held_runs(GROUP),
        ],
        "Backup": [
            Panel(
                "Backup lag",
                "Age of the oldest commit that is not in the object store. Should be below 5 s.",
                "s",
                {"lag": f"max(fusee_backup_lag_seconds{{{GROUP}}})"},
            ),
            Panel(
                "Backup uploads",
                "Follows the load, with a peak for each base.",
                "Bps",
                {"uploaded": rate("fusee_backup_uploaded_bytes_total", GROUP)},
            ),
            Panel(
                "Backup failures",
                "Should be 0. Otherwise `fusee backup status` shows the error.",
                "ops",
                {"{{operation}}": rate("fusee_backup_failures_total", GROUP, "operation")},
            ),
            Panel(
                "Newest base",
                "Its age. Should be below backup.base_interval while there are commits.",
                "s",
                {"age": f"time() - max(fusee_backup_base_timestamp_seconds{{{GROUP}}})"},
                "tile",
            ),
            Panel(
                "Last verification",
                "Time since `fusee backup verify` succeeded. Empty if it never has.",
                "s",
                {"age": f"time() - max(fusee_backup_verified_timestamp_seconds{{{GROUP}}} > 0)"},
                "tile",
                red_from=7 * 86_400,
            ),
            Panel(
                "Gaps in the backup",
                "Periods that cannot be restored. Should be 0.",
                "none",
                {"gaps": f"max(fusee_backup_gaps{{{GROUP}}})"},
                "tile",
                red_from=1,
            ),
        ],
        "Upkeep": [
            Panel(
                "Certificate lifetime",
                "Time until the first certificate expires. Renew it 14 days before.",
                "s",
                {
                    "left": f"min(fusee_tls_certificate_expiry_timestamp_seconds{{{GROUP}}})"
                    " - time()"
                },
                "tile",
                red_below=14 * 86_400,
            ),
            Panel(
                "Versions",
                "Should be one version, except during an upgrade.",
                "none",
                {"{{version}}": f"count by (version) (fusee_build_info{{{GROUP}}})"},
                "tile",
                shows_name=True,
            ),
            Panel(
                "Format level",
                "Rises when `fusee cluster upgrade --finalize` ends an upgrade.",
                "none",
                {"level": f"max(fusee_group_format_level{{{GROUP}}})"},
                "tile",
            ),
            Panel(
                "Encryption keys",
                "Replicas by key. Each key should be on every replica that uses encryption.",
                "short",
                {
                    # One query, so that a group without keys has data too.
                    "{{key_id}} {{state}}": "count by (key_id, state)"
                    f" (fusee_encryption_key_info{{{GROUP}}}) or label_replace("
                    f'sum(fusee_encryption_enabled{{{GROUP}}}), "state", "uses encryption", "", "")'
                },
            ),
        ],
    },
)

ONE_REPLICA = Dashboard(
    "fusee-replica",
    "Fusee: replica",
    {
        "Log": [
            Panel(
                "Batches",
                "Batches appended and committed a second. The two should be equal.",
                "ops",
                {
                    name: f"deriv(fusee_log_{position}_op{{{REPLICA}}}[$__rate_interval])"
                    for name, position in (("appended", "head"), ("committed", "commit"))
                },
            ),
            Panel(
                "Batches behind the head",
                "The disk and the commit should be a few batches behind, the run store more.",
                "short",
                {
                    f"not {name}": f"fusee_log_head_op{{{REPLICA}}}"
                    f" - fusee_log_{position}_op{{{REPLICA}}}"
                    for name, position in (
                        ("durable", "durable"),
                        ("committed", "commit"),
                        ("in the run store", "applied"),
                    )
                },
            ),
            Panel(
                "Bytes written",
                "Should be far below what the disk can write.",
                "Bps",
                {"written": rate("fusee_log_written_bytes_total", REPLICA)},
            ),
            distribution(
                "Write duration",
                "Should be one narrow band. A second band shows a disk that stalls.",
                "s",
                "fusee_log_write_duration_seconds",
            ),
            distribution(
                "Groups in a batch",
                "Rises with the load, as more runs share one write. Empty on a backup.",
                "short",
                "fusee_log_batch_groups",
            ),
            distribution(
                "Batch size",
                "Should be well below 1 MiB, where a batch is full. Empty on a backup.",
                "bytes",
                "fusee_log_batch_bytes",
            ),
        ],
        "Peers": [
            Panel(
                "Messages sent",
                "Mostly Prepare and Commit on the primary, and PrepareOk on a backup.",
                "ops",
                {"{{type}}": rate("fusee_peer_messages_sent_total", REPLICA, "type") + " > 0"},
            ),
            Panel(
                "Messages received",
                "Types other than Prepare, PrepareOk and Commit show a view change or catch-up.",
                "ops",
                {"{{type}}": rate("fusee_peer_messages_received_total", REPLICA, "type") + " > 0"},
            ),
            Panel(
                "Messages dropped",
                "Should be 0 unless the peer is down or too slow.",
                "ops",
                {"{{peer}}": rate("fusee_peer_messages_dropped_total", REPLICA, "peer")},
            ),
            Panel(
                "Bytes sent",
                "Should be about the same for each backup, and far below the link's capacity.",
                "Bps",
                {"{{peer}}": rate("fusee_peer_sent_bytes_total", REPLICA, "peer")},
            ),
            Panel(
                "Clock offset",
                "Should be well below a second. Empty on a backup.",
                "s",
                {
                    "{{peer}}": f"fusee_clock_offset_seconds{{{REPLICA}}}",
                    "engine": f"fusee_time_ahead_seconds{{{REPLICA}}}",
                },
            ),
            Panel(
                "Failed TLS handshakes",
                "Should be 0. Otherwise check the certificates, and who connects to the port.",
                "ops",
                {"{{reason}}": rate("fusee_tls_handshake_failures_total", REPLICA, "reason")},
            ),
        ],
        "State": [
            Panel(
                "Status",
                "Should be normal. Each other status is brief, except syncing.",
                "bool_yes_no",
                {"{{status}}": f"fusee_replica_status{{{REPLICA}}} == 1"},
                "timeline",
            ),
            latency(
                "View change duration",
                "Should be well below a second. Empty while the primary stays.",
                "fusee_view_change_duration_seconds",
                REPLICA,
            ),
            Panel(
                "Repairs since the start",
                "Should be 0. Replace a disk on which damage returns.",
                "short",
                {"repaired": f"fusee_repair_operations_total{{{REPLICA}}}"},
            ),
            Panel(
                "Disk space",
                "Log and store should level off. `fusee cluster compact` returns the free part.",
                "bytes",
                {
                    "log": f"fusee_log_size_bytes{{{REPLICA}}}",
                    "store": f"fusee_store_size_bytes{{{REPLICA}}}",
                    "free part of the store": f"fusee_store_free_bytes{{{REPLICA}}}",
                    "free": f"fusee_data_dir_free_bytes{{{REPLICA}}}",
                    "file system": f"fusee_data_dir_size_bytes{{{REPLICA}}}",
                },
            ),
            Panel(
                "Engine lag",
                "The age of the oldest commit that the engine has not read. Should be near 0.",
                "s",
                {"lag": f"fusee_engine_lag_seconds{{{REPLICA}}}"},
            ),
            latency(
                "Application loop lag",
                "Should be a few milliseconds. Blocking code in the application raises it.",
                "fusee_event_loop_lag_seconds",
                REPLICA,
            ),
            Panel(
                "Loop blocked by the engine",
                "Should be a few milliseconds. Slow workflow code and large values raise it.",
                "s",
                {
                    name: quantile(share, "fusee_event_loop_block_seconds", REPLICA, "instance")
                    for name, share in (("p99", 0.99), ("longest", 1))
                },
            ),
        ],
    },
    selects_instance=True,
)

RUNS = Dashboard(
    "fusee-runs",
    "Fusee: runs",
    {
        "Runs": [
            Panel(
                "Runs started",
                "Should follow the application's traffic.",
                "ops",
                {"{{workflow}}": rate("fusee_runs_started_total", WORKFLOW, "workflow")},
            ),
            Panel(
                "Runs finished",
                "Should be mostly completed or continued.",
                "ops",
                {"{{outcome}}": rate("fusee_runs_finished_total", WORKFLOW, "outcome")},
            ),
            held_runs(WORKFLOW),
        ],
        "Steps": [
            Panel(
                "Steps",
                "Committed steps a second. Should follow the runs that start.",
                "ops",
                {"{{workflow}}": rate("fusee_steps_total", WORKFLOW, "workflow")},
            ),
            step_failures(WORKFLOW),
            Panel(
                "Retrying runs by attempt",
                "Should be 0 from attempt 5 on. The query state = 'retrying' finds the runs.",
                "short",
                {
                    "attempt {{attempt}}": "sum by (attempt) (max by (workflow, attempt)"
                    f" (fusee_runs_retrying{{{WORKFLOW}}}))"
                },
            ),
            Panel(
                "Time in step functions",
                "If runs are slow and this is high, the cause is in the steps.",
                "s",
                {
                    f"{name} {{{{workflow}}}}": quantile(
                        share, "fusee_step_function_duration_seconds", WORKFLOW, "workflow"
                    )
                    for name, share in (("p50", 0.5), ("p99", 0.99))
                },
            ),
        ],
        "Queues (all workflows)": [
            Panel(
                "Runs waiting in a queue",
                "Steady growth means that runs arrive faster than the queue admits them.",
                "short",
                {"{{queue}}": f"max by (queue) (fusee_queue_waiting_runs{{{GROUP}}})"},
            ),
            Panel(
                "Slots in use",
                "Held and paused runs keep their slots. A paused queue admits no run.",
                "short",
                {
                    "{{queue}}": f"max by (queue) (fusee_queue_running_runs{{{GROUP}}})",
                    "{{queue}} concurrency": f"max by (queue) (fusee_queue_concurrency{{{GROUP}}})",
                    "{{queue}} paused": f"max by (queue) (fusee_queue_paused{{{GROUP}}})",
                },
            ),
            Panel(
                "Runs admitted",
                "A queue with a rate is saturated while its admissions follow that rate.",
                "ops",
                {
                    "{{queue}}": rate("fusee_queue_admitted_total", GROUP, "queue"),
                    "{{queue}} rate": f"max by (queue) (fusee_queue_rate_per_second{{{GROUP}}})",
                },
            ),
            Panel(
                "Mean wait in a queue",
                "How long the runs that were just admitted had waited.",
                "s",
                {
                    "{{queue}}": f"{rate('fusee_queue_wait_seconds_total', GROUP, 'queue')}"
                    f" / {rate('fusee_queue_admitted_total', GROUP, 'queue')}"
                },
            ),
        ],
        "Limits (all workflows)": [
            Panel(
                "Permits in use",
                "The size is for each key, and the permits in use are the sum over all keys.",
                "short",
                {
                    "{{limit}}": f"max by (limit) (fusee_limit_in_use{{{GROUP}}})",
                    "{{limit}} size": f"max by (limit) (fusee_limit_size{{{GROUP}}})",
                },
            ),
            Panel(
                "Permits granted",
                "A rate limit is saturated while its permits follow its rate.",
                "ops",
                {
                    "{{limit}}": rate("fusee_limit_granted_total", GROUP, "limit"),
                    "{{limit}} rate": f"max by (limit) (fusee_limit_rate_per_second{{{GROUP}}})",
                },
            ),
            Panel(
                "Steps waiting for a permit",
                "Steady growth means that work arrives faster than the limit lets it run.",
                "short",
                {"{{limit}}": f"max by (limit) (fusee_limit_waiting{{{GROUP}}})"},
            ),
        ],
        "Schedules (all workflows)": [
            Panel(
                "Scheduled starts",
                "Runs that each schedule has started.",
                "ops",
                {"{{schedule}}": rate("fusee_schedule_starts_total", GROUP, "schedule")},
            ),
            Panel(
                "Missed times",
                "Times that did not get a run. A backfill starts them later.",
                "ops",
                {
                    "{{schedule}} {{reason}}": rate(
                        "fusee_schedule_missed_total", GROUP, "schedule, reason"
                    )
                },
            ),
            Panel(
                "Failed starts",
                "The workflow is not registered, or its input no longer fits.",
                "ops",
                {"{{schedule}}": rate("fusee_schedule_start_failures_total", GROUP, "schedule")},
            ),
        ],
        "Engine (all workflows)": [
            latency(
                "Step gate wait",
                "If runs are slow and this is high, the cause is the disk, the network or load.",
                "fusee_step_gate_wait_seconds",
                GROUP,
            ),
            Panel(
                "Output gate wait",
                "What durability adds to a start, a signal or a result. Should be one commit.",
                "s",
                {
                    "p99 {{output}}": quantile(
                        0.99, "fusee_output_gate_wait_seconds", GROUP, "output"
                    )
                },
            ),
            latency(
                "Timer lateness",
                "Should be a few milliseconds, except after an outage.",
                "fusee_timer_lateness_seconds",
                GROUP,
            ),
            Panel(
                "Open runs",
                "Includes parked runs. Steady growth means that runs do not finish.",
                "short",
                {"open": f"max(fusee_runs_open{{{GROUP}}})"},
            ),
            Panel(
                "Active steps",
                "Steps that run or wait for a thread. Steady growth calls for more workers.",
                "short",
                {"steps": f"sum(fusee_steps_active{{{GROUP}}})"},
            ),
            Panel(
                "Timers in memory",
                "Should follow the runs that sleep, wait with a timeout or retry.",
                "short",
                {"timers": f"max(fusee_timers_pending{{{GROUP}}})"},
            ),
            Panel(
                "Replayed events",
                "Peaks after a failover. A high level shows long runs that are often reloaded.",
                "ops",
                {"events": rate("fusee_replayed_events_total", GROUP)},
            ),
        ],
    },
    selects_workflow=True,
)

WORKER = f'{GROUP},job="fusee-workers"'
LEASES = f"fusee_server_worker_leases{{{GROUP}}}"
WORKERS = Dashboard(
    "fusee-workers",
    "Fusee: workers",
    {
        "Server": [
            Panel(
                "Workers",
                "Should be the number that you have started. Without one, no run makes progress.",
                "none",
                {"workers": f"max(fusee_server_workers{{{GROUP}}})"},
                "tile",
                red_below=1,
            ),
            Panel(
                "Clients",
                "Engines without workflows that are connected.",
                "none",
                {"clients": f"max(fusee_server_clients{{{GROUP}}})"},
                "tile",
            ),
            Panel(
                "Shards without a worker",
                "Should be 0. The runs of these shards wait.",
                "none",
                {"shards": f'sum(fusee_server_shards{{{GROUP},state=~"reserved|free"}})'},
                "tile",
                red_from=1,
            ),
            Panel(
                "Releases of Fusee",
                "Should be 1, except during an upgrade.",
                "none",
                {"releases": f"count(count by (version) ({LEASES}))"},
                "tile",
            ),
            Panel(
                "Sets of workflow versions",
                "Should be 1, except during a deploy.",
                "none",
                {"sets": f"max(fusee_server_workflow_sets{{{GROUP}}})"},
                "tile",
            ),
            Panel(
                "Server CPU",
                "Near 100 %, the server is the limit, and more workers add no throughput.",
                "percentunit",
                {
                    "CPU": f"max(rate(process_cpu_seconds_total{{{GROUP}}}[$__rate_interval])"
                    f" and on (instance) fusee_server_workers{{{GROUP}}})"
                },
                "tile",
                red_from=0.9,
            ),
        ],
        "Leases": [
            Panel(
                "Leases by worker and release",
                "The shares should differ by at most one, unless the workers have different code.",
                "short",
                {"{{worker}} {{version}}": f"max by (worker, version) ({LEASES})"},
            ),
            Panel(
                "Shards by state",
                "All should be held. Reserved shards wait for the lease of a lost worker to lapse.",
                "short",
                {"{{state}}": f"max by (state) (fusee_server_shards{{{GROUP}}})"},
            ),
            Panel(
                "Stored calls",
                "Starts and signals that wait for a worker. Should return to 0.",
                "short",
                {"calls": f"max(fusee_server_stored_calls{{{GROUP}}})"},
            ),
            Panel(
                "Sessions refused or cut off",
                "Should be 0. A worker is silent if it is paused, cut off, or blocks its loop.",
                "ops",
                {"{{reason}}": rate("fusee_server_sessions_refused_total", GROUP, "reason")},
            ),
        ],
        "Fleets": [
            Panel(
                "Workers by fleet",
                "A fleet may have none while its backlog is 0. Empty without fleets.",
                "short",
                {"{{fleet}}": f"max by (fleet) (fusee_fleet_workers{{{GROUP}}})"},
            ),
            Panel(
                "Backlog by fleet",
                "Active and due runs, and calls that wait. If it keeps growing, add workers.",
                "short",
                {"{{fleet}}": f"max by (fleet) (fusee_fleet_backlog{{{GROUP}}})"},
            ),
            Panel(
                "Open runs by fleet",
                "These include the runs that only wait, and so need no worker.",
                "short",
                {"{{fleet}}": f"max by (fleet) (fusee_fleet_open_runs{{{GROUP}}})"},
            ),
        ],
        "Each worker": [
            Panel(
                "Steps",
                "Workers with equal shares should do about equal work.",
                "ops",
                {"{{instance}}": rate("fusee_steps_total", WORKER, "instance")},
            ),
            Panel(
                "CPU",
                "A worker near 100 % delays all of its runs. Add workers.",
                "percentunit",
                {"{{instance}}": rate("process_cpu_seconds_total", WORKER, "instance")},
            ),
            Panel(
                "Event loop lag, p99",
                "Should be milliseconds. A worker that blocks for a lease period loses its shards.",
                "s",
                {
                    "{{instance}}": quantile(
                        0.99, "fusee_event_loop_lag_seconds", WORKER, "instance"
                    )
                },
            ),
        ],
    },
)

DASHBOARDS = (OVERVIEW, ONE_REPLICA, RUNS, WORKERS)

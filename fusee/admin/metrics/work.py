"""The metrics of an engine's work: names for the fields of its `Measurements`.

The rules of `fusee.admin.metrics.replica` apply here too. A histogram whose help ends with
"Sampled." does not see every event on a busy engine, so its count cannot be used as a rate (MX-5).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from typing import get_args

import msgspec

from fusee.admin.metrics.replica import Metric, Samples
from fusee.base.measurements import (
    ATTEMPT_RANGES,
    OTHER_WORKFLOW,
    DiskUsage,
    Histogram,
    LimitUsage,
    Measurements,
    OutboxUsage,
    PeerTraffic,
    QueueUsage,
)
from fusee.engine.reports.list_types import NO_CODE
from fusee.record.schedules import START_FAILED, STARTED, MissReason
from fusee.vr.messages import AnyMessage
lazy from fusee.admin.health.checks import Vitals

type Labelled[T] = Mapping[tuple[str, ...], T]
"""Maps label values to a sample."""
_MESSAGE_TYPES: tuple[type, ...] = get_args(AnyMessage)


class HistogramMetric(msgspec.Struct, frozen=True):
    """One family of histograms. Each also has the labels `cluster` and `replica`, in a group."""

    name: str
    help: str
    read: Callable[[Vitals], Labelled[Histogram]]
    labels: tuple[str, ...] = ()


def _measured[T](read: Callable[[Measurements], Labelled[T]]) -> Callable[[Vitals], Labelled[T]]:
    return lambda vitals: {} if vitals.measurements is None else read(vitals.measurements)


def _single[T](read: Callable[[Measurements], T]) -> Callable[[Vitals], Labelled[T]]:
    return _measured(lambda measurements: {(): read(measurements)})


def _of_disk(read: Callable[[DiskUsage], int]) -> Callable[[Vitals], Samples]:
    return _single(lambda it: None if it.disk is None else read(it.disk))


def _by_queue(read: Callable[[QueueUsage], float | None]) -> Callable[[Vitals], Samples]:
    return _measured(lambda it: {(name,): read(usage) for name, usage in it.queues.items()})


def _by_outbox(read: Callable[[OutboxUsage], float]) -> Callable[[Vitals], Samples]:
    return _measured(lambda it: {(name,): read(usage) for name, usage in it.outboxes.items()})


def _by_limit(read: Callable[[LimitUsage], float | None]) -> Callable[[Vitals], Samples]:
    return _measured(lambda it: {(name,): read(usage) for name, usage in it.limits.items()})


def _by_schedule(event: str) -> Callable[[Vitals], Samples]:
    return _measured(lambda it: {(name,): events[event] for name, events in it.schedules.items()})


def _schedule_misses(measurements: Measurements) -> Samples:
    return {
        (name, reason): events[reason]
        for name, events in measurements.schedules.items()
        for reason in get_args(MissReason)
    }


def _peer_names(vitals: Vitals) -> dict[int, str]:
    return {} if vitals.status is None else {peer.slot: peer.name for peer in vitals.status.peers}


def _by_peer(read: Callable[[PeerTraffic], Counter[int]]) -> Callable[[Vitals], Samples]:
    def samples(vitals: Vitals) -> Samples:
        if vitals.measurements is None:
            return {}
        counts = read(vitals.measurements.peers)
        return {(name,): counts[slot] for slot, name in _peer_names(vitals).items()}

    return samples


def _by_peer_and_type(
    read: Callable[[PeerTraffic], Counter[tuple[int, type]]],
) -> Callable[[Vitals], Samples]:
    def samples(vitals: Vitals) -> Samples:
        if vitals.measurements is None:
            return {}
        counts = read(vitals.measurements.peers)
        return {
            (name, kind.__name__): counts[slot, kind]
            for slot, name in _peer_names(vitals).items()
            for kind in _MESSAGE_TYPES
        }

    return samples


def _runs_finished(measurements: Measurements) -> Samples:
    return {
        (workflow, outcome): count
        for workflow, counters in measurements.workflows.items()
        for outcome, count in counters.runs_finished.items()
    }


def _runs_held(measurements: Measurements) -> Samples:
    """One series is always there, so that "none are held" differs from "not counted"."""
    held = measurements.held_runs
    samples: dict[tuple[str, ...], float] = {} if held is None else {(OTHER_WORKFLOW, NO_CODE): 0}
    samples.update((held or {}).items())
    return samples


def _runs_retrying(measurements: Measurements) -> Samples:
    retrying = measurements.retrying_runs
    if retrying is None:
        return {}
    labels = ((name, attempt) for name in measurements.workflows for attempt in ATTEMPT_RANGES)
    return {label: retrying.get(label, 0) for label in labels}


def _encryption_keys(measurements: Measurements) -> Samples:
    return {
        (key_id, "decrypts" if index else "active"): 1
        for index, key_id in enumerate(measurements.key_ids)
    }


def _steps(measurements: Measurements) -> Samples:
    return {
        (workflow, outcome): count
        for workflow, counters in measurements.workflows.items()
        for outcome, count in (
            ("completed", counters.steps_completed),
            ("failed", counters.steps_failed),
        )
    }


def _handshake_failures(vitals: Vitals) -> Samples:
    if vitals.certificate is None or vitals.status is None:
        return {}
    refused = vitals.status.refused  # By the words of `fusee.io.net.tls.reason_of`.
    return {("expired",): refused.get("expired", 0), ("other",): refused.get("no TLS", 0)}


def _view_change_duration(vitals: Vitals) -> Labelled[Histogram]:
    if vitals.status is None or vitals.measurements is None:
        return {}
    return {(): vitals.measurements.view_change_duration}


WORK_METRICS = (
    Metric(
        "fusee_runs_started_total",
        "Runs whose start has committed.",
        _measured(lambda it: {(name,): one.runs_started for name, one in it.workflows.items()}),
        ("workflow",),
    ),
    Metric(
        "fusee_runs_finished_total",
        "Runs whose end has committed.",
        _measured(_runs_finished),
        ("workflow", "outcome"),
    ),
    Metric(
        "fusee_runs_open",
        "Open runs, including parked and held ones. Primary only.",
        _single(lambda it: it.open_runs),
    ),
    Metric(
        "fusee_runs_held",
        "Open runs that cannot continue without an operator. Primary only.",
        _measured(_runs_held),
        ("workflow", "reason"),
    ),
    Metric(
        "fusee_runs_retrying",
        "Runs in the state retrying, by their attempt: 2-4, 5-19 or 20+. Primary only.",
        _measured(_runs_retrying),
        ("workflow", "attempt"),
    ),
    Metric(
        "fusee_steps_total",
        "Steps whose final outcome has committed.",
        _measured(_steps),
        ("workflow", "outcome"),
    ),
    Metric(
        "fusee_steps_active",
        "Step attempts that this process runs, or that wait for one of its threads, processes or"
        " slots.",
        _single(lambda it: it.active_steps),
    ),
    Metric(
        "fusee_step_retries_total",
        "Failed step attempts after which a retry was committed.",
        _measured(lambda it: {(name,): one.step_retries for name, one in it.workflows.items()}),
        ("workflow",),
    ),
    Metric(
        "fusee_signals_unread_total",
        "Acknowledged signals that their run has ended without reading.",
        _measured(lambda it: {(name,): one.signals_unread for name, one in it.workflows.items()}),
        ("workflow",),
    ),
    Metric(
        "fusee_diagnostics_total",
        "Occurrences of each diagnostic that is not ignored, also those that the log leaves out.",
        _measured(lambda it: {(code,): count for code, count in it.diagnostics.items()}),
        ("code",),
    ),
    Metric(
        "fusee_queue_concurrency",
        "How many runs of the queue may have a slot. Primary only.",
        _by_queue(lambda usage: usage.concurrency),
        ("queue",),
    ),
    Metric(
        "fusee_queue_rate_per_second",
        "How many runs the queue may admit in a second. Primary only.",
        _by_queue(lambda usage: usage.rate_per_s),
        ("queue",),
    ),
    Metric(
        "fusee_queue_paused",
        "1 if an operator has paused the queue. Primary only.",
        _by_queue(lambda usage: int(usage.is_paused)),
        ("queue",),
    ),
    Metric(
        "fusee_queue_running_runs",
        "Runs that have a slot of the queue, including held and paused ones. Primary only.",
        _by_queue(lambda usage: usage.running),
        ("queue",),
    ),
    Metric(
        "fusee_queue_waiting_runs",
        "Runs that wait in the queue. Primary only.",
        _by_queue(lambda usage: usage.waiting),
        ("queue",),
    ),
    Metric(
        "fusee_queue_admitted_total",
        "Runs that the queue has admitted. Primary only.",
        _by_queue(lambda usage: usage.admitted),
        ("queue",),
    ),
    Metric(
        "fusee_queue_wait_seconds_total",
        "Time for which runs waited before their admission. Primary only.",
        _by_queue(lambda usage: usage.waited_s),
        ("queue",),
    ),
    Metric(
        "fusee_limit_size",
        "The size in force of a concurrency limit, for each key. Primary only.",
        _by_limit(lambda usage: usage.size),
        ("limit",),
    ),
    Metric(
        "fusee_limit_rate_per_second",
        "The rate in force of a rate limit, for each key. Primary only.",
        _by_limit(lambda usage: usage.rate_per_s),
        ("limit",),
    ),
    Metric(
        "fusee_limit_in_use",
        "Attempts that have a permit of a concurrency limit. Primary only.",
        _by_limit(lambda usage: usage.in_use),
        ("limit",),
    ),
    Metric(
        "fusee_limit_waiting",
        "Attempts that use the limit and wait for their permits. Primary only.",
        _by_limit(lambda usage: usage.waiting),
        ("limit",),
    ),
    Metric(
        "fusee_limit_granted_total",
        "Permits that were handed out. Primary only.",
        _by_limit(lambda usage: usage.granted),
        ("limit",),
    ),
    Metric(
        "fusee_limit_wait_seconds_total",
        "Time for which attempts waited before they got a permit. Primary only.",
        _by_limit(lambda usage: usage.waited_s),
        ("limit",),
    ),
    Metric(
        "fusee_pool_waiting_steps",
        "Attempts of remote steps that wait for a step worker. Primary only.",
        _measured(lambda it: {(pool,): usage.waiting for pool, usage in it.pools.items()}),
        ("pool",),
    ),
    Metric(
        "fusee_pool_stuck_steps",
        "Waiting attempts that no process of the pool can run. Primary only.",
        _measured(lambda it: {(pool,): usage.stuck for pool, usage in it.pools.items()}),
        ("pool",),
    ),
    Metric(
        "fusee_pool_processes",
        "Step workers that serve the pool. Primary only.",
        _measured(lambda it: {(pool,): usage.processes for pool, usage in it.pools.items()}),
        ("pool",),
    ),
    Metric(
        "fusee_pool_running_steps",
        "Attempts of remote steps that step workers run. Primary only.",
        _measured(lambda it: {(pool,): usage.running for pool, usage in it.pools.items()}),
        ("pool",),
    ),
    Metric(
        "fusee_pool_started_steps_total",
        "Attempts of remote steps that step workers have taken. Primary only.",
        _measured(lambda it: {(pool,): usage.started for pool, usage in it.pools.items()}),
        ("pool",),
    ),
    Metric(
        "fusee_outbox_waiting_rows",
        "Rows of the outbox table that wait for delivery.",
        _by_outbox(lambda usage: usage.waiting),
        ("outbox",),
    ),
    Metric(
        "fusee_outbox_oldest_row_age_seconds",
        "The age of the oldest row that waits for delivery, or 0.",
        _by_outbox(lambda usage: usage.oldest_age_s),
        ("outbox",),
    ),
    Metric(
        "fusee_outbox_refused_rows",
        "Rows of the outbox table that the engine has refused, and that are not tried again.",
        _by_outbox(lambda usage: usage.refused),
        ("outbox",),
    ),
    Metric(
        "fusee_schedule_starts_total",
        "Runs that a schedule has started.",
        _by_schedule(STARTED),
        ("schedule",),
    ),
    Metric(
        "fusee_schedule_missed_total",
        "Times of a schedule that did not get a run.",
        _measured(_schedule_misses),
        ("schedule", "reason"),
    ),
    Metric(
        "fusee_schedule_start_failures_total",
        "Attempts of a schedule to start a run that failed and will be repeated.",
        _by_schedule(START_FAILED),
        ("schedule",),
    ),
    Metric(
        "fusee_replayed_events_total",
        "Recorded outcomes that were handed to workflow code during replay.",
        _single(lambda it: it.replayed_events),
    ),
    Metric(
        "fusee_timers_pending",
        "Timers in memory. Those of parked runs are loaded shortly before they are due."
        " Primary only.",
        _single(lambda it: it.pending_timers),
    ),
    Metric(
        "fusee_log_applied_op",
        "The newest batch that the run store has applied.",
        _single(lambda it: it.applied_op),
    ),
    Metric(
        "fusee_log_written_bytes_total",
        "Bytes written to the log, including padding.",
        _single(lambda it: it.written_bytes),
    ),
    Metric(
        "fusee_log_calibrated_write_seconds",
        "The duration of a durable write when the disk was calibrated.",
        _single(lambda it: it.calibrated_write_s),
    ),
    Metric(
        "fusee_log_size_bytes",
        "The size of the log's files, including spare segments.",
        _of_disk(lambda disk: disk.log_bytes),
    ),
    Metric(
        "fusee_store_size_bytes",
        "The size of the run store's file and its WAL.",
        _single(lambda it: None if it.store is None else it.store.size_bytes),
    ),
    Metric(
        "fusee_store_free_bytes",
        "The part of that size that holds no data, and that `fusee cluster compact` returns.",
        _single(lambda it: None if it.store is None else it.store.free_bytes),
    ),
    Metric(
        "fusee_data_dir_free_bytes",
        "Free space on the file system of the data directory.",
        _of_disk(lambda disk: disk.free_bytes),
    ),
    Metric(
        "fusee_data_dir_size_bytes",
        "The size of the file system of the data directory.",
        _of_disk(lambda disk: disk.size_bytes),
    ),
    Metric(
        "fusee_peer_messages_sent_total",
        "Protocol messages sent to the peer.",
        _by_peer_and_type(lambda traffic: traffic.sent),
        ("peer", "type"),
    ),
    Metric(
        "fusee_peer_messages_received_total",
        "Protocol messages received from the peer.",
        _by_peer_and_type(lambda traffic: traffic.received),
        ("peer", "type"),
    ),
    Metric(
        "fusee_peer_messages_dropped_total",
        "Protocol messages not sent, because the connection was missing or full.",
        _by_peer(lambda traffic: traffic.dropped),
        ("peer",),
    ),
    Metric(
        "fusee_peer_sent_bytes_total",
        "Bytes of protocol messages sent to the peer.",
        _by_peer(lambda traffic: traffic.sent_bytes),
        ("peer",),
    ),
    Metric(
        "fusee_tls_handshake_failures_total",
        "TLS handshakes that failed, in either direction.",
        _handshake_failures,
        ("reason",),
    ),
    Metric(
        "fusee_encryption_enabled",
        "1 if the directory uses payload encryption, whether or not this engine has a key.",
        _single(lambda it: it.is_encrypted),
    ),
    Metric(
        "fusee_encryption_key_info",
        "1 for each encryption key that this engine has. The state is active or decrypts.",
        _measured(_encryption_keys),
        ("key_id", "state"),
    ),
)
HISTOGRAMS = (
    HistogramMetric(
        "fusee_step_function_duration_seconds",
        "Time from the call of a step function until it returns, raises or times out. Sampled.",
        _measured(lambda it: {(name,): one.step_duration for name, one in it.workflows.items()}),
        ("workflow",),
    ),
    HistogramMetric(
        "fusee_step_gate_wait_seconds",
        "Time that a step waited for its record to commit before it could start. Sampled.",
        _single(lambda it: it.step_gate_wait),
    ),
    HistogramMetric(
        "fusee_output_gate_wait_seconds",
        "Time that the ack of a start or signal, or a run's result, waited to commit. Sampled.",
        _measured(lambda it: {(output,): one for output, one in it.output_gate_wait.items()}),
        ("output",),
    ),
    HistogramMetric(
        "fusee_timer_lateness_seconds",
        "How late sleeps, wait timeouts and retry delays ended.",
        _single(lambda it: it.timer_lateness),
    ),
    HistogramMetric(
        "fusee_event_loop_lag_seconds",
        "How late a timer ran on the application's event loop, four times a second.",
        _single(lambda it: it.loop_lag),
    ),
    HistogramMetric(
        "fusee_event_loop_block_seconds",
        "How long the engine kept the application's event loop at a time, including workflow code.",
        _single(lambda it: it.loop_block),
    ),
    HistogramMetric(
        "fusee_commit_duration_seconds",
        "Time from appending records until the engine learns that they have committed. Sampled.",
        _single(lambda it: it.commit_duration),
    ),
    HistogramMetric(
        "fusee_log_write_duration_seconds",
        "The duration of a durable write to the log. Sampled.",
        _single(lambda it: it.write_duration),
    ),
    HistogramMetric(
        "fusee_log_batch_groups",
        "Groups of records in a batch: one for each turn, start or signal. Sampled.",
        _single(lambda it: it.batch_groups),
    ),
    HistogramMetric(
        "fusee_log_batch_bytes",
        "The size of a batch. Sampled.",
        _single(lambda it: it.batch_bytes),
    ),
    HistogramMetric(
        "fusee_view_change_duration_seconds",
        "Time from leaving a view until the next one began on this replica.",
        _view_change_duration,
    ),
)

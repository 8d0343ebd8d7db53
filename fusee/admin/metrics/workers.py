"""The metrics of a server's workers and leases. Only a server that is the primary has them."""

from collections import Counter
from collections.abc import Callable

from fusee.admin.metrics.replica import Metric, Read, Samples
lazy from fusee.admin.health.checks import Vitals
lazy from fusee.base.worker_report import WorkerReport


def _of_report(read: Callable[[WorkerReport], Samples]) -> Read:
    def samples(vitals: Vitals) -> Samples:
        report = None if vitals.measurements is None else vitals.measurements.workers
        return {} if report is None else read(report)

    return samples


def _leases(report: WorkerReport) -> Samples:
    """Leave out workers without a lease, so that the shards bound the series (MX-3)."""
    return Counter((one.name, one.version) for one in report.workers for _ in one.leases)


def _workflow_sets(report: WorkerReport) -> Samples:
    sets = {(one.fleet, frozenset(one.workflows)) for one in report.workers}
    return {(): max(Counter(fleet for fleet, _ in sets).values(), default=0)}


WORKER_METRICS = (
    Metric(
        "fusee_server_workers",
        "Connected workers.",
        _of_report(lambda report: {(): len(report.workers)}),
    ),
    Metric(
        "fusee_server_clients",
        "Connected clients, which take no shards.",
        _of_report(lambda report: {(): report.clients}),
    ),
    Metric(
        "fusee_server_shards",
        "Shards that are held, moving, reserved for a lost worker, or free.",
        _of_report(lambda report: {(state,): count for state, count in report.shards.items()}),
        ("state",),
    ),
    Metric(
        "fusee_server_worker_leases",
        "Shards that each worker holds, with its release of Fusee.",
        _of_report(_leases),
        ("worker", "version"),
    ),
    Metric(
        "fusee_server_workflow_sets",
        "Different sets of workflow versions among a fleet's workers. Above 1 during a deploy.",
        _of_report(_workflow_sets),
    ),
    Metric(
        "fusee_fleet_workers",
        "Connected workers of each fleet.",
        _of_report(lambda report: {(one.name,): one.workers for one in report.fleets}),
        ("fleet",),
    ),
    Metric(
        "fusee_fleet_backlog",
        "Runs of each fleet that are active or due, and calls that wait for one of its workers.",
        _of_report(lambda report: {(one.name,): one.backlog for one in report.fleets}),
        ("fleet",),
    ),
    Metric(
        "fusee_fleet_open_runs",
        "Open runs of each fleet, including those that only wait.",
        _of_report(lambda report: {(one.name,): one.open_runs for one in report.fleets}),
        ("fleet",),
    ),
    Metric(
        "fusee_server_stored_calls",
        "Stored starts and signals that wait for a worker.",
        _of_report(lambda report: {(): report.stored_calls}),
    ),
    Metric(
        "fusee_server_stored_calls_refused_total",
        "Stored starts and signals that a worker has refused.",
        _of_report(lambda report: {(): report.refused_calls}),
    ),
    Metric(
        "fusee_server_sessions_refused_total",
        "Connections of workers and clients that were refused or cut off.",
        _of_report(lambda report: {(why,): count for why, count in report.refused.items()}),
        ("reason",),
    ),
)

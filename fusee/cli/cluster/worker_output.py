"""Format the workers of a server for `fusee cluster status`."""

from typing import Any

import click

from fusee.admin.status.group_view import CHECKING_BUILD, FAILED_BUILD
from fusee.base.deploy_verdict import DeployVerdict, rank_of
from fusee.base.fleets import DEFAULT_FLEET
from fusee.cli.cluster.fleet_output import print_fleets
from fusee.cli.output import duration, print_table, print_tsv, visible
lazy from fusee.base.worker_report import LostWorker, WorkerInfo, WorkerReport

COLUMNS = ("WORKER", "ADDRESS", "STATUS", "VERSION", "SHARDS", "SEEN", "WORKFLOWS")
WORKFLOWS_SHOWN = 4
_STATUSES = "working", CHECKING_BUILD, FAILED_BUILD
"""By `DeployRank`."""


def worker_header(report: WorkerReport) -> tuple[str, str, str, str]:
    """Return the two names and values of the header's line about workers."""
    clients = f"{report.clients:,} {'client' if report.clients == 1 else 'clients'}"
    lease = duration(report.lease_ms * 1000)
    return (
        "workers",
        f"{len(report.workers):,}, and {clients}",
        "shards",
        f"{report.shards_text}; lease {lease}",
    )


def print_workers(report: WorkerReport, *, is_wide: bool, is_tsv: bool = False) -> None:
    """Print a line for each worker and each fleet. A wide table has all workflows and leases."""
    columns: tuple[str, ...] = (*COLUMNS, "LEASES") if is_wide else COLUMNS
    rows = [_row(one, report, is_wide or is_tsv)[: len(columns)] for one in report.workers]
    rows += [_lost_row(one)[: len(columns)] for one in report.lost]
    if report.fleets:
        at = len(columns) if is_tsv else 1  # Scripts rely on the places of the other columns.
        fleets = [one.fleet for one in report.workers] + ["?"] * len(report.lost)
        columns = (*columns[:at], "FLEET", *columns[at:])
        rows = [(*row[:at], name, *row[at:]) for row, name in zip(rows, fleets, strict=True)]
    if is_tsv:
        print_tsv(columns, rows)
        return
    if rows:
        click.echo()
        print_table(columns, rows, numbers=("SHARDS", "SEEN"))
    if report.fleets:
        click.echo()
        print_fleets(report.fleets, is_wide=is_wide)


def _row(worker: WorkerInfo, report: WorkerReport, shows_all: bool) -> tuple[str, ...]:
    workflows = _workflows_of(worker)
    if not shows_all and len(workflows) > WORKFLOWS_SHOWN:
        # Show first what sets this worker apart.
        peers = (one for one in report.workers if one.fleet == worker.fleet)
        common = set(workflows).intersection(*map(_workflows_of, peers))
        workflows.sort(key=common.__contains__)
        workflows[WORKFLOWS_SHOWN:] = [f"and {len(workflows) - WORKFLOWS_SHOWN} more"]
    return (
        worker.name,
        worker.address,
        "leaving" if worker.is_leaving else _STATUSES[rank_of(worker.deploy_check)],
        worker.version,
        str(len(worker.leases)),
        duration(worker.silent_ms * 1000) if worker.silent_ms else "0 ms",
        visible(" ".join(workflows)),
        " ".join(f"{shard}:{number}" for shard, number in worker.leases.items()) or "-",
    )


def _lost_row(worker: LostWorker) -> tuple[str, ...]:
    return worker.name, worker.address, "lost", "?", "0", duration(worker.lost_ms * 1000), "?", "-"


def _workflows_of(worker: WorkerInfo) -> list[str]:
    return sorted(f"{name}@{version}" for name, version in worker.workflows)


def worker_builds(report: WorkerReport) -> list[tuple[str, str | None]]:
    """Return each worker's name and its build. With fleets, their table has the builds."""
    return [] if report.fleets else [(one.name, one.build) for one in report.workers]


def checked_workers(report: WorkerReport | None) -> list[tuple[str, DeployVerdict | None]]:
    """Return each worker's name and the verdict of its deploy check."""
    workers = [] if report is None else report.workers
    return [(f"worker {one.name}", one.deploy_check) for one in workers]


def workers_document(report: WorkerReport | None) -> dict[str, Any] | None:
    """Return the value of the JSON document's key `server`."""
    if report is None:
        return None
    workers = [
        {
            "name": one.name,
            "address": one.address,
            "version": one.version,
            "workflows": _workflows_of(one),
            "leases": [{"shard": shard, "number": number} for shard, number in one.leases.items()],
            "leaving": one.is_leaving,
            "silent_ms": one.silent_ms,
            "deploy_check": one.deploy_check,
            "build": one.build,
            "fleet": one.fleet or DEFAULT_FLEET,
        }
        for one in report.workers
    ]
    return {
        "workers": workers,
        "clients": report.clients,
        "shards": report.shards,
        "lease_ms": report.lease_ms,
        "refused": report.refused,
        "lost": report.lost,
        "missing_code": report.missing_code,
        "fleets": report.fleets,
    }

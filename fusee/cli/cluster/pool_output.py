"""Format the pools of remote steps for `fusee cluster status`."""

from collections.abc import Mapping

import click

from fusee.admin.status.pools import cause_of
from fusee.cli.output import print_table, visible
lazy from fusee.base.measurements import PoolUsage

COLUMNS = ("POOL", "PROCESSES", "SLOTS", "RUNNING", "WAITING", "NOTE")


def print_pools(pools: Mapping[str, PoolUsage]) -> None:
    """Print a line for each pool, if there is any."""
    if pools:
        click.echo()
        rows = [_row(name, pool) for name, pool in sorted(pools.items())]
        print_table(COLUMNS, rows, numbers=COLUMNS[1:-1])


def _row(name: str, pool: PoolUsage) -> tuple[str, ...]:
    counts = map(str, (pool.processes, pool.slots, pool.running, pool.waiting))
    return visible(name), *counts, visible(cause_of(pool)) if pool.stuck else "-"


def pools_document(pools: Mapping[str, PoolUsage]) -> list[dict[str, object]]:
    """Return the value of the JSON document's key `pools`."""
    fields = "processes", "slots", "running", "waiting", "stuck", "stuck_steps"
    return [
        {"name": name, **{field: getattr(pool, field) for field in fields}}
        for name, pool in sorted(pools.items())
    ]

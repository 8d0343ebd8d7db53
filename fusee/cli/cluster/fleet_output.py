"""Format the fleets of a server for `fusee cluster status` and `fusee fleet list`."""

from collections.abc import Sequence

import click

from fusee.admin.status.fleets import notes_on
from fusee.cli.output import print_table, print_tsv, visible
lazy from fusee.base.fleets import FleetInfo

COLUMNS = ("FLEET", "WORKERS", "OPEN", "BACKLOG", "BUILDS", "WORKFLOWS")
WORKFLOWS_SHOWN = 4


def print_fleets(fleets: Sequence[FleetInfo], *, is_wide: bool, is_tsv: bool = False) -> None:
    """Print a line for each fleet, and then the notes on them. A wide table has all workflows."""
    rows = [_row(one, shows_all=is_wide) for one in fleets]
    if is_tsv:
        print_tsv(COLUMNS, rows)
        return
    print_table(COLUMNS, rows, numbers=("WORKERS", "OPEN", "BACKLOG"))
    for one in fleets:
        for note in notes_on(one):
            click.echo(visible(note))


def _row(fleet: FleetInfo, *, shows_all: bool) -> tuple[str, ...]:
    workflows = list(fleet.workflows)
    if not shows_all and len(workflows) > WORKFLOWS_SHOWN:
        workflows[WORKFLOWS_SHOWN:] = [f"and {len(workflows) - WORKFLOWS_SHOWN} more"]
    counts = map(str, (fleet.workers, fleet.open_runs, fleet.backlog))
    return fleet.name, *counts, " ".join(fleet.builds) or "-", " ".join(workflows) or "-"

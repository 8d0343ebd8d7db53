"""`fusee runs`: the runs of a directory or of a group."""

from __future__ import annotations

import click

from fusee.cli.lazy_group import LazyGroup

MODULES = {
    "cancel": "fusee.cli.runs.control",
    "count": "fusee.cli.runs.list",
    "delete": "fusee.cli.runs.delete",
    "list": "fusee.cli.runs.list:list_",
    "pause": "fusee.cli.runs.control",
    "query": "fusee.cli.runs.query",
    "reset": "fusee.cli.runs.reset",
    "resume": "fusee.cli.runs.control",
    "retry": "fusee.cli.runs.reset",
    "show": "fusee.cli.runs.show",
    "signal": "fusee.cli.runs.signal",
    "start": "fusee.cli.runs.start",
    "terminate": "fusee.cli.runs.control",
    "tree": "fusee.cli.runs.tree",
    "update": "fusee.cli.runs.update",
    "watch": "fusee.cli.runs.watch",
}
"""The module of each subcommand."""


@click.group(cls=LazyGroup, homes=MODULES)
def runs() -> None:
    """Start, inspect, signal, query and delete runs."""

"""`fusee runs`: the runs of a directory or of a group."""

import click

from fusee.cli.lazy_group import LazyGroup

MODULES = {
    "cancel": "fusee.cli.runs.control",
    "count": "fusee.cli.runs.list",
    "list": "fusee.cli.runs.list:list_",
    "pause": "fusee.cli.runs.control",
    "resume": "fusee.cli.runs.control",
    "retry": "fusee.cli.runs.reset",
    "terminate": "fusee.cli.runs.control",
}
"""The module of each subcommand that does not have its module's name."""


@click.group(cls=LazyGroup, homes=MODULES, package="fusee.cli.runs")
def runs() -> None:
    """Start, inspect, signal, query and delete runs."""

"""The `fusee backup` group."""

from __future__ import annotations

import click

from fusee.cli.backup.now import now
from fusee.cli.backup.restore import restore
from fusee.cli.backup.resume import resume
from fusee.cli.backup.status import status
from fusee.cli.backup.verify import verify


@click.group(commands=[status, now, verify, restore, resume])
def backup() -> None:
    """Inspect, take, verify and restore backups."""

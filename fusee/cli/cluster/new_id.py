"""`fusee cluster new-id`: copy a directory so that the copy can run alongside the original."""

from __future__ import annotations

import time
from pathlib import Path

import click

from fusee.cli.options import output_option
from fusee.cli.output import JSON, print_json
from fusee.io.disk.new_directory import check_new
from fusee.io.wal.read_only import read_whole
from fusee.log.superblock import Origin
from fusee.offline.clone import copy_directory
from fusee.offline.directory import closed_directory


@click.command("new-id")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@click.option(
    "--to",
    required=True,
    metavar="NEWDIR",
    type=click.Path(path_type=Path),
    help="The directory to create. It must not contain anything yet.",
)
@output_option
def new_id(directory: Path, to: Path, output: str) -> None:
    """Copy the runs of DIR, a clone or a restored backup, to NEWDIR under a new identity.

    NEWDIR belongs to a standalone engine, and a new group can be created from it. DIR is not
    changed. Never start a clone of a replica's directory itself: it would vote as the original
    replica.
    """
    check_new(to)
    with closed_directory(directory) as device:
        log = read_whole(device)
        origin = Origin("copied", time.time_ns() // 1000, log.superblock.group_id)
        copied = copy_directory(to, directory, log, origin)
    if output == JSON:
        print_json({"directory": str(to), "id": copied.group_id.hex()})
        return
    click.echo(f"{to} has the new group ID {copied.group_id.hex()}")
    click.echo(
        "note: open runs resume when the copy is opened, and call their steps with the same keys"
        " as in the original",
        err=True,
    )

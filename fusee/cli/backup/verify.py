"""`fusee backup verify`: prove that the backup can be restored."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path

import click

from fusee.archive import verify as verification
from fusee.archive.errors import ArchiveUnavailable
from fusee.base.errors import FuseeError
from fusee.cli.backup.location import Location, location_options
from fusee.cli.backup.output import print_fields, size_of, time_of
from fusee.cli.backup.progress import progress_bars
from fusee.cli.options import optional_dir_option, output_option
from fusee.cli.output import print_warning
from fusee.offline.directory import read_superblock


@click.command()
@click.option(
    "--scratch",
    type=click.Path(exists=True, file_okay=False, writable=True, path_type=Path),
    metavar="DIR",
    help="Where to put the temporary restore. [default: TMPDIR]",
)
@click.option("--latest", is_flag=True, help="Skip the objects that only older points need.")
@location_options
@optional_dir_option
@output_option
def verify(
    scratch: Path | None, latest: bool, location: Location, directory: Path | None, output: str
) -> None:
    """Restore the backup into a scratch directory, and check every object and the hash chain.

    If the data directory exists, this checks the backup of its group. Exits with 1, and names the
    object, if one is missing, truncated or altered.
    """
    own_group_id = b""
    if directory is not None:
        with suppress(FuseeError):
            own_group_id = read_superblock(directory).group_id
    archive = location.open(own_group_id)
    head, now_us = archive.require_head(), time.time_ns() // 1000
    with progress_bars("checking") as progress:
        verified = verification.verify(
            archive, head, now_us=now_us, scratch=scratch, is_complete=not latest, progress=progress
        )
    try:
        verification.record_verification(archive, now_us)
    except ArchiveUnavailable as error:
        print_warning(f"the engines will not learn of this verification: {error}")
    restored = verified.restored
    restored.at = head.real(restored.at)
    fields = {
        "url": archive.url,
        "op": restored.at.op,
        "time": time_of(restored.at.ts_us),
        "runs": restored.runs,
        "bases": verified.bases,
        "bytes": verified.read_bytes,
    }
    text = (
        f"verified {archive.url}\nrestored {restored.runs:,} runs up to {restored.at}; checked"
        f" {size_of(verified.read_bytes)} in {verified.bases} of {len(head.bases)} bases and"
        " the log after them"
    )
    print_fields(output, fields, text)

"""`fusee backup verify`: prove that the backup can be restored."""

import time
from contextlib import suppress
from pathlib import Path

import click

from fusee.api.requests import BackupRequest
from fusee.archive import verify as verification
from fusee.archive.client_settings import StoreAddress
from fusee.archive.errors import ArchiveDamaged, ArchiveUnavailable
from fusee.base.errors import FuseeError
from fusee.cli.backup.location import Location, location_options
from fusee.cli.backup.output import no_engine_text, print_fields, size_of, time_of
from fusee.cli.backup.progress import progress_bars
from fusee.cli.exit_codes import CommandFailed
from fusee.cli.options import optional_dir_option, output_option
from fusee.cli.output import print_warning
from fusee.cli.target.caller import Target
from fusee.offline.directory import read_superblock
lazy from fusee.archive.layout import Archive

ENGINE_WAIT_S = 5.0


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
    # Ask first: the engine may upload more after the head is read.
    uploaded_op = _uploaded_op(directory, archive) if directory and own_group_id else 0
    head, now_us = archive.require_head(), time.time_ns() // 1000
    with progress_bars("checking") as progress:
        verified = verification.verify(
            archive, head, now_us=now_us, scratch=scratch, is_complete=not latest, progress=progress
        )
    if head.end.op < uploaded_op:
        raise ArchiveDamaged(
            f"{archive.url} has lost its last segments: it ends with {head.real(head.end)}, but"
            f" the engine had uploaded op {uploaded_op}. Run `fusee backup now`"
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


def _uploaded_op(directory: Path, archive: Archive) -> int:
    """Return the last op that the directory's engine has uploaded to this archive, or 0."""
    try:
        report = Target(directory, ENGINE_WAIT_S).call(
            BackupRequest(), no_engine=no_engine_text(directory)
        )
    except CommandFailed, FuseeError, OSError:
        return 0  # A verification must work when the engines are lost.
    # Another location may be a copy of the engine's backup, which is merely older.
    url = str(StoreAddress(report.url).directory or report.url).rstrip("/")
    is_same = (url, report.group_id) == (archive.objects.url, archive.group_id)
    return report.archived_op if is_same else 0

"""`fusee export`: copy a sample of journals, to replay them against new code."""

from contextlib import suppress
from pathlib import Path
lazy import asyncio

import click

from fusee.base.errors import DirectoryRefused
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv
from fusee.cli.seed_options import is_on_command_line
from fusee.cli.target.caller import Target, target_options
from fusee.offline.directory import NoFuseeDirectory, read_superblock
from fusee.offline.export import export_sample
lazy from fusee.admin.status.replies import Reply
lazy from fusee.cli.target.group import GroupTarget


@click.command("export")
@click.argument("destination", metavar="TARGET", type=click.Path(path_type=Path))
@click.option(
    "--sample",
    "runs_max",
    type=click.IntRange(min=1),
    default=1000,
    show_default=True,
    metavar="N",
    help="Export at most this many runs, chosen for variety.",
)
@click.option(
    "--decrypt", is_flag=True, help="Write encrypted payloads as plaintext. This needs the keys."
)
@target_options
@output_option
def export(destination: Path, runs_max: int, decrypt: bool, target: Target, output: str) -> None:
    """Write a sample of runs to the new directory TARGET, for `fusee.testing.Replayer`.

    The sample prefers the newest run for each workflow, version and journal position. The engine's
    directory is only read, and may be in use. Encrypted payloads stay encrypted unless you pass
    --decrypt. In a group, the command reads the directory of a replica on this host.
    """
    cipher = target.cipher if decrypt else None
    if decrypt and cipher is None:
        raise click.UsageError("--decrypt needs the keys: add --key-file FILE")
    directory = target.directory
    if target.group is not None:
        directory = _local_replica(target.group, directory)
    exported = export_sample(directory, destination, runs_max, cipher)
    if output == JSON:
        print_json(exported)
    elif output == TSV:
        rows = [[name, str(count)] for name, count in exported.workflows.items()]
        print_tsv(("WORKFLOW", "RUNS"), rows)
    else:
        count = exported.closed + exported.open
        key_ids = ", ".join(exported.key_ids)
        encrypted = f"; payloads are encrypted (key {key_ids})" if key_ids else ""
        click.echo(
            f"{count:,} runs of {len(exported.workflows)} workflows ({exported.closed:,} closed,"
            f" {exported.open:,} open) at commit {exported.commit_op:,} in {exported.directory}"
            + encrypted
        )


def _local_replica(group: GroupTarget, configured: Path) -> Path:
    """Return the directory of the replica on this host that has committed the most."""
    if not is_on_command_line("seeds") and _incarnation_in(configured):
        return configured  # Its replica need not be running.
    asked = asyncio.run(group.ask_all())
    view = group.evaluate_or_fail(asked)
    reports = [one.report for one in asked if isinstance(one, Reply)]
    members = [one for one in reports if one.members and one.group_id == view.group_id]
    for report in sorted(members, key=lambda one: -one.commit_op):
        # Other hosts use the same path for other replicas.
        if report.directory and _incarnation_in(Path(report.directory)) == report.incarnation:
            return Path(report.directory)
    places = "".join(f"\n  {one.name} at {one.address}: {one.directory or '?'}" for one in members)
    raise CommandFailed(
        ExitCode.NOT_FOUND,
        "an export reads a replica's files, and this user can read none on this host; run the"
        f" command on the host of a replica, as its user{places}",
    )


def _incarnation_in(directory: Path) -> bytes | None:
    with suppress(NoFuseeDirectory, DirectoryRefused, OSError):
        return read_superblock(directory).incarnation
    return None

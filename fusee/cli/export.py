"""`fusee export`: copy a sample of journals, to replay them against new code."""

from __future__ import annotations

from pathlib import Path

import click

from fusee.cli.options import dir_option, output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv
from fusee.offline.export import export_sample


@click.command("export")
@click.argument("target", metavar="TARGET", type=click.Path(path_type=Path))
@click.option(
    "--sample",
    "runs_max",
    type=click.IntRange(min=1),
    default=1000,
    show_default=True,
    metavar="N",
    help="Export at most this many runs, chosen for variety.",
)
@dir_option
@output_option
def export(target: Path, runs_max: int, directory: Path, output: str) -> None:
    """Write a sample of runs to the new directory TARGET, for `fusee.testing.Replayer`.

    The sample prefers the newest run for each workflow, version and journal position. The engine's
    directory is only read, and may be in use.
    """
    exported = export_sample(directory, target, runs_max)
    if output == JSON:
        print_json(exported)
    elif output == TSV:
        rows = [[name, str(count)] for name, count in exported.workflows.items()]
        print_tsv(("WORKFLOW", "RUNS"), rows)
    else:
        count = exported.closed + exported.open
        click.echo(
            f"{count:,} runs of {len(exported.workflows)} workflows ({exported.closed:,} closed,"
            f" {exported.open:,} open) at commit {exported.commit_op:,} in {exported.directory}"
        )

"""`fusee export`: journals to test new code with."""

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
    help="At most so many runs, as different as there are.",
)
@dir_option
@output_option
def export(target: Path, runs_max: int, directory: Path, output: str) -> None:
    """Write a sample of runs to the new directory TARGET, for `fusee.testing.Replayer`.

    The newest of each workflow, version and position reached come first. The engine's directory is
    only read, and may be in use.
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

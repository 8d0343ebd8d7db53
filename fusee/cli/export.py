"""`fusee export`: copy a sample of journals, to replay them against new code."""

from pathlib import Path

import click

from fusee.cli.key_option import command_cipher, key_option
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
@click.option(
    "--decrypt", is_flag=True, help="Write encrypted payloads as plaintext. This needs the keys."
)
@dir_option
@key_option
@output_option
def export(target: Path, runs_max: int, decrypt: bool, directory: Path, output: str) -> None:
    """Write a sample of runs to the new directory TARGET, for `fusee.testing.Replayer`.

    The sample prefers the newest run for each workflow, version and journal position. The engine's
    directory is only read, and may be in use. Encrypted payloads stay encrypted unless you pass
    --decrypt.
    """
    cipher = command_cipher() if decrypt else None
    if decrypt and cipher is None:
        raise click.UsageError("--decrypt needs the keys: add --key-file FILE")
    exported = export_sample(directory, target, runs_max, cipher)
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

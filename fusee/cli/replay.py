"""`fusee replay`: check that new code replays recorded journals."""

from pathlib import Path

import click

from fusee.base.escapes import escape_message
from fusee.cli.app_loader import interceptors_option, load_interceptors, load_workflows
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.key_option import command_keys, key_option
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv, print_warning, visible
from fusee.testing.replay.replayer import Replayer, Replays

_RUNS_NAMED_MAX = 5


@click.command("replay")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@click.argument("target", metavar="MODULE:ATTR")
@click.option(
    "--hash-seeds",
    type=click.IntRange(1, 100),
    default=3,
    show_default=True,
    metavar="N",
    help="Replay each run under this many values of PYTHONHASHSEED.",
)
@click.option(
    "--strict", is_flag=True, help="Also fail if a run's workflow or version is not in MODULE:ATTR."
)
@click.option(
    "--id",
    "workflow_id",
    metavar="ID",
    help="Replay only the runs of this ID, once and in this process, so that breakpoints work.",
)
@click.option("--open-only", is_flag=True, help="Leave out the runs that have ended.")
@interceptors_option
@key_option
@output_option
def replay(
    directory: Path,
    target: str,
    hash_seeds: int,
    strict: bool,
    workflow_id: str | None,
    open_only: bool,
    interceptors: str | None,
    output: str,
) -> None:
    """Replay the runs in DIR, which `fusee export` wrote, with the workflows MODULE:ATTR.

    No step runs, and DIR is only read. It exits with 1 if a run does not match the code. A
    run whose code only passes other inputs gets a warning.
    """
    keys = command_keys() or None
    try:
        replayer = Replayer(
            load_workflows(target),
            hash_seeds=hash_seeds,
            key=keys,
            interceptors=load_interceptors(interceptors),
            open_only=open_only,
        )
    except (TypeError, ValueError) as error:
        raise CommandFailed(ExitCode.USAGE, str(error)) from error
    try:
        if workflow_id is None:
            result = replayer.replay_dir(directory)
        else:
            result, hash_seeds = replayer.replay_id(directory, workflow_id), 1
    except RuntimeError as error:
        raise CommandFailed(ExitCode.FAILED, str(error)) from error
    _print(result, hash_seeds, output)
    for key, text in result.changed_inputs.items():
        print_warning(f"{key}: {text}")
    if skipped := result.without_code:
        named = ", ".join(skipped[:_RUNS_NAMED_MAX]) + (", ..." * (len(skipped) > _RUNS_NAMED_MAX))
        print_warning(f"{target} lacks the workflow or version of these runs: {named}")
    if not result.same and not result.different:
        text = f"{directory} has no {'open ' * open_only}run of the workflows in {target}"
        raise CommandFailed(ExitCode.FAILED, text)
    if result.different or (strict and skipped):
        raise click.exceptions.Exit(ExitCode.FAILED)


def _print(result: Replays, hash_seeds: int, output: str) -> None:
    if output == JSON:
        print_json(result)
    elif output == TSV:
        rows = [[key, "different", text] for key, text in result.different.items()]
        rows += [[key, "without_code", ""] for key in result.without_code]
        print_tsv(("RUN", "RESULT", "MESSAGE"), rows)
    else:
        for key, text in result.different.items():
            click.echo(f"{visible(key)}: {escape_message(text)}\n")
        click.echo(
            f"matching runs: {result.same:,}; different: {len(result.different):,};"
            f" without code: {len(result.without_code):,}; hash seeds: {hash_seeds}"
        )

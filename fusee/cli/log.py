"""`fusee log inspect`: list a directory's log segments and check their integrity."""

from pathlib import Path

import click

from fusee.cli.exit_codes import ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_note, print_table, print_tsv
from fusee.offline.inspect_log import LogFacts, LogUnreadable, inspect_log


@click.group("log")
def log() -> None:
    """Examine the log files of a data directory."""


@log.command("inspect")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@output_option
@click.pass_context
def inspect(context: click.Context, directory: Path, output: str) -> None:
    """Read the whole log of DIR, verify every batch, and print a summary.

    Takes no lock and changes nothing. Exits with 1 if the end of the log is uncertain, a batch is
    damaged, or the run store that holds the older history is unusable. Exits with 5 if acknowledged
    data is lost.
    """
    try:
        facts = inspect_log(directory)
    except LogUnreadable as error:
        _print(error.facts, output)
        raise error.reason from None
    _print(facts, output)
    if facts.damaged_ops or facts.store_problem or not facts.is_end_certain:
        context.exit(ExitCode.FAILED)


def _print(facts: LogFacts, output: str) -> None:
    for report in (*facts.reports, *([facts.store_problem] if facts.store_problem else [])):
        print_note(report)
    rows = [
        [one.file, str(one.size_bytes), "" if one.begins_behind is None else str(one.begins_behind)]
        for one in facts.segments
    ]
    if output == JSON:
        print_json(facts)
    elif output == TSV:
        print_tsv(("SEGMENT", "BYTES", "BEGINS_BEHIND"), rows)
    else:
        _print_facts(facts)
        print_table(("SEGMENT", "BYTES", "BEGINS BEHIND BATCH"), rows)


def _print_facts(facts: LogFacts) -> None:
    end = "" if facts.is_end_certain else ", but the end is uncertain"
    if facts.refusal:
        end = " could be read"
    click.echo(f"{facts.owner}, opened {facts.boot_count} times, view {facts.view}")
    batches = f"batches {facts.base_op + 1} to {facts.head_op}"
    if facts.head_op == facts.base_op:
        batches = f"no batches after {facts.base_op}"
    click.echo(f"{batches}{end}; chain {facts.head_hash}")
    if facts.damaged_ops:
        click.echo(f"damaged: {', '.join(map(str, facts.damaged_ops))}; the group repairs them")
    opens = "" if facts.refusal else f"; an engine resumes after {facts.resume_op}"
    click.echo(f"run store durable up to {facts.store_op}{opens}")

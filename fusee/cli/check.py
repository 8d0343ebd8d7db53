"""`fusee check`: find mistakes in workflow code without running it."""

from pathlib import Path

import click

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv, print_warning, visible
from fusee.lint.checker import check_paths


@click.command("check")
@click.argument(
    "paths", metavar="[PATH]...", nargs=-1, type=click.Path(exists=True, path_type=Path)
)
@output_option
def check(paths: tuple[Path, ...], output: str) -> None:
    """Find workflow code that would not replay, in files or directories (default: this one).

    It looks for clocks, randomness, I/O, the order of sets, a missing await and captured loop
    variables. The files are parsed, never imported. It exits with 1 if there is a finding.
    """
    report = check_paths(paths or [Path()])
    if not report.files:
        raise CommandFailed(ExitCode.USAGE, "there is no Python file there; name your source code")
    if output == JSON:
        print_json(report)
    elif output == TSV:
        rows = [[f.path, str(f.line), str(f.column), f.rule, f.message] for f in report.findings]
        print_tsv(("PATH", "LINE", "COLUMN", "RULE", "MESSAGE"), rows)
    else:
        for one in report.findings:
            click.echo(visible(f"{one.path}:{one.line}:{one.column}: {one.message} [{one.rule}]"))
        click.echo(
            f"findings: {len(report.findings):,}; files checked: {report.files:,};"
            f" functions of workflow code: {report.functions:,}"
        )
    if not report.functions:
        print_warning("no function has @fusee.workflow or a parameter of the type fusee.Context")
    if report.findings:
        raise click.exceptions.Exit(ExitCode.FAILED)

"""`fusee runs tree`: show a run and the runs that are linked to it."""

from collections.abc import Sequence

import click

from fusee.cli.options import (
    output_option,
    run_argument,
    run_option,
)
from fusee.cli.output import JSON, TSV, print_json, print_note, print_tsv, visible
from fusee.cli.runs.list import print_files_notes
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.runs.watch import state_of
from fusee.cli.target.caller import Target, target_options
lazy from fusee.engine.reports.tree import Branch

HEADER = ("DEPTH", "LINK", "ID", "RUN", "WORKFLOW", "STATUS", "WAITS FOR")


@click.command("tree")
@run_argument
@run_option
@target_options
@output_option
def tree(workflow_id: str, ordinal: int | None, target: Target, output: str) -> None:
    """Show a run (ID or ID/N) with its parent, its children, its chain and whom it signalled."""
    grown = resolve_and_ask(target, workflow_id, ordinal, target.tree)
    branches = grown.branches
    if output == JSON:
        print_json({"source": target.source, "branches": branches, "is_cut": grown.is_cut})
    elif output == TSV:
        print_tsv(HEADER, [(str(b.depth), b.link, b.id, *_cells(b)) for b in branches])
    else:
        for lines, branch in zip(drawn([b.depth for b in branches]), branches, strict=True):
            number, *cells = _cells(branch)
            name = f"{branch.id}/{number}" if number else branch.id
            words = [branch.link, name, *cells]
            click.echo(lines + visible("  ".join(word for word in words if word)))
    print_files_notes(target)
    if grown.is_cut:
        print_note(
            f"there are more than these {len(branches)} runs; run this command on one of them to"
            " see more"
        )


def _cells(branch: Branch) -> tuple[str, str, str, str]:
    """Return number, workflow, status, and what the run waits for."""
    number, run = str(branch.ordinal or ""), branch.run
    if run is None:
        return number, "", "see above" if branch.is_above else "gone", ""
    _, status, waits = state_of(run)
    return number, f"{run.workflow}@{run.version}", status, waits


def drawn(depths: Sequence[int]) -> list[str]:
    """Return the tree-drawing prefix of each line, given the depth of each line."""
    drawn: list[str] = []
    goes_on: list[bool] = []
    """For each depth, whether a sibling follows."""
    for depth in reversed(depths):
        del goes_on[depth + 1 :]
        goes_on += [False] * (depth + 1 - len(goes_on))
        before = "".join("│  " if more else "   " for more in goes_on[1:depth])
        drawn.append(before + ("├─ " if goes_on[depth] else "└─ ") if depth else "")
        goes_on[depth] = True
    return drawn[::-1]

"""Resolve an argument of the form `ID/N`, which is how commands print a run.

An ID may contain slashes, so `order/5` is either an ID or run 5 of the ID `order`. The one that
exists is used. If both exist, the user must choose with `--run`.
"""

import re
from collections.abc import Callable

from fusee.base.errors import RunNotFound
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.runs.list import run_exists
lazy from fusee.cli.target.caller import Target

_RUN = re.compile(r"(.+)/([1-9][0-9]{0,14})", re.ASCII | re.DOTALL)


def resolve_and_ask[T](
    target: Target, text: str, ordinal: int | None, ask: Callable[[str, int | None], T]
) -> T:
    """Resolve `text` to an ID and a run number, and return the result of `ask` for them."""
    match = _RUN.fullmatch(text)
    if ordinal is not None or match is None:
        return ask(text, ordinal)
    workflow_id, number = match[1], int(match[2])
    if not run_exists(target, workflow_id, number):
        try:
            return ask(text, None)
        except (CommandFailed, RunNotFound) as error:
            if isinstance(error, CommandFailed) and error.exit_code != ExitCode.NOT_FOUND:
                raise
    elif run_exists(target, text):
        raise CommandFailed(
            ExitCode.USAGE,
            f"ambiguous: {text!r} is an ID, and also run {number} of the ID {workflow_id!r}; give"
            " the ID and select the run with --run",
        )
    return ask(workflow_id, number)

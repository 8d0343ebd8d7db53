"""Warn when a run does not read the signal that `fusee runs signal` has sent it.

The signal stays buffered, because the run may wait for it later. But on a command line the usual
cause is a misspelt name or a value of the wrong type.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.messages import CallResult, SendCall
from fusee.api.requests import ShowRequest
from fusee.cli.exit_codes import CommandFailed, failure_of
from fusee.cli.output import print_warning

if TYPE_CHECKING:
    from fusee.cli.runs.target import Target
    from fusee.engine.describe import RunInfo


def describe_newest_run(target: Target, workflow_id: str) -> RunInfo | None:
    """Ask the engine about a run. Return None if it cannot say: the signal is durable anyway."""
    show = ShowRequest(workflow_id, None)
    try:
        answered = target.ask(SendCall(show), CallResult, lambda: None)
        return None if answered is None else show.result_of(answered.answer)[0]
    except Exception as error:
        if not isinstance(error, CommandFailed) and failure_of(error) is None:
            raise
        return None


def warn_if_unread(info: RunInfo, signal_id: str) -> None:
    """Print a warning if the run has left this signal unread, with what it waits for instead."""
    signal = info.newest_unread_signal
    if signal is None or signal.signal_id != signal_id or info.closed_at is not None:
        return
    waits = [op for op in info.pending if op.kind == "wait"]
    if signal.has_wrong_type:
        problem = f"cannot read the value of signal {signal.name!r}"
    elif all(wait.name != signal.name for wait in waits):
        problem = f"is not waiting for signal {signal.name!r}"
    else:
        return  # It will be read when the run's code next gets a turn.
    awaited = dict.fromkeys(
        f"{wait.name!r} ({wait.value_type})" if wait.value_type else repr(wait.name)
        for wait in waits
    )
    print_warning(
        f"{info.id}/{info.ordinal} {problem}, which stays buffered; the run waits for"
        f" {', '.join(awaited) or 'no signal now'}"
    )

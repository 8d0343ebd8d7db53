"""`fusee backup resume`: end the pause in which a restored directory starts."""

from __future__ import annotations

import click

from fusee.api.requests import EndRestorePauseRequest
from fusee.cli.backup.engine_calls import call
from fusee.cli.backup.output import print_fields
from fusee.cli.options import output_option
from fusee.cli.runs.target import Target, target_options


@click.command()
@target_options
@output_option
def resume(target: Target, output: str) -> None:
    """Let a restored engine or group run its workflows, steps, timers and schedules.

    Make sure first that the original engine is stopped for good, or both will call the same steps.
    Repeating the command is harmless.
    """
    request = EndRestorePauseRequest()
    was_paused = request.result_of(call(target, request))
    text = "resumed: runs continue now" if was_paused else "the engine is not paused"
    print_fields(output, {"was_paused": was_paused}, text)

"""`fusee backup`: the command group, and `fusee backup resume`."""

from __future__ import annotations

import click

from fusee.api.requests import EndRestorePauseRequest
from fusee.cli.backup.engine_calls import call
from fusee.cli.backup.now import now
from fusee.cli.backup.output import print_fields
from fusee.cli.backup.restore import restore
from fusee.cli.backup.status import status
from fusee.cli.backup.verify import verify
from fusee.cli.options import output_option
from fusee.cli.target.caller import Target, target_options


@click.group(commands=[status, now, verify, restore])
def backup() -> None:
    """Inspect, take, verify and restore backups."""


@backup.command()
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

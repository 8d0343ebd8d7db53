"""`fusee backup`: the command group, and `fusee backup resume`."""

import click

from fusee.api.requests import EndRestorePauseRequest
from fusee.cli.backup.now import now
from fusee.cli.backup.output import no_engine_text, print_fields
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

    This also ends the pause after `fusee cluster recover --paused`.

    Make sure first that the original engine is stopped for good, or both will call the same steps.
    Repeating the command is harmless.
    """
    no_engine = no_engine_text(target.directory)
    was_paused = target.call(EndRestorePauseRequest(), no_engine=no_engine, is_repeatable=True)
    text = "resumed: runs continue now" if was_paused else "the engine is not paused"
    print_fields(output, {"was_paused": was_paused}, text)

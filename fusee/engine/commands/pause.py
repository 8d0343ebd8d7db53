"""Pause and resume a run (CT-4).

A paused run takes no turn and starts no attempt of a step. Attempts that are running finish, and
their outcomes are recorded for the code to receive after the run is resumed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.control import note_appended, state_of
from fusee.engine.lifecycle import reload
from fusee.record.kinds import Action, Controlled

if TYPE_CHECKING:
    from fusee.base.ids import Ticket
    from fusee.engine.core import Core
    from fusee.engine.run_state import RunState


def set_paused(
    core: Core, run: RunState, *, is_paused: bool, reason: str = "", request_id: bytes = b""
) -> Ticket:
    """Pause or resume an open run, unless it is in that state. Return the ticket to wait for."""
    if state_of(run).is_paused == is_paused:
        return run.last_ticket
    action = Action.PAUSE if is_paused else Action.RESUME
    record = Controlled(action, core.log.now_us(), reason, request_id)
    core.append(run, [record])
    note_appended(core, run, record)
    if run.held is None:
        reload(core, run)  # Loading a paused run only arms its timer.
    return run.last_ticket

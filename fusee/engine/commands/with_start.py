"""Start a run together with a signal or an update, or send the message to the run that exists.

The first message of a new run is in one group with its start, so a crash keeps both or neither
(UP-6). The start's policies decide first; a start that they refuse sends nothing.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.commands.signal import runs_since, signal, was_received
from fusee.engine.commands.start import StartAdmission, start
from fusee.engine.commands.update import (
    check_level,
    find_update,
    is_suspended_schedule,
    record_request,
)
from fusee.engine.lookup import ticket_of
from fusee.engine.ops.continue_as_new import was_read_before
from fusee.engine.ops.wait import signals_of
from fusee.engine.run_state import RunState
from fusee.record.kinds import SignalReceived, UpdateRequested

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.engine.commands.start import StartPolicy
    from fusee.engine.core import Core
    from fusee.engine.run_state import FinishedRun
    from fusee.record.kinds import AnyRecord, Started
    from fusee.wire.calls import StartMessage


def start_with_message(
    core: Core,
    workflow_id: str,
    started: Started,
    policy: StartPolicy,
    following: Sequence[AnyRecord],
    message: StartMessage,
) -> StartAdmission:
    """Like `start`, with a message for the run. Raises `CommandRefusal`.

    An existing run gets a signal here. It gets an update from the caller's next request, which
    also fetches the result of a new run's update.
    """
    check_level(core, "a start with a signal or an update")
    earlier = _run_with_message(core, workflow_id, message)
    if earlier is not None:
        is_mine = earlier.facts().request_id == started.request_id
        return StartAdmission(earlier, ticket_of(core, earlier), is_mine)
    name, message_id, payload = message.name, message.message_id, message.payload
    first: UpdateRequested | SignalReceived
    if message.is_update:
        first = UpdateRequested(message_id, name, payload, started.at_us)
    else:
        first = SignalReceived(1, name, message_id, payload, started.at_us)
    admitted = start(core, workflow_id, started, policy, [*following, first])
    if isinstance(first, SignalReceived):
        # A new run already has the signal, and recognizes its ID.
        sent = signal(core, workflow_id, admitted.run.ordinal, name, message_id, payload)
        admitted.ticket = max(admitted.ticket, sent.ticket)
    elif not admitted.started_by_me and is_suspended_schedule(core, workflow_id):
        assert isinstance(admitted.run, RunState), "a start joins only an open run"
        admitted.ticket = record_request(core, admitted.run, first)
    return admitted


def _run_with_message(
    core: Core, workflow_id: str, message: StartMessage
) -> RunState | FinishedRun | None:
    """Return the run that an earlier attempt of the same call has reached, if there is one."""
    latest = core.table.latest(workflow_id)
    runs = [] if latest is None else [latest]
    if message.since:
        runs.extend(runs_since(core.table, workflow_id, message.since))
    return next((run for run in runs if _has_message(core, run, message)), None)


def _has_message(core: Core, run: RunState | FinishedRun, message: StartMessage) -> bool:
    message_id, payload = message.message_id, message.payload
    if message.is_update:
        return find_update(core, run, message_id) is not None
    if isinstance(run, RunState) and run.is_open:  # Its journal need not be read at each call.
        is_known = message_id in signals_of(core, run).ids
        return is_known or was_read_before(run, message_id, payload) is not None
    return was_received(run, message_id, payload) is not None

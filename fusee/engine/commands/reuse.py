"""Decide whether a start may use an ID whose last run has ended (ID-3).

A new run has new idempotency keys, so no service can tell that it repeats the effects of the last.
"""

from itertools import islice
from typing import NamedTuple

import msgspec

from fusee.base.errors import AlreadyFinished
from fusee.base.format_levels import FormatLevel
from fusee.base.language import worded
from fusee.engine.runs.lookup import CommandRefusal, ticket_of
from fusee.engine.runs.run_state import FinishedRun, RunState, oldest_records
from fusee.journal.texts import operation_text
from fusee.record.kinds import OP_TRAITS, SCHEDULED_READ_ONLY, Scheduled, Status
lazy from fusee.engine.command_types import Reuse
lazy from fusee.engine.core import Core

SEARCHED_RECORDS_MAX = 1_000
"""A longer journal counts as one with effects, because reading all of it would block the loop."""
_GONE = "it was deleted, or its retention was over"


class DeletedRun(NamedTuple):
    """Stands for a run in a refusal, if only its ordinal is left."""

    ordinal: int


def check_not_repeated(core: Core, workflow_id: str, request_id: bytes) -> None:
    """Raise `CommandRefusal` if a request has started a run that is deleted (ID-5)."""
    if core.log.format_level < FormatLevel.REMEMBERED_STARTS:
        return
    if ordinal := core.table.deleted_ordinal(workflow_id, request_id):
        text = (
            f"this request has started run {workflow_id}/{ordinal}, which has ended and is gone:"
            f" {_GONE}. To do its work again, start with another request ID"
        )
        raise CommandRefusal(AlreadyFinished(text, DeletedRun(ordinal)), core.gate.committed)


def check_reuse_of_deleted(core: Core, workflow_id: str, reuse: Reuse | None) -> None:
    """Raise `CommandRefusal` unless another run may follow an ID's last one, which is deleted."""
    if reuse == "reject":
        ordinal = core.table.last_ordinal(workflow_id)
        text = (
            f"run {workflow_id}/{ordinal} of this ID has ended ({_GONE}) and reuse='reject' forbids"
            f" another; choose another ID, or start with {_option('allow')}"
        )
        raise CommandRefusal(AlreadyFinished(text, DeletedRun(ordinal)), core.gate.committed)


def check_reuse(core: Core, last: RunState | FinishedRun, reuse: Reuse | None) -> None:
    """Raise `CommandRefusal` unless another run may follow `last`, which has ended."""
    status = last.closed_status
    assert status is not None, "a closed run has a final status"
    if reuse == "allow" or (reuse == "allow_failed_only" and status is not Status.COMPLETED):
        return
    ended = f"run {last.workflow_id}/{last.ordinal} of this ID"
    if reuse is not None or status is Status.COMPLETED:
        forbids = "" if reuse is None else f" and reuse={reuse!r} forbids another"
        text = f"{ended} has {status.name.lower()}{forbids}; choose another ID, or start with "
        text += _option("allow")
    elif effects := _effects_of(last):
        call = "retry" if status in (Status.FAILED, Status.TIMED_OUT) else "reset"
        method = worded(f"run.{call}()", f"the run's method {call}")
        text = (
            f"{ended} ended as {status.name.lower()} {effects}, and a new run would repeat its"
            f" effects under new idempotency keys. To go on where it stopped, use {method} or"
            f" `fusee runs {call}`; to begin again, start with {_option('allow_failed_only')}"
        )
    else:
        return
    raise CommandRefusal(AlreadyFinished(text, last), ticket_of(core, last))


def _option(reuse: Reuse) -> str:
    return worded(f"engine.options(reuse={reuse!r})", f"the option reuse set to {reuse!r}")


def _effects_of(run: RunState | FinishedRun) -> str:
    """Return why a run may have had effects, as words to follow its status; "" if it had none."""
    records = oldest_records(run)
    try:
        for record in islice(records, SEARCHED_RECORDS_MAX):
            if isinstance(record, Scheduled) and _has_effects(record):
                return f"after calling {operation_text(record.op, record.name)}"
        is_known = next(records, None) is None and run.continues is None
    except msgspec.MsgspecError, UnicodeDecodeError:
        is_known = False
    return "" if is_known else "and may have had effects"


def _has_effects(call: Scheduled) -> bool:
    return OP_TRAITS[call.op].has_effects and not call.flags & SCHEDULED_READ_ONLY

"""Find the requests that a server has recorded without their reason (SV-17).

The model identifies a request by its reason. With encryption and without a worker, the client must
drop that reason, and it logs a warning when it has the answer.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.api.encryption import REASON_DROPPED
from sim.model.semantics.events import Controlled

if TYPE_CHECKING:
    from sim.model.semantics.events import Event, Request


def restore_reasons(events: list[Event], requests: list[Request], log: list[str]) -> None:
    """Put back the reasons that clients have dropped. A request explains only one request ID."""
    controls = [one for one in events if isinstance(one, Controlled) and one.request_id]
    reasons = {one.request_id: one.reason for one in controls}
    by_answer = sorted(requests, key=lambda one: (one.reply is None, one.last_index))
    for event in controls:
        if not reasons[event.request_id]:
            names = (one.name for one in by_answer if _may_have_dropped(one, event, log))
            reasons[event.request_id] = next((n for n in names if n not in reasons.values()), "")
        event.reason = event.reason or reasons[event.request_id]


def _may_have_dropped(request: Request, event: Controlled, log: list[str]) -> bool:
    is_same = (request.kind, request.workflow_id) == (event.action, event.run.rpartition("/")[0])
    if not is_same or event.index <= request.first_index:
        return False
    if request.reply is None:
        return True
    warning = f"{request.kind} of {request.workflow_id!r}: {REASON_DROPPED}"
    is_accepted = not request.reply.error and event.index <= request.last_index
    return is_accepted and any(warning in line for line in log)

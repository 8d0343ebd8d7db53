"""Deliver the messages that the end of a run causes: its result, and its close policies.

A closed journal takes no receipts. Instead, each of these messages changes its receiver so that a
repetition has no effect (OB-5): the waiter no longer waits, or the child has ended or is cancelled.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import RunNotFound
from fusee.engine.commands.cancel import cancel
from fusee.engine.commands.terminate import terminate
from fusee.engine.outbox.links import links_of
from fusee.engine.outbox.results import end_link, record_in, refusal, result_of
from fusee.engine.run_state import RunState
from fusee.record.kinds import ClosePolicy, Status, WaiterAdded

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.run_state import FinishedRun
    from fusee.record.kinds import ChildLink, OpRef


def current_run(core: Core, workflow_id: str, ordinal: int) -> RunState | FinishedRun | None:
    """Return the run that has taken a run's place through continue-as-new or reset, or itself."""
    newest = core.table.newest_of_chain(workflow_id, ordinal)
    return None if newest is None or newest.closed_status is Status.CONTINUED else newest


def send_result(core: Core, run: RunState, waiter: OpRef) -> None:
    """Give the result of a closed run to an operation that waits for it, if it still does."""
    receiver = core.table.latest_open(waiter.workflow_id)
    key = waiter.ordinal, waiter.position
    if receiver is None or key not in links_of(receiver).children:
        return
    is_final = core.table.remembered(run.workflow_id) is run
    current = run if is_final else current_run(core, run.workflow_id, run.ordinal)
    settle(core, receiver, waiter, current)


def settle(core: Core, run: RunState, waiter: OpRef, child: RunState | FinishedRun | None) -> None:
    """Record a child's result in `run` if it has one, or make sure that its end will send it."""
    key = waiter.ordinal, waiter.position
    if child is None:
        name = links_of(run).children[key].workflow_id
        error = RunNotFound(f"child {name!r} is gone: it was deleted, or its retention was over")
        end_link(core, run, key, refusal(core, waiter.position, error))
    elif not isinstance(child, RunState) or not child.is_open:
        end_link(core, run, key, result_of(core, waiter.position, child))
    elif not is_parent(waiter, child) and waiter not in links_of(child).waiters:
        record_in(core, child, WaiterAdded(waiter, core.log.recent_us))


def is_parent(call: OpRef, child: RunState | FinishedRun) -> bool:
    """Return whether a run was started by this call of `ctx.child`."""
    parent = child.facts().parent
    return parent is not None and (
        (parent.workflow_id, parent.ordinal, parent.position)
        == (call.workflow_id, call.ordinal, call.position)
    )


def apply_close_policy(core: Core, parent: RunState, link: ChildLink) -> None:
    """Terminate or cancel an open child of a closed run (CH-3)."""
    key = link.origin, link.position
    successor = core.table.remembered(parent.workflow_id)
    if successor is None or successor.ordinal != parent.ordinal:
        successor = core.table.latest_open(parent.workflow_id)
        if successor is not None and key in links_of(successor).children:
            return  # A reset has re-attached the child (CH-5).
    child = core.table.latest_open(link.workflow_id)
    origin = None if child is None else child.facts().parent
    if child is None or origin is None:
        return
    if (origin.workflow_id, origin.ordinal, origin.position) != (parent.workflow_id, *key):
        return  # The child has ended, and another run has its ID.
    reason = f"its parent {parent.key} has ended"
    if link.close_policy == ClosePolicy.TERMINATE:
        terminate(core, child, reason)
    else:
        cancel(core, child, reason)

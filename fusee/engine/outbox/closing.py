"""The sender's side of the messages that the end of a run causes: its result and close policies.

A closed journal takes no receipts. Instead, each of these messages changes its receiver so that a
repetition has no effect (OB-5): the waiter no longer waits, or the child has ended or is cancelled.
"""

from fusee.engine.outbox.links import links_of
from fusee.engine.outbox.messages import ChildResult, ClosePolicyDue
from fusee.engine.outbox.receiver import (
    Delivery,
    is_parent,
    next_run,
    receive,
    waiting_run,
    watch,
)
from fusee.record.kinds import ChildLink, ClosePolicy, OpRef
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import FinishedRun, RunState

_DELIVERY = Delivery(is_repeat=False)


def send_to(core: Core, run: RunState, receiver: OpRef | ChildLink) -> None:
    """Deliver one message of a closed run within this engine."""
    message: ChildResult | ClosePolicyDue | None = None
    if not isinstance(receiver, OpRef):
        message = close_policy_for(core, run, receiver)
    elif waiting_run(core, receiver) is not None:
        message = result_for(core, run, receiver, is_waiting=True)
    if message is not None:
        receive(core, receiver.workflow_id, message, _DELIVERY)


def result_for(core: Core, run: RunState, waiter: OpRef, *, is_waiting: bool) -> ChildResult | None:
    """Return the message with the result of a closed run, or pass its waiter to its successor.

    Only a call that `is_waiting` is passed on, or a long chain would collect waiters for ever. If
    that is not known yet, the message asks for it.
    """
    current: RunState | FinishedRun | None = run
    is_own, is_next = is_parent(waiter, run), False
    ordinal = run.first_ordinal if is_own else run.ordinal
    if not is_own and links_of(run).waiters.get(waiter):
        current, is_next = next_run(core, run.workflow_id, run.ordinal)
        ordinal = ordinal if current is None else current.ordinal
    elif core.table.remembered(run.workflow_id) is not run:
        current = core.table.end_of_chain(run.workflow_id, run.ordinal)
    if current is not None and current.closed_status is None and not (is_own or is_waiting):
        return ChildResult(waiter, ordinal, is_own, None)
    outcome = watch(core, run.workflow_id, waiter, current, is_next=is_next)
    return None if outcome is None else ChildResult(waiter, ordinal, is_own, outcome)


def close_policy_for(core: Core, parent: RunState, link: ChildLink) -> ClosePolicyDue | None:
    """Return the message that stops a child of a closed run, or None if it must go on (CH-3)."""
    successor = core.table.remembered(parent.workflow_id)
    if successor is None or successor.ordinal != parent.ordinal:
        successor = core.table.latest_open(parent.workflow_id)
        if successor is not None:
            links, key = links_of(successor), (link.origin, link.position)
            if links.holds(*key) or key in links.copied:
                return None  # A reset has re-attached the child (CH-5).
    call = OpRef(parent.workflow_id, link.origin, link.position)
    terminates = link.close_policy == ClosePolicy.TERMINATE
    return ClosePolicyDue(call, terminates, f"its parent {parent.key} has ended")

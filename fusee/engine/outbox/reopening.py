"""Link a child to its parent again when a retry or a reset has reopened it (CH-7).

    child      Started, Continues, Reset(notifies_parent)       the cause
    parent     ChildReopened                                    if it had recorded the child's end
    child      ParentNotified                                   the receipt; the code runs after it

The parent's code keeps the result that it has received. The new link only subjects the child to its
close policy, and ends with `ChildEnded` like the link to an inherited child. The code of a
schedule must know of the run, so it gets an update instead of the link (SC-13).
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from fusee.base.limits import CHILD_ID_BYTES_MAX, OPEN_CHILDREN_MAX
from fusee.engine.commands.update import find_update, record_request
from fusee.engine.encryption.policy import check_readable
from fusee.engine.outbox.links import links_of
from fusee.engine.outbox.messages import ReopenChild
from fusee.engine.outbox.results import record_in
from fusee.engine.runs.lookup import CommandRefusal
from fusee.engine.runs.reserved_ids import is_schedule
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.timers import RELOAD_POSITION
from fusee.record.kinds import (
    ChildLink,
    ChildrenInherited,
    ChildReopened,
    ChildScheduled,
    ClosePolicy,
    Configured,
    OpRef,
    ParentNotified,
    UpdateRequested,
)
from fusee.record.schedules import REOPEN_UPDATE, SCHEDULE, ReopenedRun
lazy from fusee.engine.core import Core

NOTICE_AGAIN_US = 5_000_000
"""The pause before a child repeats its notice to a parent that has no room for it."""


# ---------------------------------------------------------------- the child's side


def notice_of(run: RunState) -> ReopenChild:
    """Return the message with which a child tells its parent that it is open again."""
    facts = run.facts()
    assert facts.parent is not None, "only a child notifies"
    call = replace(facts.parent, depth=0)
    memo = _memo_of(run) if SCHEDULE in facts.attributes else b""
    return ReopenChild(call, run.workflow_id, run.first_ordinal, run.ordinal, facts.workflow, memo)


def _memo_of(run: RunState) -> bytes:
    options = [record for record in run.turn(0) if isinstance(record, Configured)]
    check_readable(run, options)
    return options[0].memo if options else b""


def notify_parent(core: Core, run: RunState) -> None:
    """Deliver the notice of a child within this engine, and record its receipt."""
    note_notified(core, run, has_room=reopen_child(core, notice_of(run)))


def note_notified(core: Core, run: RunState, *, has_room: bool) -> None:
    """Record the receipt of a notice, and queue the run. If its parent is full, try again later."""
    if has_room:
        record_in(core, run, ParentNotified(core.log.recent_us))
    else:
        links = links_of(run)
        links.is_due = links.is_notice_posted = False
        core.arm_timer(run, RELOAD_POSITION, core.log.now_us() + NOTICE_AGAIN_US)
        text = (
            f"run {run.key} was retried or reset, and waits until its parent is below the limit on"
            " open children, so that its close policy can apply"
        )
        core.diagnose("undelivered-message", text, run, subject=run.key)
    if core.remote is not None:
        for action in core.remote.awaited.pop((run.workflow_id, run.ordinal), ()):
            core.gate.when(run.last_ticket, action, None)


def when_notified(core: Core, workflow_id: str, action: Callable[[None], object]) -> None:
    """On a worker, call `action` once the open run of an ID has no notice without a receipt."""
    assert core.remote is not None, "any other engine delivers the notice at once"
    run = core.table.latest_open(workflow_id)
    if run is None or run.held is not None or not links_of(run).must_notify:
        action(None)
    else:
        core.remote.awaited.setdefault((workflow_id, run.ordinal), []).append(action)


# ---------------------------------------------------------------- the parent's side


def reopen_child(core: Core, message: ReopenChild) -> bool:
    """Add a child to the open run of its parent's chain, unless that run still has it.

    Return False if that run has no room for a child that its end must stop.
    """
    call = message.sender
    parent = core.table.latest_open(call.workflow_id)
    if parent is None or parent.first_ordinal > call.ordinal:
        return True  # The parent has ended, and another run may have its ID.
    links = links_of(parent)
    if links.holds(call.ordinal, call.position):
        return True
    if is_schedule(parent):
        _tell_schedule(core, parent, message)
        return True
    policy = _close_policy(core, parent, call)
    id_bytes = links.id_bytes + len(message.child_id.encode())
    if len(links.children) >= OPEN_CHILDREN_MAX or id_bytes > CHILD_ID_BYTES_MAX:
        return policy == ClosePolicy.ABANDON
    link = ChildLink(call.ordinal, call.position, message.child_id, message.first_ordinal, policy)
    record_in(core, parent, ChildReopened(parent.ordinal, core.log.recent_us, link))
    return True


def _tell_schedule(core: Core, schedule: RunState, message: ReopenChild) -> None:
    """Record the update that tells a schedule of a reopened run, unless it has it already."""
    key = f"{message.child_id}/{message.ordinal}"
    try:
        if find_update(core, schedule, key) is not None:
            return
    except CommandRefusal:
        return  # An earlier run of the schedule has handled it, and has expired since.
    payload = msgspec.json.encode(ReopenedRun(message.child_id, message.workflow, message.memo))
    request = UpdateRequested(key, REOPEN_UPDATE, payload, core.log.recent_us)
    try:
        # An operator may retry many more runs at once than a run takes updates from clients.
        record_request(core, schedule, request, OPEN_CHILDREN_MAX)
    except CommandRefusal as refused:
        text = f"run {key} was retried or reset, but its schedule ignores it: {refused.error}"
        core.diagnose("schedule-ignores-run", text, ticket=core.log.appended)


def _close_policy(core: Core, parent: RunState, call: OpRef) -> int:
    """Return the close policy of a call. A child that an earlier release has started lacks it."""
    policy = call.close_policy
    if policy is None:
        policy = _recorded_policy(parent, call)
    if policy is None and (caller := core.table.find(call.workflow_id, call.ordinal)) is not None:
        policy = _recorded_policy(caller, call)
    return ClosePolicy.ABANDON if policy is None else policy


def _recorded_policy(run: RunState | FinishedRun, call: OpRef) -> int | None:
    try:
        turns = records_of(run)
    except msgspec.MsgspecError, UnicodeDecodeError:
        return None  # A damaged journal of the parent must not stop the child.
    for records in turns:
        for record in records:
            if isinstance(record, ChildrenInherited):
                entries: tuple[ChildLink | ChildScheduled, ...] = record.children
            elif isinstance(record, ChildScheduled):
                entries = (record,)
            else:
                continue
            for entry in entries:
                if (entry.origin, entry.position) == (call.ordinal, call.position):
                    return entry.close_policy
    return None

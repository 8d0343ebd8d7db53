"""Check after every input that the short path has skipped no work (N-16).

A steady replica and its node skip their full check after routine inputs. This module runs the full
check anyway, and fails if it finds work. It also runs `ReplicaState.check`, which production runs
only in a full check.
"""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.node.batch_cache import CommittedBatchCache
from fusee.node.group_node import GroupNode
from fusee.vr.ready import Ready
from fusee.vr.state import ReplicaStatus
from fusee.vr.status import Cause
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from fusee.vr.replica import Replica
    from fusee.vr.state import ReplicaState


def check_replica(replica: Replica, ready: Ready, now_ns: int) -> None:
    """Check a replica that has just answered an input with `ready`."""
    state = replica.state
    if state.status is not ReplicaStatus.BARRED:
        state.check()
    if not ready.is_routine:
        return
    if ready != Ready(is_routine=True, messages=ready.messages, write=ready.write):
        raise Violation(f"member {state.slot} owes more than a routine input may: {ready} (N-16)")
    if any(message.view > state.saved_view for _, message in ready.messages):
        raise Violation(f"member {state.slot} shows a view that is not durable (G-1)")
    if state.is_steady:
        before = _summary(state)
        found = replica.full_check(Ready(), now_ns)
        if found != Ready() or _summary(state) != before:
            raise Violation(
                f"member {state.slot} has skipped a look that finds work: {found} (N-16)"
            )


def _summary(state: ReplicaState) -> tuple[object, ...]:
    """Return what a full look may change."""
    positions = state.commit_op, state.durable_op, len(state.reads)
    return state.is_steady, state.epoch, state.view, positions, copy(state.checkpoints)


class CheckedNode(GroupNode):
    """The real node, which checks itself after every input."""

    _has_skipped = False

    def _carry_out(self, ready: Ready, cause: Cause) -> None:
        check_replica(self.replica, ready, self._clock.monotonic_ns())
        self._has_skipped = ready.is_routine
        super()._carry_out(ready, cause)

    def _drain(self) -> None:
        super()._drain()
        if self._has_skipped and self.snapshot.stopped is None and self.replica.state.is_steady:
            self._check_skipped_full_check()

    def _check_skipped_full_check(self) -> None:
        """Take the full look on a copy, so that what the node defers by design stays deferred."""
        state, news, twin = self.replica.state, self._next, copy(self)
        twin.decided = CommittedBatchCache()
        twin._update_snapshot(Cause.OTHERS)
        # The next alarm publishes the own disk's progress, and the commits of a backup (GN-13).
        found = replace(twin._next, whole_op=news.whole_op)
        if news.leading is None:
            found = replace(found, decided_op=news.decided_op, ts_us=news.ts_us)
        has_work = (
            (found, twin.may_act) != (news, self.may_act)
            or self._known != (state.table, state.non_voters)
            or not state.is_steady
            or twin._begin_pending()
        )
        if has_work:
            raise Violation(f"the node of member {state.slot} has skipped a look with work (N-16)")

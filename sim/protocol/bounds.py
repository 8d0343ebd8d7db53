"""Check that everything a replica keeps is bounded, and is freed when no longer needed (J15).

a batch is ordered     it is within the window (N-7), and not too far ahead of the disk (N-8)
more is committed      memory keeps only the newest batches
a tick                 few batches are out of order, and one write of each kind is in flight
the end                nothing is pending, and each log is trimmed (C-4)
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.ready import Rewrite
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from sim.protocol.member import Member


def check_ordered(member: Member, batch: Batch) -> None:
    """Look at a batch that a primary sends."""
    limits = member.state.limits
    if batch.op - batch.commit_op > limits.window_batches:
        raise Violation(
            f"member {member.slot} orders op {batch.op} while op {batch.commit_op} is the last"
            " that is decided (N-7)"
        )
    if batch.op - len(member.disk.frames) > limits.lag_batches:
        raise Violation(
            f"member {member.slot} orders op {batch.op} while its disk ends at op"
            f" {len(member.disk.frames)} (N-8)"
        )


def check_memory(member: Member) -> None:
    """Look at a replica that has decided more."""
    state = member.state
    base_op = state.tail.base.op
    kept = state.whole_op - base_op
    if kept <= state.limits.kept_batches:
        return
    # From a damaged batch on all is remembered, and a checkpoint may have covered one just now.
    if not (any(state.tail.damaged()) or 0 < base_op == state.checkpoints.own.op):
        raise Violation(f"member {member.slot} keeps {kept} decided batches in memory (J15)")


def check_queues(member: Member) -> None:
    """Look at a replica now and then."""
    state, duties = member.state, member.under_way
    if len(state.early) > state.limits.window_batches:
        raise Violation(
            f"member {member.slot} keeps {len(state.early)} batches that are early (N-4)"
        )
    if len(duties) > 1:
        kinds = [type(duty).__name__ for duty in duties if not isinstance(duty, Rewrite)]
        if len(set(kinds)) < len(kinds):
            raise Violation(f"member {member.slot} has {kinds} under way at once (S-3)")


def left_over(member: Member) -> list[str]:
    """Return what a member keeps that it needs no more in a group that is together."""
    state, disk = member.state, member.disk
    known = state.checkpoints
    kept = {
        "early batches": state.early,
        "reports": state.changes,
        "repairs": state.rewriting,
        "staged batches": state.staged,
        "a checkpoint on its way": known.fetch,
        # C-16: it is kept longer for somebody who was late.
        "old log": not (known.has_more or disk.has_trimmed(disk.before_op)),
    }
    return [what for what, is_kept in kept.items() if is_kept]

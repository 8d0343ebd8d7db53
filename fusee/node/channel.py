"""What passes between the engine's seat and the node below it.

Upwards go numbers, downwards units of groups. A `NodeSnapshot` is a whole state, not an event:
whoever is late sees the newest one only, so nothing queues, and it still finds in it, in this
order, the last commit of the old reign, the role after it, and the role now (GN-3).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.ids import OpNumber, Reign, ShardId, Ticket
from fusee.engine.commit_log import Following, Leading, Stopped

if TYPE_CHECKING:
    from fusee.node.batch_cache import CommittedBatchCache
    from fusee.vr.clocks import TimeBounds
    from fusee.vr.state import ReplicaState


class Reached(msgspec.Struct, frozen=True):
    """How far a reign has come. Final once it has ended."""

    reign: Reign
    committed: Ticket
    """Everything at or below this survives."""
    committed_op: OpNumber
    """The batch that holds it; with no ticket yet, the last one that was inherited."""


class NodeSnapshot(msgspec.Struct, frozen=True):
    """Where a node stands."""

    reached: Reached
    """The newest reign, ended or not."""
    before: Reached
    """The last reign but that one in which groups were appended."""
    following: Following
    """The last role but leading."""
    leading: Leading | None
    decided_op: OpNumber
    """How far the log is decided, by whomever."""
    whole_op: OpNumber
    """How far the own disk holds what is decided: the run store may know no more (C-2)."""
    ts_us: int
    """Group time is not behind this."""
    begun_view: int = -1
    """The last view that has begun on this node: it has the log of that view."""
    is_halted: bool = False
    """Nothing is ordered for now: there is no quorum, or the lead is being handed over."""
    renewals: int = 0
    """How often the right to act was renewed after it had run out; steps wait for that (GN-15)."""
    confirmed: int = 0
    """Questions up to this one are answered by a quorum (Q-1)."""
    loads: int = 0
    """Counts what was read from the disk for the engine."""
    stopped: Stopped | None = None
    format_level: int = INITIAL_LEVEL
    """The level that the group has committed. It changes with an epoch, so with `following`."""


def following_of(state: ReplicaState) -> Following:
    """Return whom a replica follows while it does not lead."""
    return Following(state.view, state.primary, not state.has_vote and state.was_member)


def first_news(state: ReplicaState) -> NodeSnapshot:
    """Return where a node stands that has read its log and heard nobody."""
    reached = Reached(Reign(0), Ticket(0), state.commit_op)
    return NodeSnapshot(
        reached=reached,
        before=reached,
        following=following_of(state),
        leading=None,
        decided_op=state.commit_op,
        whole_op=OpNumber(state.whole_op),
        ts_us=state.head_ts_us,
        format_level=state.table.format_level,
    )


class AppendRequest(msgspec.Struct, frozen=True):
    """What was appended since the last one."""

    reign: Reign
    groups: list[tuple[Ticket, ShardId, bytes]]
    size_bytes: int
    now_us: int
    """Group time when it was handed over; no record in it is newer."""


class NodeHandle(Protocol):
    """The node as the seat sees it. Everything is called on the engine's thread."""

    @property
    def may_act(self) -> tuple[Reign, int]:
        """A reign, and until when (monotonic, ns) its primary has proof of a quorum."""
        ...

    @property
    def time_bounds(self) -> TimeBounds:
        """Between which times the own clock is believed, once this node leads (TM-2)."""
        ...

    @property
    def decided(self) -> CommittedBatchCache:
        """Decided batches that are in memory."""
        ...

    def order(self, unit: AppendRequest) -> None:
        """Take groups; one unit after the other."""
        ...

    def confirm(self, token: int) -> None:
        """Ask a quorum whether this node still leads; see `NodeSnapshot.confirmed`."""
        ...

    def load(self, from_op: OpNumber) -> None:
        """Read decided batches that memory no longer keeps; see `NodeSnapshot.loads`."""
        ...

    def hand_over(self, slot: int | None) -> None:
        """Let another member lead, if this one does; None is whoever is the least behind."""
        ...

    def mark(self, now_us: int) -> None:
        """Have the log marked with a time, once this node leads (C-1, RS-9)."""
        ...

    def stop(self, error: BaseException | None) -> None:
        """Let nothing commit here any more."""
        ...

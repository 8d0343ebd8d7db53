"""The interface between the engine and the log, standalone or replicated.

The engine appends record groups and gets a ticket for each. The log packs the groups into batches
and reports the highest committed ticket. The gate compares only tickets, so the engine never sees
an op number before its batch is committed. A reign is one period in which this process is the
primary.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import Protocol

import msgspec

lazy from fusee.base.ids import OpNumber, Reign, ShardId, Ticket, View
lazy from fusee.log.batch import Batch


class Pressure(IntEnum):
    """How much work the log can still accept."""

    NONE = 0
    NO_NEW_WORK = 1
    """Starts and signals from clients wait. Open runs continue."""
    STOP_STEPS = 2
    """No step function starts either; running ones may finish."""


class PrimaryRole(msgspec.Struct, frozen=True):
    """This replica is the primary. Its groups become batches from `start_op` on."""

    reign: Reign
    start_op: OpNumber


class BackupRole(msgspec.Struct, frozen=True):
    """This replica is a backup. Uncommitted tickets of its last reign may or may not survive."""

    view: View
    primary: int
    is_replaced: bool = False
    """Another replica has taken this one's slot, so no primary will answer it again."""


class Stopped(msgspec.Struct, frozen=True):
    """The log has stopped and will commit nothing more."""

    reason: BaseException | None


Role = PrimaryRole | BackupRole | Stopped

AtomicGroup = Sequence[tuple["ShardId", bytes]]
"""The groups of one ticket, each with its shard. A crash keeps all of them or none."""


class CommitLog(Protocol):
    """What the engine needs from its log, whether that has one replica or five."""

    @property
    def reign(self) -> Reign:
        """The reign that the tickets belong to."""
        ...

    @property
    def appended(self) -> Ticket:
        """The last ticket that was issued."""
        ...

    @property
    def committed(self) -> Ticket:
        """The highest committed ticket. Everything up to it is durable."""
        ...

    @property
    def committed_op(self) -> OpNumber:
        """The batch that holds `committed`. On a backup, the last batch known to be committed."""
        ...

    @property
    def may_act_until_ns(self) -> int:
        """The monotonic time until which this replica has proof that a quorum follows it."""
        ...

    @property
    def format_level(self) -> int:
        """The format level that the group has committed, as far as this replica knows (K-4).

        Once used, it never falls. See `fusee.base.format_levels` for what each level permits.
        """
        ...

    @property
    def pressure(self) -> Pressure:
        """How much work the log can still accept."""
        ...

    @property
    def is_full(self) -> bool:
        """Whether so much data waits for the disk that turns, which append more, must wait."""
        ...

    def weigh(self, arrived_bytes: int = 0) -> None:
        """Recompute `pressure` after something large was appended, or entered or left an inbox.

        Outcomes in an inbox will be appended soon, so they already count. `arrived_bytes` is the
        change in their total size, and may be negative.
        """
        ...

    def append(self, shard: ShardId, group: bytes) -> Ticket:
        """Append one group. Workflow code sees it now; it is durable when its ticket commits."""
        ...

    def append_together(self, groups: Sequence[tuple[ShardId, bytes]]) -> Ticket:
        """Append groups of several shards under one ticket. A crash keeps all or none."""
        ...

    @property
    def recent_us(self) -> int:
        """The last result of `now_us`. It is cheap, and exact enough within one turn."""
        ...

    def now_us(self) -> int:
        """Return the group time. It never decreases, and is never before that of the last batch."""
        ...

    def ahead_us(self) -> int:
        """Return how far group time is ahead of the clocks, beyond the recorded offset.

        It changes nothing, so any thread may call it.
        """
        ...

    def ignored_jump_us(self) -> int:
        """Return the size of a jump of the clocks that group time does not follow yet, or 0.

        It changes nothing, so any thread may call it.
        """
        ...

    def set_offset(self, offset_us: int) -> None:
        """Keep group time this far ahead of the clocks from now on (TM-4)."""
        ...


class GroupCommitLog(CommitLog, Protocol):
    """A replicated log: what the engine also needs to be a backup and to hand over.

    Role changes are reported in order with the commits. A backup gets its role again when its
    primary becomes reachable.
    """

    @property
    def reign(self) -> Reign:
        """The reign that the tickets belong to, ended or not."""
        ...

    def follow(
        self,
        on_role: Callable[[PrimaryRole | BackupRole], None],
        on_decided: Callable[[OpNumber], None],
    ) -> None:
        """Register callbacks for role changes, and for newly readable committed batches."""
        ...

    def read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        """Return committed batches from `from_op` on; at least one, if it is in memory.

        A batch that is no longer in memory is read from disk. The result is then empty, and
        `on_decided` is called again when the read has finished.
        """
        ...

    @property
    def whole_op(self) -> OpNumber:
        """This replica's disk has every committed batch up to here. Its store must not pass it."""
        ...

    def confirm(self, then: Callable[[bool], object]) -> None:
        """Call `then(True)` once a quorum confirms that this replica led after this call (Q-1).

        Calls `then(False)` if the reign ends first. Raises `Overloaded` if too many calls wait.
        """
        ...

    def hand_over(self, slot: int | None, then: Callable[[], object]) -> None:
        """Make the member in `slot` the primary; with None, the one that is least behind.

        Groups that are not committed by then become undecided. `then` is called once a later view
        has begun on this replica, or if there is no other member.
        """
        ...

    def take_undecided(self) -> Sequence[AtomicGroup]:
        """Remove and return the groups of this reign above `committed`, oldest first.

        The next primary decides which of them survive. Those come back through `read`.
        """
        ...

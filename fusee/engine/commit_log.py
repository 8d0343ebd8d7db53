"""The seam between the two halves: tickets go up, commits and role changes come down.

The engine above appends groups of records and gets tickets; gates and outputs compare
tickets and nothing else. The replica below turns groups into batches and says how far
they are committed. The engine never sees an op before its commit.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import TYPE_CHECKING, Protocol

import msgspec

if TYPE_CHECKING:
    from fusee.base.ids import OpNumber, Reign, ShardId, Ticket, View
    from fusee.log.batch import Batch


class Pressure(IntEnum):
    """How much work the log still takes."""

    NONE = 0
    NO_NEW_WORK = 1
    """Starts and messages from outside wait; runs go on."""
    STOP_STEPS = 2
    """No step function starts either; running ones may finish."""


class Leading(msgspec.Struct, frozen=True):
    """This process leads: its appended groups become batches from `start_op` on."""

    reign: Reign
    start_op: OpNumber


class Following(msgspec.Struct, frozen=True):
    """Another replica leads; uncommitted tickets of the old reign are unknown, not failed."""

    view: View
    primary: int
    is_replaced: bool = False
    """Another one has the slot of this replica: no primary will ever answer it again."""


class Stopped(msgspec.Struct, frozen=True):
    """Nothing will ever commit here again."""

    reason: BaseException | None


Role = Leading | Following | Stopped

AtomicGroup = Sequence[tuple["ShardId", bytes]]
"""What one ticket stands for: groups with their shards, of which all survive or none."""


class CommitLog(Protocol):
    """What the engine needs from the log of its group, be it one replica or five."""

    @property
    def reign(self) -> Reign:
        """The reign that the tickets belong to."""
        ...

    @property
    def appended(self) -> Ticket:
        """The last ticket given out."""
        ...

    @property
    def committed(self) -> Ticket:
        """Everything at or below this ticket survives."""
        ...

    @property
    def committed_op(self) -> OpNumber:
        """The batch that `committed` came with; while nobody leads here, the last one known."""
        ...

    @property
    def may_act_until_ns(self) -> int:
        """Monotonic deadline until which this node has proof of a quorum."""
        ...

    @property
    def format_level(self) -> int:
        """The format level that the group has committed, as far as this replica knows (K-4).

        It never falls. See `fusee.base.format_levels` for what each level permits.
        """
        ...

    @property
    def pressure(self) -> Pressure:
        """How much work the log still takes."""
        ...

    @property
    def is_full(self) -> bool:
        """Whether so much waits for the disk that turns, which append more, wait too."""
        ...

    def weigh(self, arrived_bytes: int = 0) -> None:
        """Judge the pressure anew: something large was appended, or has arrived or gone.

        Outcomes that wait for their turn will be appended in it, so they count before that;
        `arrived_bytes` is how many more of them wait now, negative for fewer.
        """
        ...

    def append(self, shard: ShardId, group: bytes) -> Ticket:
        """Append one group; it is visible to the code now and durable later."""
        ...

    def append_together(self, groups: Sequence[tuple[ShardId, bytes]]) -> Ticket:
        """Append groups of several shards under one ticket: none survives without the others."""
        ...

    @property
    def recent_us(self) -> int:
        """The last answer of `now_us`: cheap, and exact enough within one turn."""
        ...

    def now_us(self) -> int:
        """Group time: never behind the last batch, never going back."""
        ...


class GroupCommitLog(CommitLog, Protocol):
    """A log that others may lead: what an engine needs beside it to follow, and to step back.

    Roles come in order with the commits: what was committed before one is known before it. Who
    follows hears of its primary again when that can be asked.
    """

    def follow(
        self, on_role: Callable[[Leading | Following], None], on_decided: Callable[[OpNumber], None]
    ) -> None:
        """Say who hears of roles, and that decided batches up to an op can be read."""
        ...

    def read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        """Return committed batches from `from_op` on, at least one if there is one in memory.

        What memory no longer keeps comes from the disk: the answer is empty for now, and
        `on_decided` is called again.
        """
        ...

    @property
    def whole_op(self) -> OpNumber:
        """Up to here this replica's own disk holds what is decided: so far its store may be."""
        ...

    def confirm(self, then: Callable[[bool], object]) -> None:
        """Call `then` once a quorum confirms that this process led at a later moment (Q-1).

        With False if the reign ended first. Raises `Overloaded` when too many wait.
        """
        ...

    def hand_over(self, slot: int | None, then: Callable[[], object]) -> None:
        """Let another member lead, or with None whoever is the least behind.

        What is not committed by then is undecided. `then` is called once a later view has begun
        here, or where there is nobody else.
        """
        ...

    def take_undecided(self) -> Sequence[AtomicGroup]:
        """Return what this reign appended above `committed`, oldest first, and forget it.

        Whether any of it survives is for the next primary to say: what does comes by `read`.
        """
        ...

"""The engine's seat in a group: the log of five machines, as one application sees it.

    append ──> waiting ──flush──> a unit, to the node ──News──> commits, then roles

Lives on the application's loop, above a node on a thread of its own, and implements
`engine.commitlog.CommitLog`. It keeps each group until that is committed: when the lead is lost
the engine takes back what is undecided, which may survive or not (`take_undecided`).

There is no write to wait for here: `flush` hands over what was appended in an iteration, and
the node gathers it into batches as the group's disks allow.
"""

from __future__ import annotations

from collections import deque
from itertools import chain, groupby
from typing import TYPE_CHECKING, NoReturn

from fusee.base.errors import Overloaded
from fusee.base.ids import OpNumber, Reign, ShardId, Ticket
from fusee.base.limits import WAITING_CALLS_MAX, WINDOW_BYTES_MAX
from fusee.engine.commit_log import Following, Leading, Pressure, Stopped
from fusee.node.channel import AppendRequest
from fusee.node.commit_log_base import CommitLogBase
from fusee.node.group_clock import GroupClock
from fusee.vr.tickets import Tickets

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.engine.commit_log import Role
    from fusee.log.batch import Batch
    from fusee.node.channel import NodeHandle, NodeSnapshot, Reached

AtomicGroup = list[tuple[ShardId, bytes]]
"""What was appended under one ticket; `append_together` takes it again."""


class ReplicatedCommitLog(CommitLogBase):
    """Implements `engine.commitlog.CommitLog` over the node of a larger group.

    `news` is where the node stands when the seat is taken. What it holds as decided, the
    engine has read by then.
    """

    is_instant = False
    needs_seal = False
    """Each member's own log is sealed below."""

    def __init__(self, below: NodeHandle, news: NodeSnapshot, clock: Clock) -> None:
        super().__init__(GroupClock(below, clock), news.ts_us)
        self.role: Role = news.following
        self.format_level = news.format_level
        self.reign = Reign(-1)
        """The reign that the tickets belong to, ended or not."""
        self.committed_op = news.reached.committed_op
        """The batch that `committed` came with, or what the reign inherited.

        When the reign is over, the engine goes on reading behind it.
        """
        self._followed: Following | None = None
        """The last such role that the engine was told of."""
        self._below = below
        self._news = news
        self._handed: deque[tuple[Ticket, int, list[tuple[Ticket, ShardId, bytes]]]] = deque()
        """Units on their way: last ticket, bytes, groups."""
        self._undecided: list[AtomicGroup] = []
        self._asked: deque[tuple[int, Callable[[bool], object]]] = deque()
        self._questions = 0
        self._on_begun: Callable[[], object] | None = None
        """Waits for the view after a handover."""
        self._on_role: Callable[[Leading | Following], None] = _nobody_follows
        self._on_decided: Callable[[OpNumber], None] = _nobody_follows
        self._shut()

    def follow(
        self, on_role: Callable[[Leading | Following], None], on_decided: Callable[[OpNumber], None]
    ) -> None:
        """Say who hears of roles, and that decided batches up to an op can be read."""
        self._on_role = on_role
        self._on_decided = on_decided

    def _shut(self) -> None:
        """Take no more groups: only who leads appends."""
        self._use(Tickets())
        self.append = _refuse

    # ------------------------------------------------------------ CommitLog

    @property
    def may_act_until_ns(self) -> int:
        """Monotonic deadline until which this node has proof of a quorum; 0 without a reign."""
        reign, until_ns = self._below.may_act
        return until_ns if reign == self.reign and isinstance(self.role, Leading) else 0

    @property
    def whole_op(self) -> OpNumber:
        """Up to here the own disk holds what is decided."""
        return self._news.whole_op

    def weigh(self, arrived_bytes: int = 0) -> None:
        """Judge anew how much work is taken. Where nothing is ordered for now, none is."""
        super().weigh(arrived_bytes)
        if self._news.is_halted:
            self.pressure = Pressure.STOP_STEPS

    def read(self, from_op: OpNumber, bytes_max: int) -> list[Batch]:
        """Return decided batches from an op on, at least one if it is in memory.

        What memory no longer keeps comes from the disk: then the answer is empty for now, and
        `on_decided` is called again.
        """
        found = self._below.decided.read(from_op, self._news.decided_op, bytes_max)
        if not found and from_op <= self._news.decided_op:
            self._below.load(from_op)
        return found

    def take_undecided(self) -> list[AtomicGroup]:
        """Return, once, what the last reign has left undecided, the oldest first.

        Nobody knows whether it survives: the batches that the next primary decides will say.
        """
        undecided, self._undecided = self._undecided, []
        return undecided

    def confirm(self, then: Callable[[bool], object]) -> None:
        """Call `then` when a quorum has confirmed that this node led at a later moment (Q-1).

        With False if the reign ended first: the answer is to be asked of the new primary.
        Raises `Overloaded` when too many wait.
        """
        if not isinstance(self.role, Leading):
            then(False)
            return
        if len(self._asked) >= WAITING_CALLS_MAX:
            raise Overloaded("too many questions wait for a quorum; ask again later")
        self._questions += 1
        self._asked.append((self._questions, then))
        self._below.confirm(self._questions)

    def hand_over(self, slot: int | None, then: Callable[[], object]) -> None:
        """Let another member lead, or with None whoever is the least behind; see `GroupLog`."""
        self._on_begun = then
        self._below.hand_over(slot)

    # ------------------------------------------------------------ the engine's iterations

    @property
    def busy(self) -> bool:
        """Whether the node has something to do for the engine, and wants the GIL for it."""
        return bool(self._handed)

    @property
    def can_flush(self) -> bool:
        """Whether `flush` would hand something over now."""
        return bool(self.tickets.waiting)

    def flush(self) -> bool:
        """Hand over what was appended since the last time; return whether there was anything."""
        tickets = self.tickets
        if not tickets.waiting:
            return False
        if tickets.bytes_uncommitted > WINDOW_BYTES_MAX:
            self.weigh()
        groups, size_bytes = tickets.hand_on()
        self.batches_written += 1
        self.bytes_flushed += size_bytes
        self._handed.append((tickets.appended, size_bytes, groups))
        self._below.order(AppendRequest(self.reign, groups, size_bytes, self.recent_us))
        return True

    def mark(self) -> bool:
        """Have the log marked (RS-9); say whether this node leads, and so will do it."""
        if not isinstance(self.role, Leading):
            return False
        self._below.mark(self.now_us())
        return True

    def seal_if_idle(self) -> bool:
        """Nothing to do here: see `needs_seal`."""
        return False

    def stop(self, reason: BaseException | None) -> None:
        """Nothing will ever commit here again."""
        self._below.stop(reason)
        self._end(Stopped(reason))

    # ------------------------------------------------------------ news

    def hear(self, news: NodeSnapshot) -> None:
        """The node stands elsewhere: tell of commits, then of roles, each once (GN-3)."""
        if self.stopped is not None:
            return
        before, self._news = self._news, news
        for reached in (news.before, news.reached):
            if reached.reign == self.reign and isinstance(self.role, Leading):
                self._commit(reached)
        # The quorum of a later reign says nothing of what the table of this one holds.
        is_ours = news.leading is not None and news.leading.reign == self.reign
        while is_ours and self._asked and self._asked[0][0] <= news.confirmed:
            self._asked.popleft()[1](True)
        if news.stopped is not None:
            self._end(news.stopped)
            return
        self.recent_us = max(self.recent_us, news.ts_us)
        has_begun = news.leading is None and news.begun_view > before.begun_view
        if news.following != self._followed or has_begun:
            self._fall_back(news.following)  # Once more when it can be asked (GN-9).
        if news.leading is not None and news.leading != self.role:
            self._lead(news.leading)
        if self._on_begun is not None and news.begun_view > self.reign:
            begun, self._on_begun = self._on_begun, None
            begun()
        is_more = news.decided_op > before.decided_op or news.whole_op > before.whole_op
        if is_more or news.loads > before.loads:
            self._on_decided(news.decided_op)
        if news.is_halted != before.is_halted or news.renewals != before.renewals:
            self.weigh()
            self._on_room()

    def _commit(self, reached: Reached) -> None:
        tickets = self.tickets
        self.committed_op = reached.committed_op
        if reached.committed <= tickets.committed:
            return  # The protocol's own batches hold no tickets.
        tickets.committed = reached.committed
        while self._handed and self._handed[0][0] <= reached.committed:
            tickets.bytes_undecided -= self._handed.popleft()[1]
        was_pressed = self.pressure is not Pressure.NONE
        if was_pressed:
            self.weigh()
        self._on_commit(reached.committed)
        if was_pressed:
            self._on_room()

    def _fall_back(self, role: Following) -> None:
        if isinstance(self.role, Leading):
            self._leave()
        self.format_level = self._news.format_level
        self.role = self._followed = role
        self._on_role(role)

    def _leave(self) -> None:
        """The reign is over: keep what is undecided for the engine, and answer nobody."""
        handed = chain.from_iterable(groups for _, _, groups in self._handed)
        open_groups = (g for g in chain(handed, self.tickets.waiting) if g[0] > self.committed)
        self._undecided = [
            [(shard, group) for _, shard, group in together]
            for _, together in groupby(open_groups, key=lambda group: group[0])
        ]
        self._handed.clear()
        self._shut()
        asked, self._asked = self._asked, deque()
        for _, then in asked:
            then(False)

    def _lead(self, role: Leading) -> None:
        self.role, self.reign = role, role.reign
        self.committed_op = OpNumber(role.start_op - 1)
        self._undecided = []
        self.recent_us = self._news.ts_us  # What a follower's own clock said counts for nothing.
        self._use(Tickets())
        self.weigh()
        self._on_role(role)

    def _end(self, stopped: Stopped) -> None:
        if self.stopped is not None:
            return
        self.stopped = stopped
        if isinstance(self.role, Leading):
            self._leave()
            # A function in a thread may still end: what it brings is taken, and goes nowhere.
            self._use(Tickets())
        self.role = stopped
        self._on_stop(stopped)


def _refuse(shard: ShardId, group: bytes) -> NoReturn:
    raise AssertionError("only the engine of a primary appends")


def _nobody_follows(_: object) -> None:
    raise AssertionError("a node speaks before its engine follows")

"""A group of three nodes and their commit logs on one thread, in virtual time.

Messages, completed duties and ticks happen in time order, with no waiting and no randomness. `note`
records the notifications that an engine would receive.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count, permutations

from fusee.base.clock import FOREVER_NS
from fusee.base.ids import ShardId
from fusee.engine.commit_log import PrimaryRole
from fusee.node.channel import NodeSnapshot
from fusee.node.replicated_commit_log import ReplicatedCommitLog
from fusee.vr.state import ProtocolTiming
from sim.protocol.disk import MemberDisk
from sim.protocol.short_path import CheckedNode
from tests.support.fakes.member_disks import DiskStorage

MS = 1_000_000
NET_NS = MS // 10
DISK_NS = MS // 5
SHARD = ShardId(0)


class Times:
    """Implements `base.clock.Clock`, and calls functions at their time."""

    def __init__(self) -> None:
        self.now_ns = 1_000 * MS
        self._calls: list[tuple[int, int, Callable[[], None]]] = []
        self._number = count()

    def monotonic_ns(self) -> int:
        return self.now_ns

    def wall_us(self) -> int:
        return self.now_ns // 1000

    def later(self, delay_ns: int, call: Callable[[], None]) -> None:
        heappush(self._calls, (self.now_ns + delay_ns, next(self._number), call))

    def run(self, for_ms: float) -> None:
        until_ns = self.now_ns + int(for_ms * MS)
        while self._calls and self._calls[0][0] <= until_ns:
            self.now_ns, _, call = heappop(self._calls)
            call()
        self.now_ns = until_ns


class NotedStorage(DiskStorage):
    """Notes each duty among the messages that are sent."""

    def __init__(self, sent, later, disk=None) -> None:
        super().__init__(disk, later)
        self._sent = sent

    def submit(self, duty, on_done) -> None:
        self._sent.append((-1, duty))
        super().submit(duty, on_done)


class Desk:
    """One member: a node, the commit log above it, and what the engine received."""

    def __init__(
        self, group: Group, slot: int, *, is_instant: bool, disk: MemberDisk | None = None
    ) -> None:
        self.group = group
        self.slot = slot
        self.told: list[object] = []
        """Tickets, roles and ops, in the order in which an engine hears of them."""
        self.sent: list[tuple[int, object]] = []
        """Messages, and duties where they were submitted."""
        self.is_deaf = False
        """The engine's loop is blocked."""
        times = group.times
        later = None if is_instant else lambda end: times.later(group.disk_ns, end)
        self.storage = NotedStorage(self.sent, later, disk)
        state = self.storage.state(slot, group.size, group.timing)
        self._alarm_ns = FOREVER_NS
        self.alarms = 0
        """How often the alarm has rung."""
        self.node = CheckedNode(state, self.storage, times, self._hear, self._set_alarm)
        self.commit_log = ReplicatedCommitLog(self.node, self.node.snapshot, times)
        self.commit_log.listen(self.told.append, lambda: None, self.told.append)
        self.commit_log.follow(self.told.append, lambda op: None)
        self.is_up = True
        self.asleep_until_ns = 0

    def _hear(self, news: NodeSnapshot) -> None:
        if not self.is_deaf:
            self.commit_log.on_snapshot(news)

    def start(self) -> None:
        self.node.start(self)

    def _set_alarm(self, due_ns: int) -> None:
        times = self.group.times
        due_ns = max(due_ns, times.now_ns + 1)
        if due_ns < self._alarm_ns:
            self._alarm_ns = due_ns
            times.later(due_ns - times.now_ns, lambda: self._ring(due_ns))

    def _ring(self, due_ns: int) -> None:
        times = self.group.times
        left_ns = self.asleep_until_ns - times.now_ns
        if left_ns > 0:
            # One more: what has come meanwhile is read before the time is looked at.
            times.later(left_ns + 1, lambda: self._ring(due_ns))
        elif self.is_up and due_ns == self._alarm_ns:
            self._alarm_ns = FOREVER_NS
            self.alarms += 1
            self.node.on_alarm(times.now_ns - due_ns)

    def sleep(self, for_ms: float) -> None:
        """Let the member's thread do nothing for a while."""
        self.asleep_until_ns = self.group.times.now_ns + int(for_ms * MS)

    def send(self, slot: int, message: object) -> None:
        self.sent.append((slot, message))
        self.group.carry(self.slot, slot, message)

    def set_members(self, table: object, non_voters: object) -> None:
        """Do nothing: the members of these groups keep their slots."""

    def append(self, payload: bytes) -> int:
        """Let the engine append a group and end its iteration."""
        self.commit_log.now_us()
        ticket = self.commit_log.append(SHARD, payload)
        self.commit_log.flush()
        return ticket


class Group:
    """`cut` holds pairs of members between which nothing passes."""

    def __init__(
        self, size: int = 3, *, is_instant: bool = False, timing: ProtocolTiming | None = None
    ) -> None:
        self.timing = timing
        self.disk_ns = DISK_NS
        self.size = size
        self.times = Times()
        self.cut: set[tuple[int, int]] = set()
        self.desks = [Desk(self, slot, is_instant=is_instant) for slot in range(size)]
        for desk in self.desks:
            desk.start()

    def restart(self, slot: int) -> Desk:
        """Begin a new life of a member on the disk it has."""
        self.desks[slot].is_up = False
        disk = self.desks[slot].storage.disk
        desk = self.desks[slot] = Desk(self, slot, is_instant=False, disk=disk)
        desk.start()
        return desk

    def carry(self, sender: int, to: int, message: object) -> None:
        desk = self.desks[to]

        def arrive() -> None:
            left_ns = desk.asleep_until_ns - self.times.now_ns
            if left_ns > 0:
                self.times.later(left_ns, arrive)
            elif desk.is_up and self.desks[sender].is_up and (sender, to) not in self.cut:
                desk.node.on_message(sender, message)

        self.times.later(NET_NS, arrive)

    def connect(self) -> None:
        """Tell each node of a connection to each other one; messages arrive without that, too."""
        for slot, other in permutations(range(len(self.desks)), 2):
            self.desks[slot].node.on_connected(other)

    def isolate(self, slot: int) -> None:
        """Let nothing pass to or from a member."""
        for other in range(self.size):
            self.cut |= {(slot, other), (other, slot)}

    def primary(self, but: int = -1) -> Desk:
        """Let time pass until a member leads; the one given does not count."""
        for _ in range(1_000):
            for desk in self.desks:
                if (
                    desk.slot != but
                    and desk.is_up
                    and isinstance(desk.commit_log.role, PrimaryRole)
                ):
                    return desk
            self.times.run(1)
        raise AssertionError("nobody leads")

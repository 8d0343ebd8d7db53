"""Collect record groups into batches, and track which of them are committed.

A ticket is the sequence number of one atomic group of records within a reign, the time in which
this process leads one view. Groups wait here until the node takes them for a batch. When that batch
commits, so do its tickets. A batch takes all waiting groups, up to 1 MiB, and a ticket is never
split between two batches.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
from itertools import count
from typing import cast

from fusee.base.ids import OpNumber, ShardId, Ticket
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.record.group import SECTION_OF_ONE, encode_sections


class Tickets:
    """The groups of one reign that are not committed yet."""

    __slots__ = (
        "_numbers",
        "appended",
        "bytes_undecided",
        "bytes_waiting",
        "committed",
        "in_batches",
        "waiting",
    )

    def __init__(self) -> None:
        self.appended = Ticket(0)
        self.committed = Ticket(0)
        self.bytes_waiting = 0
        self.bytes_undecided = 0
        self.waiting: list[tuple[Ticket, ShardId, bytes]] = []
        """Groups that no batch has taken yet."""
        self.in_batches: deque[tuple[OpNumber, Ticket, int]] = deque()
        """Uncommitted batches, each as its op, its last ticket and the size of its groups."""
        self._numbers = cast("Iterator[Ticket]", count(1))

    @property
    def bytes_uncommitted(self) -> int:
        """How many bytes of groups are not committed yet."""
        return self.bytes_waiting + self.bytes_undecided

    def append(self, shard: ShardId, group: bytes) -> Ticket:
        """Add one group under a ticket of its own."""
        ticket = self.appended = next(self._numbers)
        self.waiting.append((ticket, shard, group))
        self.bytes_waiting += len(group)
        return ticket

    def append_together(self, groups: Sequence[tuple[ShardId, bytes]]) -> Ticket:
        """Add groups of several shards under one ticket."""
        assert groups, "an atomic group must not be empty"
        ticket = self.appended = next(self._numbers)
        waiting = self.waiting
        for shard, group in groups:
            waiting.append((ticket, shard, group))
            self.bytes_waiting += len(group)
        return ticket

    def hand_on(self) -> tuple[list[tuple[Ticket, ShardId, bytes]], int]:
        """Remove and return the waiting groups and their size, for another `Tickets` to batch.

        They still count as uncommitted here.
        """
        groups, size_bytes = self.waiting, self.bytes_waiting
        self.waiting, self.bytes_waiting = [], 0
        self.bytes_undecided += size_bytes
        return groups, size_bytes

    def adopt_waiting(
        self, groups: Sequence[tuple[Ticket, ShardId, bytes]], size_bytes: int
    ) -> None:
        """Append groups that another `Tickets` has numbered. They must continue the sequence."""
        assert groups[0][0] == self.appended + 1, "tickets are dense"
        self.waiting += groups
        self.appended = groups[-1][0]
        self.bytes_waiting += size_bytes

    def take(self, op: OpNumber) -> list[tuple[ShardId, bytes]]:
        """Return the sections of the next batch, whose number is `op`, by rising shard."""
        waiting, size = self.waiting, self.bytes_waiting
        count = len(waiting)
        if count == 1:
            ticket, shard, group = waiting.pop()
            self.bytes_waiting = 0
            self.bytes_undecided += size
            self.in_batches.append((op, ticket, size))
            return [(shard, SECTION_OF_ONE + group)]
        assert count, "a batch must not be empty"
        if size > BATCH_CLOSE_BYTES:
            count, size = self._cut()
        self.bytes_waiting -= size
        self.bytes_undecided += size
        self.in_batches.append((op, waiting[count - 1][0], size))
        by_shard: defaultdict[ShardId, list[bytes]] = defaultdict(list)
        for _, shard, group in waiting[:count]:
            by_shard[shard].append(group)
        del waiting[:count]
        return encode_sections(by_shard)

    def _cut(self) -> tuple[int, int]:
        """Return how many groups, and bytes, fit in one batch without splitting a ticket."""
        start = size = ticket_size = 0
        previous: Ticket | None = None
        for index, (ticket, _, group) in enumerate(self.waiting):
            if ticket != previous:
                start, size, ticket_size, previous = index, size + ticket_size, 0, ticket
            ticket_size += len(group)
            if size + ticket_size > BATCH_CLOSE_BYTES and start > 0:
                return start, size
        return len(self.waiting), size + ticket_size

    def commit(self, op: OpNumber) -> Ticket:
        """Mark the batches up to `op` as committed, and return the last committed ticket."""
        batches = self.in_batches
        while batches and batches[0][0] <= op:
            _, self.committed, size = batches.popleft()
            self.bytes_undecided -= size
        return self.committed

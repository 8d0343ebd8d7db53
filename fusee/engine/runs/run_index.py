"""The interface between the engine and the run store: runs that are not in memory, and their
timers.

The store applies committed batches (`projection.fold`) after the engine, never before it (RS-1). A
run leaves memory only when the store has all of its groups (RS-2), so a run that is not in memory
is up to date in the store. The rules are in docs/internals/store.md.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterator
from typing import NamedTuple, Protocol

import msgspec

from fusee.base.checksum import NO_HASH
lazy from fusee.engine.projection.fold import RunRow
lazy from fusee.record.items import StreamTotals
lazy from fusee.record.kinds import Status


class StoredRun(msgspec.Struct, frozen=True, gc=False):
    """One run as the store holds it. `journal` is what `record.group.encode_journal` returns."""

    workflow_id: str
    ordinal: int
    workflow: str
    closed_status: Status | None
    journal: bytes
    streams: StreamTotals | None = None
    """Set by a worker's index, which has no `items` to ask later."""


class Due(NamedTuple):
    """When a parked run must be woken. Runs are woken in the sort order of this tuple."""

    due_us: int
    shard: int
    workflow_id: str
    ordinal: int


class IndexMiss(Exception):
    """A worker's index must ask its server before it can answer a look-up (SV-9).

    Code that can meet this must make its look-ups before it changes anything, so that it can start
    again. `when_known(then)` asks the server, and calls `then` when it is time for that. If the
    worker does not own the ID, `then` waits until it does. It is never called if the session ends.
    """

    def __init__(
        self, workflow_id: str, when_known: Callable[[Callable[[], object]], None]
    ) -> None:
        super().__init__(workflow_id)
        self.workflow_id = workflow_id
        self.when_known = when_known


class StoredQueues(Protocol):
    """What the store knows about the runs of queues. It may be behind the runs in memory."""

    def priorities(self, queue: str) -> list[int]:
        """Return the priorities that have waiting runs."""
        ...

    def next_key(self, queue: str, priority: int, key_min: int) -> int | None:
        """Return the lowest key from `key_min` on that has a waiting run."""
        ...

    def next_waiter(
        self, queue: str, priority: int, key: int, after: tuple[int, int]
    ) -> tuple[str, int, int, int] | None:
        """Return ID, ordinal, order and number of the first run after an order and a number."""
        ...

    def slots(self, queue: str) -> list[tuple[str, int, int]]:
        """Return ID, ordinal and key of the runs that have a slot."""
        ...

    def count_waiting(self, queue: str, without: Collection[tuple[str, int]]) -> int:
        """Return how many runs wait, leaving out some runs."""
        ...

    def count_paused(self, queue: str) -> int:
        """Return how many paused runs have a slot."""
        ...


class StoredItems(Protocol):
    """What the store has of the streams of runs. It may be behind the tail in memory."""

    def totals(self, workflow_id: str, ordinal: int) -> StreamTotals | None:
        """Return the totals of a run, or None if it has no items."""
        ...

    def groups(self, workflow_id: str, ordinal: int, after: int) -> Iterator[tuple[int, bytes]]:
        """Yield the groups with entries beyond `after`, each with the count of earlier entries.

        They end early if the run is deleted meanwhile.
        """
        ...

    def last_run_with(self, workflow_id: str, stream: str, below: int) -> int:
        """Return the highest ordinal below `below` whose run has an item in a stream, or 0."""
        ...


class RunIndex(Protocol):
    """Reads the store on the engine's thread. Each call is one look-up of about 10 µs.

    On a worker, each method that takes a workflow ID may raise `IndexMiss`.
    """

    @property
    def applied_op(self) -> int:
        """The results of all methods include every committed batch up to this op."""
        ...

    @property
    def applied_hash(self) -> bytes:
        """The hash of that batch."""
        ...

    @property
    def open_count(self) -> int:
        """How many runs are open."""
        ...

    @property
    def last_number(self) -> int:
        """The number of the newest run. Runs are numbered in the order in which they started."""
        ...

    @property
    def queues(self) -> StoredQueues | None:
        """Reads the runs of queues. None on a worker, and without a store."""
        ...

    @property
    def items(self) -> StoredItems | None:
        """Reads the items of streams. None on a worker, and while the store has never had any."""
        ...

    def last_ordinal(self, workflow_id: str) -> int:
        """Return the ordinal of the newest run that an ID ever had, deleted ones included; or 0."""
        ...

    def deleted_end_us(self, workflow_id: str, ordinal: int) -> int:
        """Return a time by which a deleted run and all before it had ended, or 0 if unknown."""
        ...

    def deleted_ordinal(self, workflow_id: str, request_id: bytes) -> int:
        """Return the last deleted run that a request started, or 0 if none is remembered (ID-5)."""
        ...

    def kept_ordinal(self, workflow_id: str, ordinal_max: int) -> int:
        """Return the newest run of an ID up to an ordinal that is not deleted, 0 if none."""
        ...

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        """Return one run of an ID, the newest when no ordinal is given."""
        ...

    def row(self, workflow_id: str, ordinal: int) -> RunRow | None:
        """Return the row of a run, without reading its journal."""
        ...

    def ordinal_of(
        self, workflow_id: str, request_id: bytes, without: Container[int] = ()
    ) -> int | None:
        """Return the ordinal of the kept run that a request started, except for `without`."""
        ...

    def due(self, after: Due | None, until_us: int, runs_max: int) -> list[Due]:
        """Return the parked runs after `after` that are due by `until_us`, earliest first."""
        ...

    def awake(self, after: int, runs_max: int) -> list[tuple[int, str, int]]:
        """Return number, ID and ordinal of the active runs with numbers above `after`.

        A run is active if it is open and not parked, or closed with messages in its outbox.
        """
        ...

    def page(self, after: int, runs_max: int) -> list[tuple[int, StoredRun]]:
        """Return the runs with numbers above `after`, in order, each with its number.

        Only an empty result marks the end: a page of large runs may be shorter than `runs_max`.
        """
        ...


class NothingStored:
    """The index of a store that has applied nothing yet."""

    applied_op = 0
    applied_hash = NO_HASH
    open_count = 0
    last_number = 0
    queues = None
    items = None

    def last_ordinal(self, workflow_id: str) -> int:
        """Return 0."""
        return 0

    def deleted_end_us(self, workflow_id: str, ordinal: int) -> int:
        """Return 0."""
        return 0

    def deleted_ordinal(self, workflow_id: str, request_id: bytes) -> int:
        """Return 0."""
        return 0

    def kept_ordinal(self, workflow_id: str, ordinal_max: int) -> int:
        """Return 0."""
        return 0

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        """Return None."""
        return None

    def row(self, workflow_id: str, ordinal: int) -> RunRow | None:
        """Return None."""
        return None

    def ordinal_of(
        self, workflow_id: str, request_id: bytes, without: Container[int] = ()
    ) -> int | None:
        """Return None."""
        return None

    def due(self, after: Due | None, until_us: int, runs_max: int) -> list[Due]:
        """Return no runs."""
        return []

    def awake(self, after: int, runs_max: int) -> list[tuple[int, str, int]]:
        """Return no runs."""
        return []

    def page(self, after: int, runs_max: int) -> list[tuple[int, StoredRun]]:
        """Return no runs."""
        return []

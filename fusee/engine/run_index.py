"""What the engine asks of its run store: runs that memory does not hold, and when they are due.

The store is a fold of committed batches (`engine.fold`), applied behind the engine and never ahead
of it (RS-1). A run leaves memory only once the store has all of its groups (RS-2): so whatever
memory does not know is there, as it is. Rules: docs/internals/store.md.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, Protocol

import msgspec

from fusee.base.checksum import NO_HASH

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from fusee.log.batch import Batch
    from fusee.record.kinds import Status


class StoredRun(msgspec.Struct, frozen=True, gc=False):
    """One run as the store holds it. `journal` is what `record.group.encode_journal` returns."""

    workflow_id: str
    ordinal: int
    workflow: str
    closed_status: Status | None
    journal: bytes


class Due(NamedTuple):
    """When a parked run wants to be woken, in the order in which such runs are."""

    due_us: int
    shard: int
    workflow_id: str
    ordinal: int


class RunIndex(Protocol):
    """Reads the store, on the engine's own thread. Each call is one look-up, of some 10 µs."""

    @property
    def applied_op(self) -> int:
        """Every committed batch up to this op is in what the calls below return."""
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
        """How many runs have begun, deleted ones included: the number of the newest."""
        ...

    def last_ordinal(self, workflow_id: str) -> int:
        """Return the ordinal of the newest run that an ID ever had, deleted ones included; or 0."""
        ...

    def kept_ordinal(self, workflow_id: str, ordinal_max: int) -> int:
        """Return the newest run of an ID up to an ordinal that is not deleted, 0 if none."""
        ...

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        """Return one run of an ID, the newest when no ordinal is given."""
        ...

    def ordinal_of(
        self, workflow_id: str, request_id: bytes, without: Container[int] = ()
    ) -> int | None:
        """Return which run of an ID a request began, None if none that is kept.

        The runs `without` are not meant.
        """
        ...

    def due(self, after: Due | None, until_us: int, runs_max: int) -> list[Due]:
        """Return parked runs that are due up to an instant, behind `after`, earliest first."""
        ...

    def awake(self, after: int, runs_max: int) -> list[tuple[int, str, int]]:
        """Return open runs that are not parked: number, ID and ordinal, behind a number."""
        ...

    def page(self, after: int, runs_max: int) -> list[tuple[int, StoredRun]]:
        """Return runs with their numbers, in the order in which they began, behind a number.

        There are no more if none is returned: large ones come a few at a time.
        """
        ...


class NothingStored:
    """The index of a store that has applied nothing yet."""

    applied_op = 0
    applied_hash = NO_HASH
    open_count = 0
    last_number = 0

    def last_ordinal(self, workflow_id: str) -> int:
        """No ID had a run."""
        return 0

    def kept_ordinal(self, workflow_id: str, ordinal_max: int) -> int:
        """None is kept."""
        return 0

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        """There are no runs."""
        return None

    def ordinal_of(
        self, workflow_id: str, request_id: bytes, without: Container[int] = ()
    ) -> int | None:
        """No request began one."""
        return None

    def due(self, after: Due | None, until_us: int, runs_max: int) -> list[Due]:
        """None is parked."""
        return []

    def awake(self, after: int, runs_max: int) -> list[tuple[int, str, int]]:
        """None is awake."""
        return []

    def page(self, after: int, runs_max: int) -> list[tuple[int, StoredRun]]:
        """There is no page."""
        return []


class RunStore(Protocol):
    """Takes committed batches, and applies them at its own pace."""

    index: RunIndex

    def feed(self, batches: Sequence[Batch]) -> None:
        """Take the next committed batches, in order of op. Does not wait."""
        ...

    @property
    def bytes_behind(self) -> int:
        """How much was fed and is not applied yet."""
        ...

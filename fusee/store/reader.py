"""The read side of a run store: look up the runs that the engine does not hold in memory.

Each statement returns one row at most, because SQLite releases the GIL for every row. The
reader has its own connection, so a look-up never waits for a transaction. Results may be newer than
`applied_op`, but never older. Every row's checksum is verified (RS-7).
"""

import sqlite3
from collections.abc import Callable, Container, Sequence
from typing import Any

import msgspec

from fusee.base.checksum import hash_of_id
from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection.fold import LONG_TAG, SHORT_TAG_SHIFT, RunRow, StoreState, request_tag
from fusee.engine.projection.retention import RememberingRow, requests_of, shared_form
from fusee.engine.runs.run_index import Due, StoredRun
from fusee.record.group import decode_records, first_and_last, join_journal
from fusee.record.kinds import Started, Status
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.store.failures import is_damage
from fusee.store.queued_runs import QueueReader
from fusee.store.rows import (
    PAGE,
    check_row,
    decoded,
    end_of_gone_us,
    first_expiry_us,
    last_closed_us,
    read_gone,
    read_journals,
    read_runs,
)
from fusee.store.schema import HAS_ITEMS, USED_BYTES
lazy from fusee.store.items import ItemReader

type Prefetched = dict[tuple[str, int], tuple[RunRow, StoredRun]]
"""By ID and ordinal, a run with the row that it had when it was read."""


_NEWEST = "SELECT * FROM runs WHERE id = ? ORDER BY ordinal DESC LIMIT 1"
_ONE = "SELECT * FROM runs WHERE id = ? AND ordinal = ?"
_LONG = """
SELECT json_group_array(ordinal) FROM runs WHERE id = :id AND journal_bytes > :bytes
    AND ordinal IN (:ordinal, (SELECT max(ordinal) FROM runs WHERE id = :id))
"""


def _twice(what: str, where: str = "1") -> str:
    """Return two SQL columns that ask the same question of both indexes by ID (RS-23)."""
    return ", ".join(
        f"(SELECT {what} FROM runs INDEXED BY {index} WHERE id = :id AND {where})"
        for index in ("runs_by_id", "runs_by_id_twin")
    )


_IS_USED = """
SELECT 1 FROM runs INDEXED BY runs_by_id WHERE id = ?
UNION ALL SELECT 1 FROM runs INDEXED BY runs_by_id_twin WHERE id = ?
UNION ALL SELECT 1 FROM gone NOT INDEXED WHERE id_hash = ?
UNION ALL SELECT 1 FROM gone INDEXED BY gone_twin WHERE id_hash = ?
LIMIT 1
"""
"""Returns no row if both copies agree that an ID is new (RS-23). It costs half of `_ORDINALS`."""
_ORDINALS = f"""
SELECT {_twice("max(ordinal)")},
    ordinal, (SELECT ordinal FROM gone INDEXED BY gone_twin WHERE id_hash = :hash), checksum,
    hex(requests)
FROM (SELECT 1) LEFT JOIN gone NOT INDEXED ON id_hash = :hash
"""
_GONE_END = "SELECT ordinal, checksum, hex(requests), ended FROM gone WHERE id_hash = ?"
_HAS = f"SELECT {_twice('number', 'ordinal = :value')}"
_KEPT = f"SELECT {_twice('max(ordinal)', 'ordinal <= :value')}"
_IS_REQUEST = f"request IN (:value, (:value - {LONG_TAG}) >> {SHORT_TAG_SHIFT})"
_OF_REQUEST = f"SELECT {_twice('json_group_array(ordinal)', _IS_REQUEST)}"
_DUE = """
SELECT json_group_array(json_array(due_us, shard, id, ordinal)) FROM (
    SELECT due_us, shard, id, ordinal FROM runs
    WHERE due_us != 0 AND due_us <= ? AND (due_us, shard, id, ordinal) > (?, ?, ?, ?)
    ORDER BY due_us, shard, id, ordinal LIMIT ?
)
"""
_AWAKE = """
SELECT json_group_array(json_array(number, id, ordinal)) FROM (
    SELECT number, id, ordinal FROM runs WHERE awake = 1 AND number > ? ORDER BY number LIMIT ?
)
"""
_IN_SHARDS = "shard IN (SELECT value FROM json_each(?))"
_IN_FLEET = "(workflow IN (SELECT value FROM json_each(?))) = ?"
_HAS_RUNS = "SELECT EXISTS (SELECT 1 FROM runs WHERE workflow = ?)"
_DUE_IN = f"""
SELECT json_group_array(json_array(due_us, shard, id, ordinal)) FROM (
    SELECT due_us, shard, id, ordinal FROM runs
    WHERE due_us != 0 AND due_us <= ? AND (due_us, shard, id, ordinal) > (?, ?, ?, ?)
        AND +{_IN_SHARDS} AND {_IN_FLEET}
    ORDER BY due_us, shard, id, ordinal LIMIT ?
)
"""
_AWAKE_IN = f"""
SELECT json_group_array(json_array(id, ordinal, status)) FROM (
    SELECT id, ordinal, status FROM runs
    WHERE awake = 1 AND {_IN_SHARDS} AND (status != 0 OR {_IN_FLEET}) ORDER BY number
)
"""
_OPEN_PAGE = """
SELECT * FROM runs INDEXED BY runs_by_status
WHERE status = 0 AND number > ? AND journal_bytes <= ? ORDER BY number LIMIT ?
"""
_OPEN_KINDS = f"""
SELECT json_group_array(json_array(number, id, ordinal, workflow, version, turns, is_long)) FROM (
    SELECT max(number) AS number, id, ordinal, workflow, version, turns, is_long FROM (
        SELECT number, id, ordinal, workflow, version, turns, journal_bytes > ? AS is_long
        FROM runs INDEXED BY runs_by_status WHERE status = 0 AND number > ? ORDER BY number LIMIT ?
    ) GROUP BY workflow, version, turns, iif(is_long OR workflow = '{SCHEDULE_WORKFLOW}', number, 0)
)
"""
_decode_kinds = msgspec.json.Decoder(list[tuple[int, str, int, str, str, int, int]]).decode
_decode_awake_in = msgspec.json.Decoder(list[tuple[str, int, int]]).decode
_decode_ordinals = msgspec.json.Decoder(list[int]).decode
_decode_due = msgspec.json.Decoder(list[Due]).decode
_decode_awake = msgspec.json.Decoder(list[tuple[int, str, int]]).decode


class WorkflowSet(msgspec.Struct, frozen=True):
    """Some workflows, or all but those."""

    names: frozenset[str]
    is_inverted: bool

    def __contains__(self, name: str) -> bool:
        return (name in self.names) != self.is_inverted

    def values(self) -> tuple[str, bool]:
        """Return the parameters of `_IN_FLEET`."""
        return msgspec.json.encode(sorted(self.names)).decode(), not self.is_inverted


ALL_WORKFLOWS = WorkflowSet(frozenset(), is_inverted=True)


class Reader:
    """Implements the engine's `RunIndex` protocol. Use it from one thread."""

    def __init__(
        self,
        connection: sqlite3.Connection,
        state: StoreState,
        on_damage: Callable[[], object] = lambda: None,
    ) -> None:
        """`on_damage` is called when the database proves to be damaged (RS-13)."""
        self.state = state
        """The last state that `BatchApplier` has reported."""
        self._connection = connection
        self._on_damage = on_damage
        self._items: ItemReader | None = None
        self.prefetched: Prefetched = {}
        """What `read_ahead` has last returned."""
        self.has_flush_failed = False
        """Set on the writer's thread after a failed flush. No row is trusted after that (RS-30)."""

    @property
    def applied_op(self) -> int:
        """The results of all look-ups include every batch up to this op."""
        return self.state.applied_op

    @property
    def applied_hash(self) -> bytes:
        """The hash of that batch."""
        return self.state.applied_hash

    @property
    def open_count(self) -> int:
        """How many runs are open."""
        return self.state.open_count

    @property
    def last_number(self) -> int:
        """How many runs have been started."""
        return self.state.last_number

    @property
    def queues(self) -> QueueReader:
        """Reads the runs of queues."""
        return QueueReader(self._ask)

    @property
    def items(self) -> ItemReader | None:
        """Reads the items of streams. None until the store has one."""
        if self._items is None and self._ask(HAS_ITEMS, ()) is not None:
            self._items = ItemReader(self._connection, self._read)
        return self._items

    def used_bytes(self) -> int:
        """Return the size of the pages that hold data."""
        used_bytes: int = self._ask(USED_BYTES, ())[0]
        return used_bytes

    def last_ordinal(self, workflow_id: str) -> int:
        """Return the last ordinal of an ID, 0 if it never had a run."""
        id_hash = hash_of_id(workflow_id)
        if self._ask(_IS_USED, (workflow_id, workflow_id, id_hash, id_hash)) is None:
            return 0
        return self._last_of_used(workflow_id, id_hash)

    def _last_of_used(self, workflow_id: str, id_hash: int) -> int:
        found = self._ask(_ORDINALS, {"id": workflow_id, "hash": id_hash})
        newest, newest_twin, gone, gone_twin, checksum, requests = found
        if newest != newest_twin or gone != gone_twin:
            raise self._damaged_index(workflow_id)
        if gone is not None:
            self._read(check_row, shared_form(RememberingRow(id_hash, gone, requests)), checksum)
        return max(newest or 0, gone or 0)

    def deleted_end_us(self, workflow_id: str, ordinal: int) -> int:
        """Return a time by which a deleted run and all before it had ended, or 0 if unknown."""
        id_hash = hash_of_id(workflow_id)
        if (found := self._ask(_GONE_END, (id_hash,))) is None:
            return 0
        gone, checksum, requests, ended = found
        self._read(check_row, shared_form(RememberingRow(id_hash, gone, requests)), checksum)
        return end_of_gone_us(ended, checksum) if ordinal <= gone and type(ended) is int else 0

    def deleted_ordinal(self, workflow_id: str, request_id: bytes) -> int:
        """Return the last deleted run that a request started, or 0 if none is remembered."""
        id_hash = hash_of_id(workflow_id)
        found = self._read(read_gone, self._connection, [id_hash]).get(id_hash)
        return 0 if found is None else requests_of(found[0]).get(request_tag(request_id), 0)

    def kept_ordinal(self, workflow_id: str, ordinal_max: int) -> int:
        """Return the number of the ID's newest retained run up to `ordinal_max`, or 0."""
        return self._ask_twice(_KEPT, workflow_id, ordinal_max) or 0

    def find(self, workflow_id: str, ordinal: int | None = None) -> StoredRun | None:
        """Return one run of an ID, the newest when no ordinal is given."""
        if ordinal is not None:
            run = self._prefetched(workflow_id, ordinal) or self._one(_ONE, (workflow_id, ordinal))
            if run is None:
                self._ask_twice(_HAS, workflow_id, ordinal)  # One of the indexes may have lost it.
            return run
        run = self._prefetched(workflow_id, None) or self._one(_NEWEST, (workflow_id,))
        if run is None or not run.closed_status:
            return run
        # A newer run may have been deleted, because its retention was shorter than this one's.
        is_newest = run.ordinal >= self._last_of_used(workflow_id, hash_of_id(workflow_id))
        return run if is_newest else None

    def long_runs(self, workflow_id: str, ordinal: int | None, bytes_max: int) -> list[int]:
        """Return the ordinals of one run and of the ID's newest, if their journals are larger."""
        values: dict[str, object] = {"id": workflow_id, "ordinal": ordinal, "bytes": bytes_max}
        return self._read(decoded, _decode_ordinals, self._ask(_LONG, values))

    def has_prefetched(self, workflow_id: str, ordinal: int) -> bool:
        """Return whether a closed run is prefetched. An open one may have changed since."""
        found = self.prefetched.get((workflow_id, ordinal))
        return found is not None and bool(found[0].status)

    def _prefetched(self, workflow_id: str, ordinal: int | None) -> StoredRun | None:
        """Return a run that a thread has read, unless its row has changed since (BG-5)."""
        for key, (row, run) in self.prefetched.items():
            if key[0] == workflow_id:
                wanted = self.last_ordinal(workflow_id) if ordinal is None else ordinal
                if key[1] == wanted and self.row(*key) == row:
                    return run
        return None

    def row(self, workflow_id: str, ordinal: int) -> RunRow | None:
        """Return the row of a run, without reading its journal."""
        key = workflow_id, ordinal
        found = self._read(read_runs, self._connection, [key]).get(key)
        if found is None:
            self._ask_twice(_HAS, workflow_id, ordinal)  # One of the indexes may have lost it.
        return None if found is None else found[0]

    def ordinal_of(
        self, workflow_id: str, request_id: bytes, without: Container[int] = ()
    ) -> int | None:
        """Return the number of the ID's retained run that `request_id` started, or None."""
        for ordinal in _decode_ordinals(
            self._ask_twice(_OF_REQUEST, workflow_id, request_tag(request_id))
        ):
            run = None if ordinal in without else self.find(workflow_id, ordinal)
            if run is not None and _started(run).request_id == request_id:
                return ordinal
        return None

    def due(self, after: Due | None, until_us: int, runs_max: int) -> list[Due]:
        """Return the parked runs after `after` that are due by `until_us`, earliest first."""
        behind = after or (0, 0, "", 0)
        return self._read(decoded, _decode_due, self._ask(_DUE, (until_us, *behind, runs_max)))

    def awake(self, after: int, runs_max: int) -> list[tuple[int, str, int]]:
        """Return the active runs whose numbers are above `after`."""
        return self._read(decoded, _decode_awake, self._ask(_AWAKE, (after, runs_max)))

    def due_in(
        self,
        shards: Sequence[int],
        after: Due | None,
        until_us: int,
        runs_max: int,
        workflows: WorkflowSet = ALL_WORKFLOWS,
    ) -> list[Due]:
        """Return what `due` returns, but only for some shards and workflows."""
        wanted = str(list(shards)), *workflows.values()
        values = until_us, *(after or (0, 0, "", 0)), *wanted, runs_max
        return self._read(decoded, _decode_due, self._ask(_DUE_IN, values))

    def awake_in(
        self, shards: Sequence[int], workflows: WorkflowSet = ALL_WORKFLOWS
    ) -> list[tuple[str, int, int]]:
        """Return ID, ordinal and status of the active runs of some shards, in start order.

        Of the open runs, it returns only those of `workflows`.
        """
        values = str(list(shards)), *workflows.values()
        return self._read(decoded, _decode_awake_in, self._ask(_AWAKE_IN, values))

    def has_runs(self, workflow: str) -> bool:
        """Return whether any run of a workflow is stored."""
        return bool(self._ask(_HAS_RUNS, (workflow,))[0])

    def page(self, after: int, runs_max: int) -> list[tuple[int, StoredRun]]:
        """Return the runs numbered above `after`, in start order. Large journals shorten a page."""
        found = self._journals(PAGE, (after, runs_max))
        return [(row.number, _stored(row, turns)) for row, turns in found]

    def open_page(self, after: int, runs_max: int, bytes_max: int) -> list[tuple[int, StoredRun]]:
        """Like `page`, but only the open runs whose journals have at most `bytes_max`."""
        found = self._journals(_OPEN_PAGE, (after, bytes_max, runs_max))
        return [(row.number, _stored(row, turns)) for row, turns in found]

    def open_kinds(
        self, after: int, runs_max: int, bytes_max: int
    ) -> list[tuple[int, str, int, str, str, int, int]]:
        """Of the next open runs, return the schedules, the long runs, and the last of each kind.

        A long run's journal exceeds `bytes_max`. A kind is a version and a number of turns. Each
        run comes as its number, ID, ordinal, workflow, version, turns, and whether it is long.
        """
        return self._read(
            decoded, _decode_kinds, self._ask(_OPEN_KINDS, (bytes_max, after, runs_max))
        )

    def first_expiry_us(self, after_us: int = 0) -> int | None:
        """Return the first expiry of a closed run after a time, or None."""
        return self._read(first_expiry_us, self._connection, after_us)

    def last_closed_us(self, until_us: int) -> int | None:
        """Return the last time, up to `until_us`, at which a stored run has closed."""
        return self._read(last_closed_us, self._connection, until_us)

    def check_trusted(self) -> None:
        """Raise `RunStoreDamaged` if a failed flush may have left valid but stale rows (RS-30)."""
        if self.has_flush_failed:
            raise RunStoreDamaged(
                "a flush of the run store has failed, so this process no longer reads it. Check"
                " the disk, and restart the engine; a replica fetches the store from another"
                " replica"
            )

    def note(self, error: BaseException) -> None:
        """Report a read or write error to `on_damage` if it indicates damage."""
        if is_damage(error):
            self._on_damage()

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def _one(self, selection: str, values: Sequence[object]) -> StoredRun | None:
        found = self._journals(selection, values)
        return _stored(*found[0]) if found else None

    def _journals(self, selection: str, values: Sequence[object]) -> list[tuple[RunRow, bytes]]:
        return self._read(read_journals, self._connection, selection, values)

    def _ask_twice(self, query: str, workflow_id: str, value: int) -> Any:
        """Query both indexes, and raise `RunStoreDamaged` if they disagree."""
        one, twin = self._ask(query, {"id": workflow_id, "value": value})
        if one != twin:
            raise self._damaged_index(workflow_id)
        return one

    def _damaged_index(self, workflow_id: str) -> RunStoreDamaged:
        self._on_damage()
        return RunStoreDamaged(f"an index of the run store is damaged at {workflow_id!r}")

    def _read[**P, T](self, read: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call `read`, and record any damage that it finds."""
        self.check_trusted()
        try:
            return read(*args, **kwargs)
        except RunStoreDamaged as error:
            self.note(error)
            raise
        except sqlite3.Error as error:
            raise self._unreadable(error) from error

    def _ask(self, query: str, values: Sequence[object] | dict[str, object]) -> Any:
        """Run a query and return its only row, or None."""
        if self.has_flush_failed:  # Each start comes here, so it saves the call.
            self.check_trusted()
        try:
            return self._connection.execute(query, values).fetchone()
        except sqlite3.Error as error:
            raise self._unreadable(error) from error

    def _unreadable(self, error: sqlite3.Error) -> RunStoreDamaged:
        self.note(error)
        return RunStoreDamaged(f"the run store cannot be read: {error}")


def read_ahead(
    connection: sqlite3.Connection, workflow_id: str, ordinals: Sequence[int]
) -> Prefetched:
    """Read runs for `Reader.prefetched`, on any thread."""
    return {
        (workflow_id, ordinal): (row, _stored(row, turns))
        for ordinal in ordinals
        for row, turns in read_journals(connection, _ONE, (workflow_id, ordinal))
    }


def _stored(row: RunRow, turns: bytes) -> StoredRun:
    status = Status(row.status) if row.status else None
    return StoredRun(row.id, row.ordinal, row.workflow, status, join_journal(row.turns, turns))


def _started(run: StoredRun) -> Started:
    record = decode_records(first_and_last(run.journal)[0])[0]
    assert isinstance(record, Started), "the fold has seen it"
    return record

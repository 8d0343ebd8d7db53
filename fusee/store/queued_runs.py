"""The derived tables of queues: a row for each run that waits or has a slot, and counts (QU-4).

A row is the last `Queued` record of an open run. The engine checks each waiting run against its
journal before it admits it.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, cast
lazy import sqlite3

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import PRIORITY_MAX
from fusee.engine.projection.fold import Change, RunRow, paced
from fusee.engine.runs.run_table import QUEUES_ID
from fusee.record.group import QUEUED_HEAD, has_head, join_journal, last_queued, split_journal
from fusee.record.kinds import Queued, QueueStage
from fusee.store.row_packer import RowPacker, Value
from fusee.store.rows import decoded, journals_of
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX
from fusee.store.sqlite_version import STRICT

NAMES = "queued_runs", "queue_sizes"
SCHEMA = (
    f"""CREATE TABLE queued_runs (
    number INTEGER PRIMARY KEY,
    queue TEXT NOT NULL,
    is_waiting INTEGER NOT NULL,
    priority INTEGER NOT NULL,
    key INTEGER NOT NULL,
    turn INTEGER NOT NULL
) {STRICT}""",
    "CREATE INDEX queued_runs_in_order ON queued_runs (queue, is_waiting, priority, key, turn)",
    f"CREATE TABLE queue_sizes (queue TEXT PRIMARY KEY, waiting INTEGER NOT NULL) {STRICT}",
    """CREATE TRIGGER queue_joined AFTER INSERT ON queued_runs WHEN new.is_waiting BEGIN
    INSERT INTO queue_sizes VALUES (new.queue, 1)
    ON CONFLICT (queue) DO UPDATE SET waiting = waiting + 1;
END""",
    """CREATE TRIGGER queue_left AFTER DELETE ON queued_runs WHEN old.is_waiting BEGIN
    UPDATE queue_sizes SET waiting = waiting - 1 WHERE queue = old.queue;
END""",
)
"""`turn` is `Queued.order`."""

_NUMBERS = "(SELECT value FROM json_each(?))"
_INSERT = RowPacker("INSERT OR FAIL INTO queued_runs {rows}", 6, (8, 250))
_DELETE = f"DELETE FROM queued_runs WHERE number IN {_NUMBERS}"
_OPEN_RUNS = (
    "SELECT json_group_array(number) FROM"
    " (SELECT number FROM runs WHERE status = 0 AND number > ? ORDER BY number LIMIT ?)"
)
_ONE_RUN = "SELECT * FROM runs WHERE number = ?"

_WAITING = "queue = :queue AND is_waiting = 1"
_NEXT_KEY = (
    f"SELECT min(key) FROM queued_runs WHERE {_WAITING} AND priority = :priority AND key >= :key"
)
_NEXT_WAITER = f"""
SELECT id, ordinal, turn, number FROM queued_runs CROSS JOIN runs USING (number)
WHERE {_WAITING} AND priority = :priority AND key = :key
    AND turn >= :turn AND (turn > :turn OR number > :number)
ORDER BY turn, number LIMIT 1
"""
_NEXT_PRIORITY = f"SELECT min(priority) FROM queued_runs WHERE {_WAITING} AND priority > :after"
_SLOTS = """
SELECT json_group_array(json_array(id, ordinal, key))
FROM queued_runs CROSS JOIN runs USING (number) WHERE queue = :queue AND is_waiting = 0
"""
_COUNT_WAITING = """
SELECT coalesce((SELECT waiting FROM queue_sizes WHERE queue = :queue), 0) - (
    SELECT count(*) FROM json_each(:without) AS known
    CROSS JOIN runs ON runs.id = json_extract(known.value, '$[0]')
        AND ordinal = json_extract(known.value, '$[1]')
    CROSS JOIN queued_runs USING (number) WHERE +queue = :queue AND +is_waiting
)
"""
_COUNT_PAUSED = """
SELECT count(*) FROM queued_runs CROSS JOIN summaries USING (number)
WHERE queue = :queue AND is_waiting = 0 AND +state = 'paused'
"""

_encode_json = msgspec.json.Encoder().encode
_decode_numbers = msgspec.json.Decoder(list[int]).decode
_decode_slots = msgspec.json.Decoder(list[tuple[str, int, int]]).decode


def write(
    connection: sqlite3.Connection, changes: Sequence[Change], pause: Callable[[], None]
) -> None:
    """Follow the `Queued` records and the ends in some changes."""
    outdated = [one.row.number for one in changes if one.start and one.row.status]
    values: list[Value] = []
    candidates = [
        one for one in changes if not one.row.status and has_head(one.journal, QUEUED_HEAD)
    ]
    for change in paced(candidates, pause):
        if (record := last_queued([group.records for group in change.groups])) is not None:
            if change.start:
                outdated.append(change.row.number)
            values += _values(change.row, record)
    _delete(connection, outdated)
    _INSERT.execute(connection, values, pause)


def delete(connection: sqlite3.Connection, rows: Sequence[RunRow]) -> None:
    """Follow a deletion of runs."""
    _delete(connection, [row.number for row in rows if not row.status])


def _delete(connection: sqlite3.Connection, numbers: Sequence[int]) -> None:
    if numbers:
        connection.execute(_DELETE, (_encode_json(numbers).decode(),))


def fill(connection: sqlite3.Connection, on_damage: Callable[[], object]) -> None:
    """Fill the tables from the journals of the open runs, unless no queue has ever existed."""
    if not connection.execute("SELECT 1 FROM runs WHERE id = ?", (QUEUES_ID,)).fetchall():
        return
    after = 0
    while numbers := decoded(
        _decode_numbers, connection.execute(_OPEN_RUNS, (after, ROWS_AT_ONCE_MAX)).fetchone()
    ):
        values: list[Value] = []
        for after in numbers:
            try:
                ((row, turns),) = journals_of(connection, _ONE_RUN, (after,))
            except RunStoreDamaged:
                on_damage()
                continue
            if QUEUED_HEAD in turns:
                values += _values(row, last_queued(split_journal(join_journal(row.turns, turns))))
        _INSERT.execute(connection, values)


def _values(row: RunRow, record: Queued | None) -> Iterable[Value]:
    if record is None or not (record.has_slot or record.stage == QueueStage.WAITING):
        return ()
    name, key, priority = record.options.name, record.options.key, record.options.priority
    return row.number, name, int(not record.has_slot), priority, key, record.order


class QueueReader:
    """Implements the engine's `StoredQueues`. `ask` runs a query, and returns its only row."""

    def __init__(self, ask: Callable[[str, dict[str, object]], Any]) -> None:
        self._ask = ask

    def next_key(self, queue: str, priority: int, key_min: int) -> int | None:
        """See `StoredQueues.next_key`."""
        (key,) = self._ask(_NEXT_KEY, {"queue": queue, "priority": priority, "key": key_min})
        return cast("int | None", key)

    def next_waiter(
        self, queue: str, priority: int, key: int, after: tuple[int, int]
    ) -> tuple[str, int, int, int] | None:
        """See `StoredQueues.next_waiter`."""
        turn, number = after
        lane: dict[str, object] = {"queue": queue, "priority": priority, "key": key}
        found = self._ask(_NEXT_WAITER, lane | {"turn": turn, "number": number})
        return cast("tuple[str, int, int, int] | None", found)

    def priorities(self, queue: str) -> list[int]:
        """See `StoredQueues.priorities`."""
        found = [-PRIORITY_MAX - 1]
        while (
            one := self._ask(_NEXT_PRIORITY, {"queue": queue, "after": found[-1]})[0]
        ) is not None:
            found.append(one)
        return found[1:]

    def slots(self, queue: str) -> list[tuple[str, int, int]]:
        """See `StoredQueues.slots`."""
        return decoded(_decode_slots, self._ask(_SLOTS, {"queue": queue}))

    def count_waiting(self, queue: str, without: Collection[tuple[str, int]]) -> int:
        """See `StoredQueues.count_waiting`."""
        known = _encode_json(list(without)).decode()
        return int(self._ask(_COUNT_WAITING, {"queue": queue, "without": known})[0])

    def count_paused(self, queue: str) -> int:
        """See `StoredQueues.count_paused`."""
        return int(self._ask(_COUNT_PAUSED, {"queue": queue})[0])

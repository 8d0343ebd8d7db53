"""Maintain the derived table `summaries`: the states of open runs, and the errors of failed ones.

Each failed run has a row. The most common kinds of open run need none: one that only calls steps is
active, and one that has only been started, or is parked without another reason, is waiting. The row
of an open run holds its whole `Summary`, so that only its new turns must be decoded (RS-33).
"""

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence

import msgspec
from msgspec.structs import astuple, replace

from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection.fold import Change, RunRow, checksum_of, digest_of, paced
from fusee.engine.projection.summary import OpenState, Summary, only_calls_steps
from fusee.record.group import ONE_RECORD, join_journal, split_journal
from fusee.record.kinds import Status
from fusee.store.error_patterns import pattern_of
from fusee.store.failures import is_damage
from fusee.store.row_packer import RowPacker, Value
from fusee.store.rows import decoded, journals_of
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX
from fusee.store.sqlite_version import STRICT

_PARTIAL_INDEXES = {
    "attempt": "attempt != 0",
    "step": "step != ''",
    "error_type": "error_type != ''",
}
"""For each of these columns, the condition for being in its index."""
SCHEMA = (
    f"""CREATE TABLE summaries (
    number INTEGER PRIMARY KEY,
    workflow TEXT NOT NULL,
    state TEXT NOT NULL,
    attempt INTEGER NOT NULL,
    step TEXT NOT NULL,
    error_type TEXT NOT NULL,
    error_text TEXT NOT NULL,
    error_pattern TEXT NOT NULL,
    is_dismissed INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    has_later_run INTEGER NOT NULL,
    summary TEXT NOT NULL,
    summary_checksum INTEGER NOT NULL
) {STRICT}""",
    "CREATE INDEX summaries_by_state ON summaries (state)",
    *(
        f"CREATE INDEX summaries_by_{column} ON summaries ({column}) WHERE {has_one}"
        for column, has_one in _PARTIAL_INDEXES.items()
    ),
)
"""`has_later_run` is kept only for failed runs. `summary` is JSON, and empty if nothing is set."""


class SummaryRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The columns that lists show. A missing value is empty or 0, like a failed run's `state`."""

    number: int
    workflow: str
    state: str = ""
    attempt: int = 0
    step: str = ""
    error_type: str = ""
    error_text: str = ""
    error_pattern: str = ""
    is_dismissed: int = 0


class _Stored(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The column `summary`, with what its checksum covers: its run, and the length it sums up."""

    number: int
    turns: int
    summary: str


LATER_RUN_EXISTS = (
    "EXISTS (SELECT 1 FROM runs AS later WHERE later.id = runs.id AND later.ordinal > runs.ordinal)"
)
"""A condition on a row of `runs`."""
IMPLIED_STATE = f"iif(runs.awake AND runs.turns > 1, '{OpenState.ACTIVE}', '{OpenState.WAITING}')"
"""The state of an open run that has no row."""
_FAILED = int(Status.FAILED)
_PLAIN = (OpenState.ACTIVE, OpenState.WAITING)
_SUMMARIZED = (0, _FAILED)
"""The statuses of the runs that can have a row."""

_NUMBERS = "(SELECT value FROM json_each(?))"
_ROW = f"json_array({', '.join(SummaryRow.__struct_fields__)})"
_READ_ROWS = (
    f"SELECT json_group_array(json_array({_ROW}, checksum))"
    f" FROM summaries WHERE number IN {_NUMBERS}"
)
_READ_SUMMARIES = (
    "SELECT json_group_array(json_array(number, summary, summary_checksum))"
    f" FROM summaries WHERE number IN {_NUMBERS}"
)
_RUNS = f"SELECT * FROM runs WHERE number IN {_NUMBERS} ORDER BY number"
_NEXT_NUMBERS = (
    "SELECT json_group_array(number) FROM"
    " (SELECT number FROM runs WHERE status = ? AND number > ? ORDER BY number LIMIT ?)"
)
_DELETE = f"DELETE FROM summaries WHERE number IN {_NUMBERS}"
_INSERT = RowPacker(
    f"WITH new ({', '.join(SummaryRow.__struct_fields__)}, checksum, summary, summary_checksum)"
    f" AS ({{rows}}) INSERT OR FAIL INTO summaries SELECT"
    f" {', '.join(SummaryRow.__struct_fields__)}, checksum,"
    f" iif(state = '', (SELECT {LATER_RUN_EXISTS} FROM runs WHERE runs.number = new.number), 0),"
    " summary, summary_checksum FROM new",
    len(SummaryRow.__struct_fields__) + 3,
    (8, 250),
)
_UPDATE_PREDECESSORS = f"""
UPDATE summaries SET has_later_run = NOT has_later_run
WHERE number IN (
    SELECT (
        SELECT number FROM runs
        WHERE id = json_extract(value, '$[0]') AND ordinal < json_extract(value, '$[1]')
        ORDER BY ordinal DESC LIMIT 1
    ) FROM json_each(?)
) AND +state = ''
AND has_later_run != (SELECT {LATER_RUN_EXISTS} FROM runs WHERE runs.number = summaries.number)
"""
_IS_LOST = " OR ".join(
    f"{has_one} AND NOT EXISTS (SELECT 1 FROM summaries INDEXED BY summaries_by_{column}"
    f" WHERE {has_one} AND {column} = one.{column} AND number = one.number)"
    for column, has_one in {"state": "1", **_PARTIAL_INDEXES}.items()
)
_WRONGLY_INDEXED = f"""
SELECT number FROM summaries AS one NOT INDEXED WHERE number > ? AND number <= ? AND (
    {_IS_LOST}
    OR has_later_run IS NOT
        (SELECT one.state = '' AND {LATER_RUN_EXISTS} FROM runs WHERE runs.number = one.number)
) LIMIT 1
"""

_encode_json = msgspec.json.Encoder().encode
_decode_numbers = msgspec.json.Decoder(list[int]).decode
_decode_rows = msgspec.json.Decoder(list[tuple[SummaryRow, int]]).decode
_decode_summaries = msgspec.json.Decoder(list[tuple[int, str, int]]).decode


def _json(values: Iterable[object]) -> tuple[str]:
    """Return values as the one parameter of a statement."""
    return (_encode_json(list(values)).decode(),)


def write(
    connection: sqlite3.Connection, changes: Sequence[Change], pause: Callable[[], None]
) -> None:
    """Bring the summaries up to date with changes that `runs` already has."""
    grown = [one for one in changes if one.groups and (one.start or one.row.status in _SUMMARIZED)]
    for first in range(0, len(grown), ROWS_AT_ONCE_MAX):
        _write_some(connection, grown[first : first + ROWS_AT_ONCE_MAX], pause)
    update_predecessors(connection, [one.row for one in changes if not one.start])
    dismissals = [one.row for one in changes if one.is_described and not one.groups]
    for first in range(0, len(dismissals), ROWS_AT_ONCE_MAX):
        _write_dismissals(connection, dismissals[first : first + ROWS_AT_ONCE_MAX], pause)


def _write_dismissals(
    connection: sqlite3.Connection, runs: Sequence[RunRow], pause: Callable[[], None]
) -> None:
    """Follow the only change of a run that has ended earlier. This reads no journal."""
    stored = _stored_rows(connection, runs)
    values: list[Value] = []
    for run in paced([run for run in runs if run.number in stored], pause):
        row = replace(stored[run.number], is_dismissed=int(run.is_dismissed))
        values += *astuple(row), checksum_of(digest_of(row)), "", 0
    connection.execute(_DELETE, _json(stored))
    _INSERT.execute(connection, values, pause)


def _write_some(
    connection: sqlite3.Connection, changes: Sequence[Change], pause: Callable[[], None]
) -> None:
    stored: dict[int, tuple[str, int]] = {}
    if old := [change.row.number for change in changes if change.start]:
        found = connection.execute(_READ_SUMMARIES, _json(old)).fetchone()
        stored = {
            number: (text, check) for number, text, check in decoded(_decode_summaries, found)
        }
    values: list[Value] = []
    unread: list[int] = []
    for change in paced([one for one in changes if one.row.status in _SUMMARIZED], pause):
        row, groups = change.row, change.groups
        if row.number not in stored and _needs_no_row(change):
            continue
        summary = _summary_before(change, stored)
        # A row is given up only if the journal has doubled, which pays for reading it again.
        if (
            row.number in stored
            and summary is not None
            and summary.state in _PLAIN
            and change.start <= len(change.journal)
            and _needs_no_row(change)
        ):
            continue
        if summary is None:
            unread.append(row.number)
        else:
            summary.add(paced([group.records for group in groups], pause))
            values += _values(row, summary)
    if stored:
        connection.execute(_DELETE, _json(stored))
    if unread:
        values += _values_from_journals(connection, unread, pause)
    _INSERT.execute(connection, values, pause)


def _needs_no_row(change: Change) -> bool:
    """Return whether a run that was new, active or waiting has its implied state after a change."""
    if change.row.status:
        return False
    if change.row.turns == 1:
        return change.journal[0] == ONE_RECORD  # It is `Started`.
    return only_calls_steps(change.groups)


def _summary_before(change: Change, stored: dict[int, tuple[str, int]]) -> Summary | None:
    """Return a run's summary before a change, or None if none is stored that is intact."""
    if not change.start:
        return Summary()
    number, turns = change.row.number, change.row.turns - len(change.groups)
    text, checksum = stored.get(number, ("", None))
    if checksum is None or checksum != checksum_of(digest_of(_Stored(number, turns, text))):
        return None
    return msgspec.json.decode(text, type=Summary) if text else Summary()


def _values_from_journals(
    connection: sqlite3.Connection, numbers: Sequence[int], pause: Callable[[], None]
) -> list[Value]:
    values: list[Value] = []
    for row, turns in journals_of(connection, _RUNS, _json(numbers)):
        pause()
        values += _values(row, _summary_of(row, turns, pause))
    return values


def _summary_of(row: RunRow, turns: bytes, pause: Callable[[], None]) -> Summary:
    summary = Summary()
    summary.add(paced(split_journal(join_journal(row.turns, turns)), pause))
    return summary


def _row(run: RunRow, summary: Summary) -> SummaryRow:
    step, attempt, error = summary.problem
    state = "" if run.status else summary.state.value
    pattern = error.text and pattern_of(error.text)
    is_dismissed = int(run.status == _FAILED and run.is_dismissed)
    return SummaryRow(run.number, run.workflow, state, attempt, step, *error, pattern, is_dismissed)


def _values(run: RunRow, summary: Summary) -> tuple[Value, ...]:
    """Return the values of a run's row, or none if it needs no row."""
    row = _row(run, summary)
    if row.state == OpenState.WAITING == _implied_state(run):
        return ()
    text = "" if run.status or summary == Summary() else _encode_json(summary).decode()
    checksum = 0 if run.status else checksum_of(digest_of(_Stored(run.number, run.turns, text)))
    return *astuple(row), checksum_of(digest_of(row)), text, checksum


def delete(connection: sqlite3.Connection, runs: Sequence[RunRow]) -> None:
    """Delete the summaries of runs that are being deleted."""
    if numbers := [row.number for row in runs if row.status in _SUMMARIZED]:
        connection.execute(_DELETE, _json(numbers))


def update_predecessors(connection: sqlite3.Connection, runs: Sequence[RunRow]) -> None:
    """Correct `has_later_run` of the runs that precede new or deleted ones."""
    if later := [(row.id, row.ordinal) for row in runs if row.ordinal > 1]:
        connection.execute(_UPDATE_PREDECESSORS, _json(later))


def fill(connection: sqlite3.Connection, on_damage: Callable[[], object]) -> None:
    """Summarize the journals of all open and failed runs. A damaged run gets no row."""
    for numbers in _all_numbers(connection):
        _INSERT.execute(connection, _intact_values(connection, numbers, on_damage))


def _all_numbers(connection: sqlite3.Connection) -> Iterator[list[int]]:
    for status in _SUMMARIZED:
        after = 0
        while numbers := decoded(
            _decode_numbers,
            connection.execute(_NEXT_NUMBERS, (status, after, ROWS_AT_ONCE_MAX)).fetchone(),
        ):
            yield numbers
            after = numbers[-1]


def _intact_values(
    connection: sqlite3.Connection, numbers: Sequence[int], on_damage: Callable[[], object]
) -> list[Value]:
    try:
        return _values_from_journals(connection, numbers, lambda: None)
    except (RunStoreDamaged, sqlite3.Error) as error:
        if not is_damage(error):
            raise
    if len(numbers) == 1:
        on_damage()
        return []
    return [value for one in numbers for value in _intact_values(connection, [one], on_damage)]


def read_summaries(connection: sqlite3.Connection, runs: Sequence[RunRow]) -> list[SummaryRow]:
    """Return what lists show of each run. Raises `RunStoreDamaged` (RS-7)."""
    rows = _stored_rows(connection, runs)
    return [rows.get(run.number) or _implied_row(run) for run in runs]


def _stored_rows(connection: sqlite3.Connection, runs: Sequence[RunRow]) -> dict[int, SummaryRow]:
    rows: dict[int, SummaryRow] = {}
    found = connection.execute(_READ_ROWS, _json(run.number for run in runs)).fetchone()
    for row, checksum in decoded(_decode_rows, found):
        if checksum_of(digest_of(row)) != checksum:
            raise RunStoreDamaged(f"the summary of run number {row.number} is damaged")
        rows[row.number] = row
    return rows


def _implied_row(run: RunRow) -> SummaryRow:
    return SummaryRow(run.number, run.workflow, "" if run.status else _implied_state(run).value)


def _implied_state(run: RunRow) -> OpenState:
    """Return the state of an open run that has no row. `IMPLIED_STATE` says the same in SQL."""
    return OpenState.ACTIVE if run.awake and run.turns > 1 else OpenState.WAITING


def check_summaries(
    connection: sqlite3.Connection,
    after: int,
    runs: Sequence[tuple[RunRow, bytes]],
    pause: Callable[[], None],
) -> None:
    """Compare the summaries of the runs that follow `after` with their journals (RS-22).

    Raises `RunStoreDamaged`.
    """
    stored = read_summaries(connection, [run for run, _ in runs])
    for (run, turns), row in paced(zip(runs, stored, strict=True), pause):
        wanted = SummaryRow(run.number, run.workflow)
        if run.status in _SUMMARIZED:
            wanted = _row(run, _summary_of(run, turns, pause))
        if row != wanted:
            raise RunStoreDamaged(f"the summary of run {run.id}/{run.ordinal} is wrong")
    lost = connection.execute(_WRONGLY_INDEXED, (after, runs[-1][0].number)).fetchone()
    if lost is not None:
        raise RunStoreDamaged(f"the summary of run number {lost[0]} is not indexed correctly")

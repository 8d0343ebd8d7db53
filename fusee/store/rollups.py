"""Maintain the rollups: derived tables of counts, which spare pages from reading runs (RU-1).

`totals` and `activity` follow the rows of `runs`. They are counted in Python, once for a whole
transaction, because a trigger would run for every row. `state_counts` and `problems` follow
`summaries` through triggers, which do nothing for a run that is active or waiting.
"""

import sqlite3
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection.fold import Change, RunRow, no_pause
from fusee.engine.reports.page_types import DURATION_BOUNDS_US, PERIODS
from fusee.record.kinds import Status
from fusee.store.failures import is_damage
from fusee.store.row_packer import RowPacker, Value
from fusee.store.rows import decoded
from fusee.store.sqlite_version import STRICT_WITHOUT_ROWID

STARTED = 0
"""The `status` under which the rollups count starts."""
DISMISSED_STATE = "dismissed"
"""The `state` under which `problems` counts the failed runs that are dismissed."""
FILL_RUNS = 10_000
"""How many runs `fill` counts at a time."""
_COMPLETED = int(Status.COMPLETED)
_MINUTE_US = 60_000_000
INTERVALS_KEPT = 2 * max(period.intervals for period in PERIODS.values())
"""Counted back from the newest, which a worker whose clock is ahead may have written."""

_GROUP = "state, workflow, step, error_type"
_PROBLEM_KEY = f"depth, {_GROUP}, error_pattern, error_text"
_IS_PROBLEM = "({row}.state = 'retrying' OR {row}.state = '' AND {row}.has_later_run = 0)"
_HAS_RARE_STATE = "{row}.state NOT IN ('', 'active', 'waiting')"
_COUNT_STATE = """
    INSERT INTO state_counts SELECT workflow, version, {row}.state, {sign} FROM runs
    WHERE number = {row}.number
    ON CONFLICT (workflow, version, state) DO UPDATE SET count = count + excluded.count;
"""
_OF_PROBLEM = (
    f"iif({{row}}.is_dismissed, '{DISMISSED_STATE}', {{row}}.state),"
    " {row}.workflow, {row}.step, {row}.error_type"
)
_COUNT_PROBLEM = f"""
    INSERT INTO problems VALUES
        (0, {_OF_PROBLEM}, '', '', {{sign}}),
        (1, {_OF_PROBLEM}, {{row}}.error_pattern, '', {{sign}}),
        (2, {_OF_PROBLEM}, {{row}}.error_pattern, {{row}}.error_text, {{sign}})
    ON CONFLICT ({_PROBLEM_KEY}) DO UPDATE SET count = count + excluded.count;
"""


def _trigger(name: str, event: str, row: str, condition: str, body: str) -> str:
    """Return a trigger that adds the "new" row of `summaries`, or subtracts the "old" one."""
    text = f"CREATE TRIGGER {name} AFTER {event} ON summaries WHEN {condition} BEGIN {body} END"
    return text.format(row=row, sign=1 if row == "new" else -1)


RARE_STATES = f"""(
    SELECT one.number AS number, runs.workflow AS workflow, version, state
    FROM summaries AS one CROSS JOIN runs USING (number) WHERE {_HAS_RARE_STATE.format(row="one")}
)"""
PROBLEM_RUNS = f"(SELECT * FROM summaries NOT INDEXED WHERE {_IS_PROBLEM.format(row='summaries')})"
PROBLEM_COLUMNS = f"{_OF_PROBLEM.format(row='one')}, error_pattern, error_text"
"""These three select what the triggers count, for `rollup_check`."""

KEYS = {
    "totals": "workflow, version, status",
    "activity": "interval_s, interval, workflow, status, bin",
    "state_counts": "workflow, version, state",
    "problems": _PROBLEM_KEY,
}
NAMES = tuple(KEYS)
SCHEMA = (
    f"""CREATE TABLE totals (
    workflow TEXT NOT NULL,
    version TEXT NOT NULL,
    status INTEGER NOT NULL,
    count INTEGER NOT NULL,
    PRIMARY KEY (workflow, version, status)
) {STRICT_WITHOUT_ROWID}""",
    f"""CREATE TABLE activity (
    interval_s INTEGER NOT NULL, -- One of {[period.interval_s for period in PERIODS.values()]}.
    interval INTEGER NOT NULL, -- Counted from 1970.
    workflow TEXT NOT NULL,
    status INTEGER NOT NULL,
    bin INTEGER NOT NULL, -- For completed runs, by the bounds {DURATION_BOUNDS_US}.
    count INTEGER NOT NULL,
    PRIMARY KEY (interval_s, interval, workflow, status, bin)
) {STRICT_WITHOUT_ROWID}""",
    f"""CREATE TRIGGER drop_old_activity AFTER INSERT ON activity BEGIN
    DELETE FROM activity
    WHERE interval_s = new.interval_s AND interval < new.interval - {INTERVALS_KEPT};
END""",
    f"""CREATE TABLE state_counts (
    workflow TEXT NOT NULL,
    version TEXT NOT NULL,
    state TEXT NOT NULL,
    count INTEGER NOT NULL,
    PRIMARY KEY (workflow, version, state)
) {STRICT_WITHOUT_ROWID}""",
    f"""CREATE TABLE problems (
    depth INTEGER NOT NULL,
    state TEXT NOT NULL,
    workflow TEXT NOT NULL,
    step TEXT NOT NULL,
    error_type TEXT NOT NULL,
    error_pattern TEXT NOT NULL,
    error_text TEXT NOT NULL,
    count INTEGER NOT NULL,
    PRIMARY KEY ({_PROBLEM_KEY})
) {STRICT_WITHOUT_ROWID}""",
    f"CREATE INDEX patterns_by_count ON problems ({_GROUP}, count, error_pattern) WHERE depth = 1",
    f"""CREATE INDEX texts_by_count ON problems ({_GROUP}, error_pattern, count, error_text)
    WHERE depth = 2""",
    f"""CREATE TRIGGER drop_empty_problem AFTER UPDATE ON problems WHEN new.count = 0 BEGIN
    DELETE FROM problems WHERE ({_PROBLEM_KEY})
        = ({", ".join(f"new.{column}" for column in _PROBLEM_KEY.split(", "))});
END""",
    _trigger("add_state", "INSERT", "new", _HAS_RARE_STATE, _COUNT_STATE),
    _trigger("drop_state", "DELETE", "old", _HAS_RARE_STATE, _COUNT_STATE),
    _trigger("add_problem", "INSERT", "new", _IS_PROBLEM, _COUNT_PROBLEM),
    _trigger("drop_problem", "DELETE", "old", _IS_PROBLEM, _COUNT_PROBLEM),
    _trigger("add_changed_problem", "UPDATE", "new", _IS_PROBLEM, _COUNT_PROBLEM),
    _trigger("drop_changed_problem", "UPDATE", "old", _IS_PROBLEM, _COUNT_PROBLEM),
)
"""The comments in `activity` make a change of its constants rebuild the tables.

`problems` counts each run three times: at depth 0 by its type of error, at depth 1 also by the
pattern of its message, and at depth 2 also by the message itself.
"""

_ADD = "DO UPDATE SET count = count + excluded.count"
_ADD_TOTALS = RowPacker(
    f"INSERT OR FAIL INTO totals {{rows}} ON CONFLICT (workflow, version, status) {_ADD}",
    4,
    (8, 250),
)
_ADD_ACTIVITY = RowPacker(
    "INSERT OR FAIL INTO activity {rows}"
    f" ON CONFLICT (interval_s, interval, workflow, status, bin) {_ADD}",
    6,
    (8, 50, 250),
)


class _Run(msgspec.Struct, array_like=True, gc=False):
    """The columns of `runs` that are counted."""

    number: int
    workflow: str
    version: str
    started_us: int
    status: int
    closed_us: int


_Kind = tuple[str, str, int, bool]
"""What is counted of some runs: their workflow, version and status, and whether their start is."""
_ByKind = defaultdict[_Kind, list["RunRow | _Run"]]
_Counts = defaultdict[tuple[Value, ...], int]

_READ_NEXT = (
    f"SELECT json_group_array(json_array({', '.join(_Run.__struct_fields__)}))"
    " FROM (SELECT * FROM runs WHERE number > ? ORDER BY number LIMIT ?)"
)
_decode_runs = msgspec.json.Decoder(list[_Run]).decode


def write(
    connection: sqlite3.Connection, changes: Sequence[Change], pause: Callable[[], None]
) -> None:
    """Count the runs that start or end in these changes."""
    kinds: _ByKind = defaultdict(list)
    for change in changes:
        run = change.row
        if not change.start or (run.status and change.journal):
            kinds[run.workflow, run.version, run.status, not change.start].append(run)
    _add(connection, _count(kinds, 1), pause)


def delete(connection: sqlite3.Connection, runs: Sequence[RunRow]) -> None:
    """Subtract runs that are being deleted."""
    _add(connection, _count(_by_kind(runs), -1))


def fill(connection: sqlite3.Connection, on_damage: Callable[[], object]) -> None:
    """Count all stored runs. In a damaged store, counting ends at the first unreadable row."""
    try:
        for counts in recount(connection, FILL_RUNS):
            _add(connection, counts)
    except (RunStoreDamaged, sqlite3.Error) as error:
        if not is_damage(error):
            raise
        on_damage()


def recount(connection: sqlite3.Connection, at_once: int) -> Iterator[tuple[_Counts, _Counts]]:
    """Yield what each page of the stored runs adds to `totals` and to `activity`."""
    after = 0
    while runs := decoded(
        _decode_runs, connection.execute(_READ_NEXT, (after, at_once)).fetchone()
    ):
        yield _count(_by_kind(runs), 1)
        after = max(after + 1, runs[-1].number)


def _by_kind(runs: Sequence[RunRow | _Run]) -> _ByKind:
    kinds: _ByKind = defaultdict(list)
    for run in runs:
        kinds[run.workflow, run.version, run.status, True].append(run)
    return kinds


def _count(kinds: _ByKind, sign: int) -> tuple[_Counts, _Counts]:
    """Count the starts and the ends of runs, for `totals` and for `activity`."""
    totals: _Counts = defaultdict(int)
    activity: _Counts = defaultdict(int)
    for (workflow, version, end, has_start), runs in kinds.items():
        for status, minute, duration, count in _events(runs, end, has_start=has_start):
            totals[workflow, version, status] += sign * count
            for seconds, _ in PERIODS.values():
                activity[seconds, minute * 60 // seconds, workflow, status, duration] += (
                    sign * count
                )
    return totals, activity


def _add(
    connection: sqlite3.Connection,
    added: tuple[_Counts, _Counts],
    pause: Callable[[], None] = no_pause,
) -> None:
    totals, activity = added
    for packer, counts in ((_ADD_TOTALS, totals), (_ADD_ACTIVITY, activity)):
        packer.execute(connection, [v for key, n in counts.items() for v in (*key, n)], pause)


def _events(
    runs: list[RunRow | _Run], status: int, *, has_start: bool
) -> Iterator[tuple[int, int, int, int]]:
    """Yield status, minute, bin and count of the starts and ends of runs that have one status."""
    if has_start:
        for minute, some in _by_minute(runs, [run.started_us for run in runs]).items():
            yield STARTED, minute, 0, len(some)
    if not status:
        return
    for minute, some in _by_minute(runs, [run.closed_us for run in runs]).items():
        if status != _COMPLETED:
            yield status, minute, 0, len(some)
            continue
        # Sorting is faster than finding the bin of each.
        durations = sorted([run.closed_us - run.started_us for run in some])
        while durations:
            longest = bisect_right(DURATION_BOUNDS_US, durations[-1])
            shorter = bisect_left(durations, DURATION_BOUNDS_US[longest - 1]) if longest else 0
            yield status, minute, longest, len(durations) - shorter
            del durations[shorter:]


def _by_minute(runs: list[RunRow | _Run], times_us: list[int]) -> dict[int, list[RunRow | _Run]]:
    first = min(times_us) // _MINUTE_US
    if first == max(times_us) // _MINUTE_US:  # As in nearly every transaction.
        return {first: runs}
    minutes: defaultdict[int, list[RunRow | _Run]] = defaultdict(list)
    for run, time_us in zip(runs, times_us, strict=True):
        minutes[time_us // _MINUTE_US].append(run)
    return minutes

"""Execute list and count queries against one store.

A list scans runs in its sort order and stops when the page is full. The executor chooses where the
scan starts, because SQLite has no statistics on attribute values. If an indexed condition matches
few runs, it fetches and sorts those. Otherwise it uses an equality, whose index is already in list
order, and failing that it scans all runs, newest first.

Each answer comes from one snapshot of the store. Use an executor from one thread at a time.
"""

import sqlite3
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from fusee.base.checksum import hash_of_id
from fusee.base.clock_corrections import NO_CORRECTIONS
from fusee.base.durations import instant, instant_us
from fusee.base.errors import BadQuery, RunStoreDamaged
from fusee.base.limits import PAGE_RUNS_MAX
from fusee.engine.projection.fold import RunRow as StoredRow
from fusee.engine.projection.idle import is_idle
from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.describe import RunListRow, RunStatus
from fusee.engine.reports.list_types import NO_CODE, HoldReasons, ListRequest, RunCount, RunPage
from fusee.engine.reports.page_types import PERIODS, Overview, PeriodName, StatusCounts
from fusee.engine.runs.run_table import ENCRYPTION_MARKER, HIDDEN_IDS
from fusee.record.attributes import DISMISSED as DISMISSED_KEY
from fusee.record.attributes import PARENT, AttributeKind, read_attributes
from fusee.record.group import decode_records, join_journal, split_journal
from fusee.record.schedules import SCHEDULE, SCHEDULE_WORKFLOW, SUMMARY
from fusee.search.cursor import Cursor, cursor_text, hash_of, read_cursor
from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Compare,
    Condition,
    IsNull,
    Not,
    Order,
    QueryField,
    Search,
    narrowed,
)
from fusee.search.group_times import in_group_time
from fusee.search.parser import parse
from fusee.search.resolve import ATTEMPT, DISMISSED, HAS_LATER_RUN, STATE, resolve
from fusee.search.tokenizer import bad
from fusee.store.failures import is_damage, unreadable
from fusee.store.rows import check_row, journals_of, last_expiry_us, read_transaction
from fusee.store.run_builds import read_builds
from fusee.store.search.held import HeldNumbers, Window, held_table
from fusee.store.search.hold_counts import count_holds
from fusee.store.search.overview import RollupReader
from fusee.store.search.sql import (
    CODE,
    COMPUTED,
    STATUSES,
    WHY_HELD,
    Sql,
    begins_at_number,
    joined,
    numbers,
    parameter,
    sql,
    undismissed_failures,
    where,
)
from fusee.store.sqlite_version import MATERIALIZED
from fusee.store.summaries import LATER_RUN_EXISTS, SummaryRow, read_summaries

RARE_RUNS = 1_000
"""A condition is selective below this many runs, which take milliseconds to fetch and sort."""
KEYS_MAX = 1_000
"""The most attribute names that are searched for a suggestion after a typo."""

_COLUMNS = Sql(", ".join(f"runs.{name}" for name in (*StoredRow.__struct_fields__, "checksum")))
_WORDS = {number: RunStatus(word) for word, number in STATUSES.items()}
_ID_COLUMN = StoredRow.__struct_fields__.index("id")
_WORKFLOW = QueryField("workflow")
_HELD = QueryField("held")
_GROUPS = {
    "status": "runs.status",
    "workflow": "runs.workflow",
    "version": "runs.version",
    "held": WHY_HELD,
    **COMPUTED,
    ATTEMPT: f"CAST({COMPUTED[ATTEMPT]} AS TEXT)",
    DISMISSED: f"iif({COMPUTED[DISMISSED]}, 'true', 'false')",
    HAS_LATER_RUN: f"iif({LATER_RUN_EXISTS}, 'true', 'false')",
}
_WITH_LATER_RUN = (
    "SELECT json_group_array(number) FROM runs"
    f" WHERE number IN (SELECT value FROM json_each(?)) AND {LATER_RUN_EXISTS}"
)
_OPEN_RUNS_OF = (
    "SELECT runs.id, ordinal FROM json_each(?) CROSS JOIN runs ON runs.id = value AND +status = 0"
)
_encode_json = msgspec.json.Encoder().encode


class _Keys(Mapping[str, frozenset[AttributeKind]]):
    """The attributes that any run has, with their kinds. Each look-up uses an index."""

    def __init__(self, connection: sqlite3.Connection, declared: Mapping[str, int]) -> None:
        self._execute = connection.execute
        self._declared = {**declared, PARENT: AttributeKind.TEXT, SCHEDULE: AttributeKind.TEXT}
        self.asked: dict[str, AttributeKind] = {}
        """The attributes that were looked up, each with one of its kinds."""

    def __getitem__(self, name: str) -> frozenset[AttributeKind]:
        found = self._execute(
            "SELECT value FROM json_each(?) AS kinds WHERE EXISTS"
            " (SELECT 1 FROM attributes WHERE key = ? AND kind = kinds.value)",
            (_encode_json(list(AttributeKind)).decode(), name),
        ).fetchall()
        kinds = frozenset(AttributeKind(kind) for (kind,) in found or [(self._declared[name],)])
        self.asked[name] = min(kinds)
        return kinds

    def assume(self, name: str) -> None:
        """Give an attribute a kind, in case no run has it."""
        self._declared.setdefault(name, AttributeKind.NUMBER)

    def __iter__(self) -> Iterator[str]:
        found = self._execute(
            "WITH RECURSIVE names (name) AS (SELECT min(key) FROM attributes UNION ALL"
            " SELECT (SELECT min(key) FROM attributes WHERE key > name) FROM names"
            " WHERE name IS NOT NULL)"
            " SELECT name FROM names WHERE name IS NOT NULL LIMIT ?",
            (KEYS_MAX,),
        )
        stored = (name for (name,) in found.fetchall() if name not in (SUMMARY, DISMISSED_KEY))
        return iter(dict.fromkeys((*stored, *self._declared)))

    def __len__(self) -> int:
        return len(list(iter(self)))


class _Start(NamedTuple):
    """The starting point of a scan: a SELECT of run numbers."""

    numbers: Sql
    is_rare: bool


# `totals` counts the starts under the status 0, and the ends under the others.
_WORKLOADS = """
SELECT workflow, sum(iif(status = 0, count, -count)), 0 FROM totals GROUP BY workflow
UNION ALL SELECT workflow, 0, count(*) FROM runs INDEXED BY runs_awake WHERE awake = 1
    GROUP BY workflow
UNION ALL SELECT workflow, 0, count(*) FROM runs INDEXED BY runs_due
    WHERE due_us != 0 AND due_us <= ? AND awake != 1 GROUP BY workflow
"""
_AWAKE_RUNS = """
SELECT * FROM runs INDEXED BY runs_awake
WHERE awake = 1 AND status = 0 AND workflow IN (SELECT value FROM json_each(?)) LIMIT ?
"""
EXAMINED_RUNS_MAX, EXAMINED_BYTES_MAX = 20_000, 16 * 2**20
"""How much `workloads` reads to find idle runs. The other runs count as active."""
_QUEUE_SLOTS = """
SELECT queue, workflow, count(*) FROM queued_runs JOIN runs USING (number)
WHERE queue IN (SELECT queue FROM queue_sizes WHERE waiting > 0) AND is_waiting = 0
GROUP BY queue, workflow
"""


class SearchExecutor:
    """Lists and counts runs."""

    def __init__(
        self,
        connection: sqlite3.Connection,
        rare_runs: int = RARE_RUNS,
        *,
        code: Sequence[tuple[str, str]] | None = None,
        on_damage: Callable[[], object] = lambda: None,
    ) -> None:
        """`code` lists the registered workflows with their versions; None if they are unknown.

        `on_damage` is called when the database proves to be damaged (RS-13).
        """
        self.code = code
        self.corrections = NO_CORRECTIONS
        """The store and every `now_us` have group times. Queries and answers have real times."""
        self._connection = connection
        self._on_damage = on_damage
        self._rare_runs = rare_runs
        self._held: HoldReasons = {}
        """The rows of the table `held` for the next statements."""
        self._held_numbers = HeldNumbers(connection)

    def find(self, wanted: ListRequest, held: HoldReasons, now_us: int) -> RunPage:
        """Return one page of a list. Raises `BadQuery`."""
        if not 1 <= wanted.limit <= PAGE_RUNS_MAX:
            raise BadQuery(f"a page of a list has 1 to {PAGE_RUNS_MAX} runs")
        search = parse(wanted.query)
        if search.group is not None:
            raise bad(
                wanted.query, search.group.at, "a list cannot use GROUP BY; count runs instead"
            )
        cursor = None if wanted.cursor is None else read_cursor(wanted.cursor, search)
        declared = wanted.keys
        if cursor is not None:
            now_us, declared = cursor.now_us, {**cursor.keys, **declared}
        with self._read_transaction():
            keys = _Keys(self._connection, declared)
            resolved = self._resolve(search, wanted.query, keys, now_us)
            found: list[tuple[Any, ...]] = []
            hidden_count = len(self._hidden_numbers())
            for leg in self._legs(resolved, keys, cursor, held, wanted.limit + 1 + hidden_count):
                left = wanted.limit + 1 + hidden_count - len(found)
                page = self._execute(sql("{} LIMIT {}", leg, parameter(left)))
                found += (values for values in page if values[_ID_COLUMN] not in HIDDEN_IDS)
                if len(found) > wanted.limit:
                    break
            rows = self._rows([values[:-2] for values in found[: wanted.limit]], held)
        next_cursor = None
        if len(found) > wanted.limit:
            *_, number, value = found[wanted.limit - 1]
            next_cursor = cursor_text(Cursor(hash_of(search), now_us, number, value, keys.asked))
        return RunPage(rows, next_cursor)

    def count(self, wanted: ListRequest, held: HoldReasons, now_us: int) -> RunCount:
        """Count runs. Raises `BadQuery`."""
        search = parse(wanted.query)
        if search.order is not None:
            raise bad(
                wanted.query,
                search.order.field.at,
                "a count cannot use ORDER BY; remove it, or use GROUP BY",
            )
        with self._read_transaction():
            keys = _Keys(self._connection, wanted.keys)
            resolved = self._resolve(search, wanted.query, keys, now_us)
            self._held = held
            hidden: Counter[Any] = Counter()
            if (schedules := self._hidden_schedules(resolved)) is not None:
                # Subtracting them lets the main count use the same index as without schedules.
                parts = schedules.conditions if isinstance(schedules, All) else (schedules,)
                hidden = self._counts(narrowed(resolved, parts))
            counts = self._counts(resolved) - hidden
        if search.group is None:
            return RunCount(counts.total())
        if search.group.name == "status":
            return RunCount(counts.total(), {str(_WORDS[key]): n for key, n in counts.items()})
        return RunCount(counts.total(), dict(counts))

    def count_statuses(
        self, query: str, up_to: int | None, held: HoldReasons, now_us: int
    ) -> StatusCounts:
        """Count the runs of a list's query by status, state and hold. Raises `BadQuery`.

        The rollups have the counts of all runs, and of one workflow. For any other query, only the
        newest `up_to` runs are counted.
        """
        search = parse(query)
        with self._read_transaction():
            resolved = self._resolve(search, query, _Keys(self._connection, {}), now_us)
            rollups = self._rollups(held)
            match resolved.where:
                case None:
                    return rollups.counts(None)
                case Compare(field, "=", str(workflow)) if field == _WORKFLOW:
                    return rollups.counts(workflow)
                case _:
                    groups = self._newest_by_status(resolved, up_to)
        statuses: Counter[str] = Counter()
        states: Counter[str] = Counter()
        reasons: Counter[str] = Counter()
        for status, state, reason, count in groups:
            statuses[str(_WORDS[status])] += count
            if state is not None:
                states[state] += count
            if reason is not None:
                reasons[reason] += count
        partial = list(STATUSES) if statuses.total() == up_to else []
        return StatusCounts(
            dict(statuses), dict(reasons), partial, dict(states), rollups.workflows()
        )

    def overview(
        self,
        period: PeriodName,
        first: str,
        held: HoldReasons,
        now_us: int,
    ) -> Overview:
        """Return the open problems, and the activity of the workflows from the name `first` on."""
        with self._read_transaction():
            found = self._rollups(held).overview(
                PERIODS[period],
                first,
                now_us,
                is_encrypted=self.is_encrypted(),
            )
        since = instant(instant_us(found.since) - self.corrections.offset_us)
        return msgspec.structs.replace(found, since=since)

    def _rollups(self, held: HoldReasons) -> RollupReader:
        self._held = held
        return RollupReader(self._execute, self.code)

    def _newest_by_status(
        self, search: Search, up_to: int | None
    ) -> list[tuple[int, str | None, str | None, int]]:
        """Return status, state, hold and count of each group among the newest matching runs."""
        start = self._start(search.where)
        tests: list[Condition] = [Compare(QueryField("id"), "!=", hidden) for hidden in HIDDEN_IDS]
        if (schedules := self._hidden_schedules(search)) is not None:
            tests.append(Not(schedules))
        newest = _by_number(narrowed(search, tests).where, start, None, is_descending=True)
        pattern = (
            f"SELECT runs.status, {COMPUTED[STATE]}, iif(runs.status = 0, {WHY_HELD}, NULL),"
            " count(*) FROM ({} LIMIT {}) AS runs GROUP BY 1, 2, 3"
        )
        return self._execute(sql(pattern, newest, parameter(up_to or -1)))

    def open_code(self) -> list[tuple[int, str, str]]:
        """Return each combination of shard, workflow and version among the open runs."""
        with self._read_transaction():
            query = "SELECT DISTINCT shard, workflow, version FROM runs WHERE status = 0"
            return self._connection.execute(query).fetchall()

    def workloads(self, now_us: int, unserved: Sequence[str]) -> list[tuple[str, int, int]]:
        """Return workflows, each with a term of its open runs and one of its active or due ones.

        No worker parks the idle runs of the workflows in `unserved`, so they are subtracted.
        """
        with self._read_transaction():
            found = self._connection.execute(_WORKLOADS, (now_us,)).fetchall()
            idle = Counter(self._idle_runs(unserved, now_us) if unserved else ())
        return found + [(workflow, 0, -count) for workflow, count in idle.items()]

    def _idle_runs(self, workflows: Sequence[str], now_us: int) -> Iterator[str]:
        """Yield the workflow of each run that is idle and not parked."""
        names, left_bytes = msgspec.json.encode(workflows).decode(), EXAMINED_BYTES_MAX
        for row, journal in journals_of(self._connection, _AWAKE_RUNS, (names, EXAMINED_RUNS_MAX)):
            if (left_bytes := left_bytes - len(journal)) < 0:
                return
            turns = split_journal(join_journal(row.turns, journal))
            with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # A worker reports damage.
                if is_idle((one for turn in turns for one in decode_records(turn)), now_us):
                    yield row.workflow

    def queue_slots(self) -> list[tuple[str, str, int]]:
        """Return how many slots each workflow holds in each queue in which runs wait."""
        with self._read_transaction():
            return self._connection.execute(_QUEUE_SLOTS).fetchall()

    def last_expiry_us(self, closed_until_us: int) -> int:
        """Return the last expiry of the runs that had closed by a group time, or 0."""
        with self._read_transaction():
            return last_expiry_us(self._connection, closed_until_us)

    def is_encrypted(self) -> bool:
        """Return whether the directory encrypts payloads, so that the store knows no errors."""
        marker = parameter(hash_of_id(ENCRYPTION_MARKER))
        return bool(self._execute(sql("SELECT 1 FROM gone WHERE id_hash = {}", marker)))

    def interrupt(self) -> None:
        """Interrupt the running query, which then raises. Any thread may call this."""
        # The connection may be closed. An error would replace the cancellation of the caller.
        with suppress(sqlite3.ProgrammingError):
            self._connection.interrupt()

    def close(self) -> None:
        """Close the connection."""
        with suppress(sqlite3.ProgrammingError):  # In memory, the store has already closed it.
            # A pending interrupt lasts until the next statement, and would leave the WAL behind.
            self._connection.execute("SELECT 1")
        self._connection.close()

    # ------------------------------------------------------------ internals

    @contextmanager
    def _read_transaction(self) -> Generator[None]:
        try:
            with read_transaction(self._connection):
                yield
        except (sqlite3.Error, RunStoreDamaged) as error:
            if is_damage(error):
                self._on_damage()
            if isinstance(error, RunStoreDamaged):
                raise
            raise unreadable(error) from error

    def _resolve(self, search: Search, query: str, keys: _Keys, now_us: int) -> Search:
        states = tuple(state.value for state in OpenState)
        resolved = resolve(
            search,
            query,
            keys,
            tuple(STATUSES),
            self.corrections.real_us(now_us),
            states=states,
            is_encrypted=self.is_encrypted,
        )
        if resolved.order is not None:
            keys.assume(resolved.order.field.name)
        return in_group_time(resolved, self.corrections)

    def _execute(self, statement: Sql) -> list[Any]:
        if _reads_held(statement):
            pattern = (
                f"WITH held (number, reason) AS {MATERIALIZED},"
                f" code (workflow, version) AS {MATERIALIZED} {{}}"
            )
            code = Sql(CODE, (_encode_json(self.code).decode(),))
            statement = sql(pattern, held_table(self._held), code, statement)
        return self._connection.execute(*statement).fetchall()

    def _legs(
        self, search: Search, keys: _Keys, cursor: Cursor | None, held: HoldReasons, size: int
    ) -> Iterator[Sql]:
        """Yield the statements of a page of `size` rows, in order. Execute each before the next."""
        shown = search
        if (schedules := self._hidden_schedules(search)) is not None:
            shown = narrowed(search, [Not(schedules)])
        start = None
        if (named := _named_ids(search.where)) is not None:
            # The cost must not depend on other runs: a bulk call asks this often (BK-3).
            held, start = self._holds_of(named, held), self._start(named)
        order = search.order
        if order is not None and order.field.name != "started":
            self._held = held
            start = start or self._start(search.where)
            yield from _sorted_legs(shown.where, order, start, keys, cursor)
            return
        is_descending = order is None or order.descending
        after = None if cursor is None else cursor.number
        windows: Iterable[Window] = [Window(held)]
        size = max(size, self._rare_runs)  # With fewer, the holds would seem to be rare.
        if len(held) > size and shown.where is not None and _reads_held(where(shown.where)):
            windows = self._held_numbers.windows(held, after, size, is_descending=is_descending)
        for nth, (holds, last) in enumerate(windows):
            self._held = holds
            if nth == 0:
                start = start or self._start(search.where)
            yield _by_number(shown.where, start, after, last, is_descending=is_descending)
            after = last

    def _holds_of(self, named: Among, held: HoldReasons) -> HoldReasons:
        """Return the holds of the runs with these IDs."""
        if len(held) <= len(named.values):
            return held
        runs = self._execute(Sql(_OPEN_RUNS_OF, (_encode_json(named.values).decode(),)))
        return {run: held[run] for run in runs if run in held}

    def _hidden_schedules(self, search: Search) -> Condition | None:
        """Return a condition for the runs of schedules that a query leaves out, if any (SC-6).

        A query about holds sees the schedules that are held, because they need an operator too.
        """
        tests = search.where.conditions if isinstance(search.where, All) else (search.where,)
        wanted = _WORKFLOW.name, "=", SCHEDULE_WORKFLOW
        if any(isinstance(t, Compare) and (t.field.name, t.how, t.value) == wanted for t in tests):
            return None
        one = sql("SELECT 1 FROM runs WHERE workflow = {} LIMIT 1", parameter(SCHEDULE_WORKFLOW))
        if not self._execute(one):
            return None
        is_schedule = Compare(_WORKFLOW, "=", SCHEDULE_WORKFLOW)
        return All((is_schedule, IsNull(_HELD))) if _tests_held(search.where) else is_schedule

    def _hidden_numbers(self) -> list[int]:
        """Return the row numbers of the runs that the engine keeps for itself."""
        ids = joined(", ", [parameter(one) for one in HIDDEN_IDS])
        return [n for (n,) in self._execute(sql("SELECT number FROM runs WHERE id IN ({})", ids))]

    def _counts(self, resolved: Search) -> Counter[Any]:
        """Count the matching runs by group. Without `GROUP BY`, there is one group."""
        if (groups := count_holds(resolved, lambda: self._rollups(self._held))) is not None:
            return groups
        start = self._start(resolved.where)
        runs = Sql("runs") if start is None else _joined_source(start)
        if start is None and begins_at_number(resolved.where):
            # Otherwise SQLite would scan all of a smaller index.
            runs = Sql("runs NOT INDEXED")
        tests = [] if resolved.where is None else [where(resolved.where)]
        if hidden := self._hidden_numbers():
            numbers = joined(", ", [parameter(number) for number in hidden])
            tests.append(sql("+runs.number NOT IN ({})", numbers))
        if tests:
            runs = sql("{} WHERE ({})", runs, joined(") AND (", tests))
        if resolved.group is None:
            pattern = "SELECT NULL, count(*) FROM {}"
        else:
            pattern = f"SELECT {_GROUPS[resolved.group.name]}, count(*) FROM {{}} GROUP BY 1"
        return Counter(dict(self._execute(sql(pattern, runs))))

    def _start(self, condition: Condition | None) -> _Start | None:
        """Choose the indexed condition from which the scan starts."""
        tests = condition.conditions if isinstance(condition, All) else (condition,)
        starts = [found for test in tests if test is not None and (found := numbers(test))]
        if (undismissed := undismissed_failures(tests)) is not None:
            starts.append((undismissed, False))
        if not starts:
            return None
        counted = "(SELECT count(*) FROM ({} LIMIT {}))"
        counts = (sql(counted, start, parameter(self._rare_runs)) for start, _ in starts)
        ((*how_many,),) = self._execute(sql("SELECT {}", joined(", ", counts)))
        fewest = min(how_many)
        if fewest < self._rare_runs:
            found, _ = starts[how_many.index(fewest)]
            return _Start(sql("SELECT DISTINCT number FROM ({})", found), is_rare=True)
        in_order = [start for start, is_in_order in starts if is_in_order]
        return _Start(in_order[0], is_rare=False) if in_order else None

    def _rows(self, found: Sequence[tuple[Any, ...]], held: HoldReasons) -> list[RunListRow]:
        runs = [StoredRow(*values[:-1]) for values in found]
        for run, values in zip(runs, found, strict=True):
            check_row(run, values[-1])
        asked = _encode_json([run.number for run in runs]).decode()
        ((numbers,),) = self._execute(Sql(_WITH_LATER_RUN, (asked,)))
        followed = msgspec.json.decode(numbers, type=set[int])
        summaries = read_summaries(self._connection, runs)
        builds = read_builds(self._connection, [run.number for run in runs])
        if self.is_encrypted():  # The errors from before it was turned on are left out too.
            summaries = [replace(one, error_type="", error_text="") for one in summaries]
        return [
            self._row(
                run, summary, held, builds.get(run.number), has_later_run=run.number in followed
            )
            for run, summary in zip(runs, summaries, strict=True)
        ]

    def _row(
        self,
        row: StoredRow,
        summary: SummaryRow,
        held: HoldReasons,
        build: str | None,
        *,
        has_later_run: bool,
    ) -> RunListRow:
        lacks_code = self.code is not None and (row.workflow, row.version) not in self.code
        reason = state = None
        if not row.status:
            reason = held.get((row.id, row.ordinal), NO_CODE if lacks_code else None)
            state = OpenState(summary.state) if reason is None else OpenState.HELD
        return RunListRow(
            row.id,
            row.ordinal,
            row.workflow,
            row.version,
            _WORDS[row.status],
            reason,
            instant(self.corrections.real_us(row.started_us)),
            instant(self.corrections.real_us(row.closed_us)) if row.closed_us else None,
            read_attributes(row.search),
            state,
            summary.step or None,
            summary.attempt or None,
            ": ".join(filter(None, (summary.error_type, summary.error_text))) or None,
            summary.error_type or None,
            has_later_run,
            build,
        )


def _named_ids(condition: Condition | None) -> Among | None:
    """Return the test `id IN (...)` that every matching run must pass, if there is one."""
    tests = condition.conditions if isinstance(condition, All) else (condition,)
    return next((one for one in tests if isinstance(one, Among) and one.field.name == "id"), None)


def _tests_held(condition: Condition | None) -> bool:
    """Return whether a condition uses the field `held`, or names that state."""
    if isinstance(condition, All | AnyOf):
        return any(map(_tests_held, condition.conditions))
    if isinstance(condition, Not):
        return _tests_held(condition.condition)
    if isinstance(condition, Compare | Among) and condition.field.name == STATE:
        states = condition.values if isinstance(condition, Among) else (condition.value,)
        return OpenState.HELD in states
    return condition is not None and condition.field == _HELD


def _reads_held(statement: Sql) -> bool:
    return " held" in statement.text  # Safe, because the SQL text never contains user input.


def _joined_source(start: _Start) -> Sql:
    return sql("({}) AS start CROSS JOIN runs ON runs.number = start.number", start.numbers)


def _sorted_legs(
    condition: Condition | None,
    order: Order,
    start: _Start | None,
    keys: _Keys,
    cursor: Cursor | None,
) -> Iterator[Sql]:
    """Yield the statements of a list that is sorted by a value. Runs without one come last."""
    if cursor is None or cursor.value is not None:
        yield _by_value(condition, order, start, keys, cursor)
        cursor = None
    has_none = IsNull(order.field)
    rest = has_none if condition is None else All((condition, has_none))
    yield _by_number(rest, start, None if cursor is None else cursor.number, is_descending=True)


def _by_number(
    condition: Condition | None,
    start: _Start | None,
    after: int | None,
    last: int | None = None,
    *,
    is_descending: bool,
) -> Sql:
    """Return the scan that begins after the number `after`, and ends with the number `last`."""
    source, number = Sql("runs NOT INDEXED"), "runs.number"
    if start is not None:
        source, number = _joined_source(start), "start.number"
    tests = [] if condition is None else [where(condition)]
    if after is not None:
        tests.append(sql(f"{number} {'<' if is_descending else '>'} {{}}", parameter(after)))
    if last is not None:
        tests.append(sql(f"{number} {'>=' if is_descending else '<='} {{}}", parameter(last)))
    return sql(
        f"SELECT {{}}, {number}, NULL FROM {{}} WHERE {{}}"
        f" ORDER BY {number} {'DESC' if is_descending else ''}",
        _COLUMNS,
        source,
        joined(" AND ", tests) if tests else Sql("true"),
    )


def _by_value(
    condition: Condition | None,
    order: Order,
    start: _Start | None,
    keys: _Keys,
    cursor: Cursor | None,
) -> Sql:
    name = order.field.name
    if name == "closed":
        valued = Sql("SELECT closed_us AS value, number FROM runs WHERE closed_us > 0")
    else:
        (kind,) = keys[name]
        pattern = "SELECT value, number FROM attributes WHERE key = {} AND kind = {}"
        valued = sql(pattern, parameter(name), parameter(int(kind)))
    source = sql("({}) AS sorted", valued)
    if start is not None and start.is_rare:
        pattern = "({}) AS start CROSS JOIN {} ON sorted.number = start.number"
        source = sql(pattern, start.numbers, source)
    tests = [] if condition is None else [where(condition)]
    if cursor is not None:
        how = "<" if order.descending else ">"
        place = parameter(cursor.value), parameter(cursor.number)
        tests.append(sql(f"(sorted.value, sorted.number) {how} ({{}}, {{}})", *place))
    direction = "DESC" if order.descending else ""
    return sql(
        "SELECT {}, sorted.number, sorted.value FROM {} CROSS JOIN runs"
        " ON runs.number = sorted.number WHERE {}"
        f" ORDER BY sorted.value {direction}, sorted.number {direction}",
        _COLUMNS,
        source,
        joined(" AND ", tests) if tests else Sql("true"),
    )

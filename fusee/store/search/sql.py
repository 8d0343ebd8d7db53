"""Translate a query to SQL. Values are always parameters, so the text contains no user input.

`Sql` is a fragment of text with the parameters of its placeholders, in order. Only `sql` combines
fragments.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Literal, NamedTuple, cast

from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.list_types import NO_CODE
from fusee.record.attributes import AttributeKind
from fusee.record.kinds import Status
from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Between,
    Compare,
    Condition,
    Contains,
    Instant,
    IsNull,
    Not,
    QueryField,
    StartsWith,
    Test,
    Value,
)
from fusee.search.resolve import (
    ATTEMPT,
    BUILD,
    DISMISSED,
    ERROR,
    ERROR_PATTERN,
    ERROR_TYPE,
    FIELDS,
    HAS_LATER_RUN,
    HELD,
    QUEUE,
    STATE,
    STEP,
    kind_of,
)
from fusee.store.summaries import IMPLIED_STATE, LATER_RUN_EXISTS


class Sql(NamedTuple):
    """A piece of SQL and its parameters."""

    text: str
    values: tuple[object, ...] = ()


def sql(pattern: str, *pieces: Sql) -> Sql:
    """Return a pattern whose `{}` are filled with pieces."""
    text = pattern.format(*(piece.text for piece in pieces))
    return Sql(text, tuple(value for piece in pieces for value in piece.values))


def joined(separator: str, pieces: Iterable[Sql]) -> Sql:
    """Return pieces with a text between them."""
    pieces = list(pieces)
    return sql(separator.join(["{}"] * len(pieces)), *pieces)


def parameter(value: object) -> Sql:
    """Return a value as SQLite compares it."""
    return Sql("?", (value.at_us if isinstance(value, Instant) else value,))


STATUSES = {
    "running" if status is Status.RUNNING else status.name.lower(): int(status) for status in Status
}
"""Maps the status names of the query language to the stored numbers."""

HELD_RUNS = """
SELECT runs.number, json_extract(value, '$[2]') FROM json_each(?) CROSS JOIN runs
ON runs.id = json_extract(value, '$[0]') AND ordinal = json_extract(value, '$[1]') AND +status = 0
"""
"""The table `held` (number, reason).

Only the engine knows which runs are held, so they are passed as JSON: [[id, ordinal, reason], ...].
"""
CODE = "SELECT json_extract(value, '$[0]'), json_extract(value, '$[1]') FROM json_each(?)"
"""The table `code` (workflow, version) of registered workflows, also passed as JSON.

If they are unknown, the JSON is null. That yields one row of NULLs, so no run counts as lacking
code.
"""
_LACKS_CODE = (
    "(runs.status = 0 AND ((runs.workflow, runs.version) IN code) IS false"
    " AND runs.number NOT IN (SELECT number FROM held))"
)
"""Matches a run without registered code that is parked, so that the engine has not held it yet."""
_NO_CODE = f"'{NO_CODE}'"
_ANY_LACKS_CODE = """
SELECT 1 FROM totals AS total
WHERE total.workflow != '' AND ((total.workflow, total.version) IN code) IS false
GROUP BY total.workflow, total.version HAVING sum(iif(total.status = 0, count, -count)) > 0 LIMIT 1
"""
"""Has a row if any open run lacks code. Usually none does, and no run needs to be read."""
_WITHOUT_CODE = f"SELECT number FROM ({_ANY_LACKS_CODE}) CROSS JOIN runs WHERE {_LACKS_CODE}"
WHY_HELD = (
    f"iif({_LACKS_CODE}, {_NO_CODE}, (SELECT reason FROM held WHERE held.number = runs.number))"
)
_HELD_NUMBERS = f"SELECT number FROM held UNION ALL {_WITHOUT_CODE}"

_SUMMARY_COLUMNS = {
    ATTEMPT: ("attempt", "attempt != 0"),
    STEP: ("step", "step != ''"),
    ERROR_TYPE: ("error_type", "error_type != ''"),
    ERROR_PATTERN: ("error_pattern", "error_pattern != ''"),
    ERROR: ("(error_type || iif(error_text = '', '', ': ' || error_text))", "error_type != ''"),
}
"""For each field that `summaries` has: its value, and the condition for having one."""
_OF_SUMMARY = "FROM summaries WHERE summaries.number = runs.number"
COMPUTED = {
    STATE: (
        "CASE WHEN runs.status != 0 THEN NULL"
        f" WHEN runs.number IN (SELECT number FROM held) OR {_LACKS_CODE} THEN '{OpenState.HELD}'"
        f" ELSE coalesce((SELECT state {_OF_SUMMARY}), {IMPLIED_STATE}) END"
    ),
    HAS_LATER_RUN: f"({LATER_RUN_EXISTS})",
    DISMISSED: f"EXISTS (SELECT 1 {_OF_SUMMARY} AND is_dismissed)",
    BUILD: "(SELECT build FROM run_builds WHERE run_builds.number = runs.number)",
    QUEUE: "(SELECT queue FROM queued_runs WHERE queued_runs.number = runs.number)",
    **{
        name: f"(SELECT {value} {_OF_SUMMARY} AND {has_one})"
        for name, (value, has_one) in _SUMMARY_COLUMNS.items()
    },
}
"""The values of the fields that are not columns, for a row of `runs`. NULL stands for none."""
_WITHOUT_SUMMARY: dict[Value, str] = {
    OpenState.HELD: _HELD_NUMBERS,
    OpenState.ACTIVE: "SELECT number FROM runs WHERE awake = 1",
    OpenState.WAITING: "SELECT number FROM runs WHERE status = 0",
}
"""The candidates for the states that the index of `summaries` does not find."""

_IS_HELD = Not(IsNull(QueryField(HELD)))
_IS_OPEN = IsNull(QueryField("closed"))
_IS_FAILED = Compare(QueryField("status"), "=", "failed")
_BEGAN = """(SELECT started_us >= at_us FROM runs WHERE number >= (low + high) / 2
        ORDER BY number LIMIT 1)"""
_FIRST_SINCE = f"""(
    WITH RECURSIVE half (low, high, at_us) AS (
        SELECT 1, (SELECT max(number) + 1 FROM runs), {{}}
        UNION ALL
        SELECT
            iif({_BEGAN}, low, (low + high) / 2 + 1),
            iif({_BEGAN}, (low + high) / 2, high),
            at_us
        FROM half WHERE low < high
    ) SELECT low FROM half WHERE low = high
)"""
"""The number of the first run that started at or after a given time.

Numbers and start times rise together (FR-1), so a binary search finds it without an index on the
start time.
"""

_COLUMNS = {
    "id": "runs.id",
    "run": "runs.ordinal",
    "workflow": "runs.workflow",
    "version": "runs.version",
    "status": "runs.status",
}
_INDEXED = ("id", "workflow", "status")


def where(condition: Condition) -> Sql:
    """Return the SQL condition on a row of `runs`. It never evaluates to NULL."""
    match condition:
        case Not(inner):
            return sql("NOT {}", where(inner))
        case All(conditions):
            return sql("({})", _chain(" AND ", conditions, where))
        case AnyOf(conditions):
            return sql("({})", _chain(" OR ", conditions, _alternative))
        case _:
            return _row_test(condition)


def _alternative(condition: Condition) -> Sql:
    """Return one operand of an OR. An AND needs no parentheses there, which saves parser stack."""
    if isinstance(condition, All):
        return _chain(" AND ", condition.conditions, where)
    return where(condition)


def _chain(word: str, conditions: Iterable[Condition], said: Callable[[Condition], Sql]) -> Sql:
    """Join conditions, largest first: earlier ones occupy SQLite's parser stack of 100 entries."""
    return joined(word, map(said, sorted(conditions, key=_size, reverse=True)))


def _size(condition: Condition) -> int:
    if isinstance(condition, Not):
        return _size(condition.condition)
    return sum(map(_size, condition.conditions)) if isinstance(condition, All | AnyOf) else 1


def numbers(condition: Condition) -> tuple[Sql, bool] | None:
    """Return an indexed SELECT of the candidates for a condition, or None if no index applies.

    The candidates may include duplicates and runs that do not match. The second value is true if
    they are unique and in order of their numbers.
    """
    match condition:
        case All(conditions):
            return next(filter(None, map(numbers, conditions)), None)
        case AnyOf(conditions):
            found = [each for each in map(numbers, conditions) if each is not None]
            if len(found) < len(conditions):
                return None
            return joined(" UNION ALL ", (each for each, _ in found)), False
        case IsNull() if condition == _IS_OPEN:
            return Sql(f"SELECT number FROM runs WHERE status = {STATUSES['running']}"), True
        case Not() | IsNull():
            return (Sql(_HELD_NUMBERS), False) if condition == _IS_HELD else None
        case _:
            return _numbers(condition)


def undismissed_failures(tests: Sequence[Condition | None]) -> Sql | None:
    """Return the candidates for failed runs that are not dismissed, if the tests ask for those.

    Each test alone may match nearly every run, when both together match a few.
    """
    if _IS_FAILED in tests and Compare(QueryField(DISMISSED), "=", value=False) in tests:
        return Sql("SELECT number FROM summaries WHERE +state = '' AND NOT is_dismissed")
    return None


def begins_at_number(condition: Condition | None) -> bool:
    """Return whether the condition limits the start time, and thus the range of run numbers."""
    if isinstance(condition, All):
        return any(map(begins_at_number, condition.conditions))
    return isinstance(condition, Compare | Between | Among) and condition.field.name == "started"


def _numbers(condition: Test) -> tuple[Sql, bool] | None:
    if isinstance(condition, Compare) and condition.how == "!=":
        return None
    name = condition.field.name
    is_equal = isinstance(condition, Contains) or (
        isinstance(condition, Compare) and condition.how == "="
    )
    if name == HELD:
        pattern = f"SELECT number FROM held WHERE {{}} UNION ALL {_WITHOUT_CODE} AND {{}}"
        return sql(pattern, _compared("reason", condition), _compared(_NO_CODE, condition)), False
    if name == "closed":
        test = _compared("closed_us", condition)
        return sql("SELECT number FROM runs WHERE closed_us > 0 AND {}", test), False
    if name == STATE:
        return _numbers_in_state(condition)
    if name in _SUMMARY_COLUMNS:
        is_indexed = is_equal and name not in (ERROR, ERROR_PATTERN)
        return sql("SELECT number FROM summaries WHERE {}", _summary_test(condition)), is_indexed
    if condition == Compare(QueryField(DISMISSED), "=", value=True):
        return Sql("SELECT number FROM summaries WHERE is_dismissed"), False
    if name == BUILD:
        return sql("SELECT number FROM run_builds WHERE {}", _compared("build", condition)), True
    if name in _INDEXED:
        test = _compared(_COLUMNS[name], _stored(condition))
        return sql("SELECT number FROM runs WHERE {}", test), is_equal
    if name in FIELDS:
        return None
    return sql("SELECT number FROM attributes WHERE {}", _attribute(condition)), is_equal


def _numbers_in_state(test: Test) -> tuple[Sql, bool]:
    assert isinstance(test, Compare | Among), "a state has no order"
    states = dict.fromkeys(test.values if isinstance(test, Among) else (test.value,))
    selects = [
        Sql(_WITHOUT_SUMMARY[state])
        if state in _WITHOUT_SUMMARY
        else sql("SELECT number FROM summaries WHERE state = {}", parameter(state))
        for state in states
    ]
    return joined(" UNION ALL ", selects), len(states) == 1 and OpenState.HELD not in states


# ---------------------------------------------------------------- single tests


def _summary_test(test: Test) -> Sql:
    """Return the condition on a row of `summaries`."""
    value, has_one = _SUMMARY_COLUMNS[test.field.name]
    if isinstance(test, Contains):
        return sql(f"{has_one} AND instr({value}, {{}}) > 0", parameter(test.item))
    compared = _compared(value, test)
    is_equal = isinstance(test, Among) or (isinstance(test, Compare) and test.how == "=")
    if test.field.name == ERROR and (is_equal or (isinstance(test, Compare) and test.how == "!=")):
        # An error equals its whole text, and also its type alone.
        pattern = "({} OR {})" if is_equal else "{} AND {}"
        compared = sql(pattern, compared, _compared("error_type", test))
    return sql(f"{has_one} AND {{}}", compared)


def _row_test(test: Test) -> Sql:
    name = test.field.name
    has_none = isinstance(test, IsNull)
    if name == HELD:
        if has_none:
            return Sql(f"(runs.number NOT IN (SELECT number FROM held) AND NOT {_LACKS_CODE})")
        known = sql("runs.number IN (SELECT number FROM held WHERE {})", _compared("reason", test))
        return sql(f"({{}} OR {{}} AND {_LACKS_CODE})", known, _compared(_NO_CODE, test))
    if name == "closed":
        if has_none:
            return Sql("runs.closed_us = 0")
        return sql("(runs.closed_us > 0 AND {})", _compared("runs.closed_us", test))
    if name in COMPUTED:
        if has_none:
            return Sql(f"{COMPUTED[name]} IS NULL")
        if name in _SUMMARY_COLUMNS:
            return sql(f"EXISTS (SELECT 1 {_OF_SUMMARY} AND {{}})", _summary_test(test))
        return sql("coalesce({}, false)", _compared(COMPUTED[name], test))
    if name in FIELDS:
        if has_none:
            return Sql("false")
        return _began(test) if name == "started" else _compared(_COLUMNS[name], _stored(test))
    of_run = "(SELECT 1 FROM attributes WHERE attributes.number = runs.number AND {})"
    if has_none:
        return sql(f"NOT EXISTS {of_run}", sql("key = {}", parameter(name)))
    return sql(f"EXISTS {of_run}", _attribute(test))


def _attribute(test: Test) -> Sql:
    match test:
        case Contains():
            kind = AttributeKind.LIST
        case StartsWith():
            kind = AttributeKind.TEXT
        case Compare(_, _, value) | Between(_, value, _):
            kind = kind_of(value)
        case Among(_, values):
            kind = kind_of(values[0])
        case IsNull():
            raise AssertionError("a missing attribute has no row")
    key = parameter(test.field.name)
    return sql("key = {} AND kind = {} AND {}", key, parameter(int(kind)), _compared("value", test))


def _stored(test: Test) -> Test:
    """Replace the status names in a test with their stored numbers."""
    if test.field.name != "status":
        return test
    match test:
        case Compare(field, how, value):
            return Compare(field, how, STATUSES[str(value)])
        case Among(field, values):
            return Among(field, tuple(STATUSES[str(value)] for value in values))
        case _:
            raise AssertionError(f"a status has no order: {test}")


def _compared(column: str, test: Test) -> Sql:
    match test:
        case Compare(_, how, value):
            return sql(f"{column} {how} {{}}", parameter(value))
        case Among(_, values):
            return sql(f"{column} IN ({{}})", joined(", ", map(parameter, values)))
        case Between(_, low, high):
            return sql(f"{column} BETWEEN {{}} AND {{}}", parameter(low), parameter(high))
        case Contains(_, item):
            return sql(f"{column} = {{}}", parameter(item))
        case StartsWith(_, prefix):
            return _starts(column, prefix)
        case IsNull():
            raise AssertionError("a comparison needs a value")


def _starts(column: str, prefix: str) -> Sql:
    """Express a prefix test as a range, which an index can serve."""
    from_it = sql(f"{column} >= {{}}", parameter(prefix))
    stem = prefix.rstrip(chr(0x10FFFF))
    if not stem:
        return from_it
    last = ord(stem[-1]) + 1
    behind = stem[:-1] + chr(0xE000 if last == 0xD800 else last)  # Skip surrogates.
    return sql(f"({{}} AND {column} < {{}})", from_it, parameter(behind))


def _began(test: Test) -> Sql:
    """Translate a test of the start time to a test of the run's number."""

    def number(how: Literal["<", ">="], value: Value, later_us: int = 0) -> Sql:
        assert isinstance(value, Instant)
        return sql(f"runs.number {how} {_FIRST_SINCE}", parameter(value.at_us + later_us))

    def within(low: Value, high: Value) -> Sql:
        return sql("({} AND {})", number(">=", low), number("<", high, 1))

    match test:
        case Compare(_, "<" | ">=" as how, value):
            return number(how, value)
        case Compare(_, ">", value):
            return number(">=", value, 1)
        case Compare(_, "<=", value):
            return number("<", value, 1)
        case Compare(_, how, value):
            return within(value, value) if how == "=" else sql("NOT {}", within(value, value))
        case Between(_, low, high):
            return within(low, high)
        case Among(_, values):
            # Use IN, because SQLite accepts at most 1,000 conditions in a row.
            moments = sorted(values, key=lambda value: cast("Instant", value).at_us)
            among = _compared("runs.started_us", test)
            return sql("({} AND {})", within(moments[0], moments[-1]), among)
        case _:
            raise AssertionError(f"not a test of a time: {test}")

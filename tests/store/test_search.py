"""Lists and counts from the run store match a direct evaluation on each run."""

from __future__ import annotations

import os
from collections import Counter
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from fusee.base.errors import BadQuery, EngineError
from fusee.engine.reports.list_types import ListRequest
from fusee.record.attributes import Attribute, AttributeKind, Attributes
from fusee.record.group import DESCRIBES, STARTS
from fusee.record.kinds import Described, Started, Status
from fusee.search.expressions import (
    Among,
    Between,
    Compare,
    Condition,
    Contains,
    Instant,
    IsNull,
    Order,
    QueryField,
    Search,
    StartsWith,
    Value,
    text_of,
)
from fusee.store.location import FileLocation, MemoryLocation
from fusee.store.reader import Reader
from fusee.store.search.executor import SearchExecutor
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, T0, ExpectedRun, RunLog, request_of
from tests.support.queries import COMPARE, conditions_of, matches

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

TEXT, LIST, NUMBER, BOOL, TIME = AttributeKind
STATUSES = ("running", "completed", "failed")
WORDS = ("", "a", "ab", "b", "é", "\U0010ffff", "a\U0010ffff")
NUMBERS = (-1, 0, 0.1, 2.5, 3, 2**53 + 1, float(2**53), -(2**63), 1e300)
TIMES = tuple(T0 + second * 1_000_000 for second in range(-1, 8))
POOLS: dict[AttributeKind, tuple[Any, ...]] = {
    TEXT: WORDS,
    LIST: ((), ("a",), ("a", "ab", "a"), ("b", "é")),
    NUMBER: NUMBERS,
    BOOL: (False, True),
    TIME: TIMES,
}
CODE = (("w", "1"), ("w", "2"), ("v", "1"))
KEYS = {"Customer": TEXT, "Tags": LIST, "Total": NUMBER, "Paid": BOOL, "Due": TIME}
COLUMNS = {
    "id": (TEXT, ("a", "b", "c", "ab")),
    "run": (NUMBER, (1, 2, 3)),
    "workflow": (TEXT, ("w", "v")),
    "version": (TEXT, ("1", "2")),
    "held": (TEXT, ("no-code", "decode")),
    "started": (TIME, TIMES),
    "closed": (TIME, TIMES),
}

attributes = st.fixed_dictionaries(
    {},
    optional={
        name: st.sampled_from([Attribute(kind, value) for value in POOLS[kind]])
        for name, kind in KEYS.items()
    },
)
ALL_KEYS: Attributes = {name: Attribute(kind, POOLS[kind][1]) for name, kind in KEYS.items()}


class Spec(NamedTuple):
    """One run of a story."""

    id: str
    workflow: str
    version: str
    began: Attributes
    then: Attributes
    status: Status
    held: str | None
    wait_s: int
    is_last_of_batch: bool


specs = st.builds(
    Spec,
    st.sampled_from(("a", "b", "c", "ab")),
    st.sampled_from(("w", "v")),
    st.sampled_from(("1", "2")),
    attributes,
    attributes,
    st.sampled_from((Status.RUNNING, Status.COMPLETED, Status.FAILED)),
    st.sampled_from((None, "no-code", "decode")),
    st.integers(0, 2),
    st.booleans(),
)


def _tests_of(name: str, kind: AttributeKind, pool: tuple[Any, ...]) -> st.SearchStrategy[Any]:
    field = QueryField(name)
    found: list[st.SearchStrategy[Any]] = [st.just(IsNull(field))]
    if kind == LIST:
        return st.one_of(*found, st.builds(Contains, st.just(field), st.sampled_from(WORDS)))
    values = st.sampled_from([Instant(v) if kind == TIME else v for v in pool])
    hows = ("=", "!=") if kind == BOOL else tuple(COMPARE)
    found.append(st.builds(Compare, st.just(field), st.sampled_from(hows), values))
    several: st.SearchStrategy[tuple[Value, ...]] = st.lists(values, min_size=1).map(tuple)
    found.append(st.builds(Among, st.just(field), several))
    if kind != BOOL:
        found.append(st.builds(Between, st.just(field), values, values))
    if kind == TEXT:
        found.append(st.builds(StartsWith, st.just(field), st.sampled_from(pool)))
    return st.one_of(*found)


_status = st.sampled_from(STATUSES)
conditions = conditions_of(
    st.one_of(
        st.builds(Compare, st.just(QueryField("status")), st.sampled_from(("=", "!=")), _status),
        *(_tests_of(name, kind, POOLS[kind]) for name, kind in KEYS.items()),
        *(_tests_of(name, kind, pool) for name, (kind, pool) in COLUMNS.items()),
    )
)
orders = st.builds(
    Order,
    st.sampled_from(("started", "closed", "Customer", "Total", "Paid", "Due")).map(QueryField),
    st.booleans(),
)


class Story:
    """A store, and what is known of its runs without it: by fields, newest last."""

    def __init__(self, runs: list[Spec], rare_runs: int) -> None:
        self.rows: list[dict[str, Attribute | None]] = []
        self.held: dict[tuple[str, int], str] = {}
        self.log = RunLog()
        first = Spec("z", "w", "1", ALL_KEYS, {}, Status.RUNNING, None, 1, True)
        for spec in (first, *runs):
            self._tell(spec)
        self.log.seal()
        place = MemoryLocation()
        open_database(place, GROUP_ID, base_op=0).apply(self.log.batches)
        self.connection = place.connect()
        self.finder = SearchExecutor(self.connection, rare_runs, code=CODE)

    def _tell(self, spec: Spec) -> None:
        log = self.log
        if log.is_open(spec.id):
            return
        log.now_us += spec.wait_s * 1_000_000
        ordinal = log.ordinals[spec.id] = log.ordinals.get(spec.id, 0) + 1
        log.runs[spec.id, ordinal] = ExpectedRun((0, log.now_us), 0)
        request = request_of(spec.id, ordinal)
        started_us = log.now_us
        log.add(
            spec.id,
            Started(spec.workflow, spec.version, b"", request, started_us, attributes=spec.began),
            marks=STARTS,
        )
        found = dict(spec.began)
        if spec.then:
            log.add(spec.id, Described(1, started_us, spec.then), marks=DESCRIBES)
            found.update(spec.then)
        is_open = spec.status is Status.RUNNING
        if not is_open:
            log.close(spec.id, spec.status)
        if spec.held:
            self.held[spec.id, ordinal] = spec.held  # Also of runs that have ended meanwhile.
        held = spec.held or (None if (spec.workflow, spec.version) in CODE else "no-code")
        word = "running" if is_open else spec.status.name.lower()
        self.rows.append(
            {
                **{name: value for name, value in found.items() if value.value != ()},
                "id": Attribute(TEXT, spec.id),
                "run": Attribute(NUMBER, ordinal),
                "workflow": Attribute(TEXT, spec.workflow),
                "version": Attribute(TEXT, spec.version),
                "status": Attribute(TEXT, word),
                "held": Attribute(TEXT, held) if held and is_open else None,
                "started": Attribute(TIME, started_us),
                "closed": None if is_open else Attribute(TIME, log.now_us),
            }
        )
        if spec.is_last_of_batch:
            log.seal()

    def listed(self, query: str, limit: int) -> list[tuple[str, int]]:
        """Return all rows of a list, page by page."""
        found: list[tuple[str, int]] = []
        cursor = None
        while True:
            page = self.finder.find(ListRequest(query, limit, cursor), self.held, self.log.now_us)
            assert len(page.rows) <= limit
            found += [(row.id, row.ordinal) for row in page.rows]
            cursor = page.cursor
            if cursor is None:
                return found


def key_of(row: dict[str, Any]) -> tuple[str, int]:
    return row["id"].value, row["run"].value


stories = st.builds(Story, st.lists(specs, max_size=25), st.sampled_from((0, 3, 1000)))


@settings(max_examples=100)
@given(stories, st.none() | conditions, st.integers(1, 30))
def test_a_list_is_all_runs_that_match_newest_first(
    story: Story, condition: Condition | None, limit: int
) -> None:
    wanted = {key_of(row) for row in story.rows if matches(condition, row)}

    found = story.listed(text_of(Search(condition)), limit)

    assert len(found) == len(set(found))
    assert set(found) == wanted
    began = {key_of(row): row["started"] for row in story.rows}
    moments = [began[key].value for key in found]  # type: ignore[union-attr]
    assert moments == sorted(moments, reverse=True)  # type: ignore[type-var]


@settings(max_examples=60)
@given(stories, st.none() | conditions, orders, st.integers(1, 30))
def test_a_sorted_list_has_runs_without_the_value_last(
    story: Story, condition: Condition | None, order: Order, limit: int
) -> None:
    rows = [row for row in story.rows if matches(condition, row)]
    values = {key_of(row): row.get(order.field.name) for row in rows}

    found = story.listed(text_of(Search(condition, order)), limit)

    assert sorted(found) == sorted(values)
    sequence = [values[key] for key in found]
    known = [value.value for value in sequence if value is not None]
    assert known == sorted(known, reverse=order.descending)  # type: ignore[type-var]
    assert all(value is None for value in sequence[len(known) :])


@settings(max_examples=60)
@given(stories, st.none() | conditions, st.sampled_from(("status", "workflow", "version", "held")))
def test_a_count_has_each_run_that_matches_in_one_group(
    story: Story, condition: Condition | None, group: str
) -> None:
    rows = [row for row in story.rows if matches(condition, row)]
    wanted = Counter(value and value.value for value in (row[group] for row in rows))

    query = text_of(Search(condition, group=QueryField(group)))
    counted = story.finder.count(ListRequest(query), story.held, story.log.now_us)

    assert counted.total == len(rows)
    assert counted.groups == wanted


@pytest.mark.parametrize(
    ("code", "reasons"),
    [
        (CODE, {"a": "no-code", "b": "decode"}),
        ((), {"a": "no-code", "b": "decode", "z": "no-code"}),
        (None, {"b": "decode"}),
    ],
)
def test_open_runs_are_held_whose_code_is_known_to_be_missing(
    code: Any, reasons: dict[str, str]
) -> None:
    a = Spec("a", "v", "2", {}, {}, Status.RUNNING, None, 1, True)
    runs = [a, a._replace(id="b", held="decode"), a._replace(id="c", status=Status.FAILED)]
    story = Story(runs, rare_runs=1000)
    finder = SearchExecutor(story.connection, code=code)

    def listed(query: str) -> dict[str, str | None]:
        return {row.id: row.held for row in finder.find(ListRequest(query), story.held, 0).rows}

    assert listed("held IS NOT NULL") == listed("held IN ('no-code', 'decode')") == reasons
    assert listed("held = 'decode'") == {"b": "decode"}
    assert listed("held IS NULL") == dict.fromkeys(set("abcz") - set(reasons))
    groups = finder.count(ListRequest("GROUP BY held"), story.held, 0).groups
    assert groups == Counter(map(reasons.get, "abcz"))


def many_held(count: int, rare_runs: int) -> Story:
    """Of every four runs, two are held by the engine, one lacks its code, and one is not held."""
    run = Spec("", "w", "1", {}, {}, Status.RUNNING, None, 0, False)
    kinds = (run._replace(held="a"), run, run._replace(held="b"), run._replace(version="none"))
    return Story([kinds[n % 4]._replace(id=f"r{n}") for n in range(count)], rare_runs)


@pytest.mark.parametrize("order", ["", " ORDER BY started ASC"])
@pytest.mark.parametrize(
    "query", ["held IS NOT NULL", "held IS NULL", "held = 'b'", "held = 'a' AND id > 'r8'"]
)
def test_small_pages_follow_the_holds_as_they_change(query: str, order: str) -> None:
    story = many_held(100, rare_runs=3)

    for changed in ("r0", "r41", "r98", "r99"):
        assert story.listed(query + order, 2) == story.listed(query + order, 1000) != []
        if story.held.pop((changed, 1), None) is None:
            story.held[changed, 1] = "b"


def test_the_work_of_listing_held_runs_grows_in_proportion_to_them() -> None:
    def steps_for(count: int) -> int:
        story, steps = many_held(count, rare_runs=20), Counter[str]()
        story.connection.set_progress_handler(lambda: steps.update("."), 100)
        assert len(story.listed("held IS NOT NULL", 20)) == count * 3 // 4
        return steps["."]

    assert steps_for(2_000) <= 11 * steps_for(200)


def test_a_run_that_is_deleted_cannot_be_found_by_its_attributes() -> None:
    place = MemoryLocation()
    log = RunLog()
    log.ordinals["a"] = 1
    log.runs["a", 1] = ExpectedRun((0, T0), 0)
    started = Started("w", "1", b"", bytes(16), T0, attributes=ALL_KEYS)
    log.add("a", started, marks=STARTS)
    open_database(place, GROUP_ID, base_op=0).apply([log.seal()])

    place.connect().execute("DELETE FROM runs")

    assert place.connect().execute("SELECT count(*) FROM attributes").fetchone() == (0,)


def test_a_cursor_goes_on_with_its_own_query_only() -> None:
    runs = [Spec(c, "w", "1", {}, {}, Status.RUNNING, None, 1, True) for c in ("a", "b", "c")]
    story = Story(runs, rare_runs=1000)
    page = story.finder.find(ListRequest("status = 'running'", 2), {}, 0)
    assert [row.id for row in page.rows] == ["c", "b"]

    same = story.finder.find(ListRequest("status='running'", 2, page.cursor), {}, 0)

    assert [row.id for row in same.rows] == ["a", "z"]
    assert same.cursor is None
    with pytest.raises(BadQuery, match="belongs to another query"):
        story.finder.find(ListRequest("status = 'failed'", 2, page.cursor), {}, 0)
    with pytest.raises(BadQuery, match="not a cursor"):
        story.finder.find(ListRequest("status = 'running'", 2, "what"), {}, 0)


@pytest.mark.parametrize("query", ["Total >= 0", "Total >= 0 ORDER BY Total"])
def test_a_list_may_go_on_when_no_run_has_its_attribute_any_more(query: str) -> None:
    story = Story([Spec("a", "w", "1", ALL_KEYS, {}, Status.RUNNING, None, 1, True)], 1000)
    page = story.finder.find(ListRequest(query, 1), {}, 0)
    story.connection.execute("DELETE FROM runs")

    rest = story.finder.find(ListRequest(query, 1, page.cursor), {}, 0)

    assert (rest.rows, rest.cursor) == ([], None)
    assert story.finder.find(ListRequest(query, 1), {}, 0).rows == []


def plan_of(story: Story, ask: Callable[[ListRequest, Any, int], object], query: str) -> str:
    """Return how SQLite looks for the runs of a query."""
    statements: list[str] = []
    story.connection.set_trace_callback(statements.append)
    ask(ListRequest(query), {}, story.log.now_us)
    story.connection.set_trace_callback(None)
    *_, last, _ = statements  # Behind it the moment ends.
    plan = story.connection.execute(f"EXPLAIN QUERY PLAN {last}").fetchall()
    # Before 3.36 SQLite writes "SCAN TABLE runs".
    return "\n".join(detail.replace(" TABLE ", " ") for _, _, _, detail in plan)


def test_no_more_runs_are_looked_at_than_must_be_however_many_there_are() -> None:
    story = Story([], rare_runs=0)  # As if each test let many pass.
    find, count = story.finder.find, story.finder.count

    for query in ("status = 'running'", "closed IS NULL", "workflow = 'w'", "Total = 1"):
        assert "SCAN" not in plan_of(story, find, query), query
    for query in ("started > now - 1h", "started > now - 1h AND Total != 1"):
        for group in ("", " GROUP BY status", " GROUP BY workflow"):
            plan = plan_of(story, count, query + group)
            assert plan.startswith("SEARCH runs USING INTEGER PRIMARY KEY"), query + group
    assert plan_of(story, count, "") == "SCAN runs USING COVERING INDEX runs_by_status"
    assert "COVERING INDEX" in plan_of(story, count, "GROUP BY workflow")


def test_a_disk_that_fails_is_named_and_the_next_question_is_answered(tmp_path: Path) -> None:
    log = RunLog()
    for name in "ab":
        log.start(name)
        log.work(name, b"x" * 5000)
    place = FileLocation(tmp_path)
    database = open_database(place, GROUP_ID, base_op=0)
    database.apply([log.seal()])
    finder, index = SearchExecutor(place.connect()), Reader(place.connect(), database.state)
    wal = tmp_path / "runs.db-wal"
    written = wal.read_bytes()
    os.truncate(wal, 100)

    with pytest.raises(EngineError, match="cannot be read: disk I/O error"):
        finder.find(ListRequest(), {}, 0)
    with pytest.raises(EngineError, match="cannot be read: disk I/O error"):
        index.find("a")

    wal.write_bytes(written)
    assert [row.id for row in finder.find(ListRequest(), {}, 0).rows] == ["b", "a"]
    assert index.find("a") is not None
    finder.close()
    index.close()
    database.close()

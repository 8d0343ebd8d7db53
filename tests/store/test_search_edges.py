"""Edge cases of lists: the largest queries, forged cursors and interrupted searches."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import pytest
from msgspec.structs import replace

from fusee.base.errors import BadQuery, EngineError
from fusee.base.limits import QUERY_DEPTH_MAX
from fusee.engine.reports.list_types import ListRequest
from fusee.record.kinds import Status
from fusee.search.cursor import cursor_text, read_cursor
from fusee.search.parser import parse
from tests.store.test_search import ALL_KEYS, Spec, Story


@pytest.mark.parametrize(
    "forged", [{"number": 2**63}, {"value": 2**63}, {"now_us": 2**63 - 1}, {"keys": {"Total": 9}}]
)
def test_a_cursor_with_values_that_no_list_returns_is_none(forged: dict[str, Any]) -> None:
    story = Story([Spec("a", "w", "1", ALL_KEYS, {}, Status.RUNNING, None, 1, True)], 1000)
    query = "started < now + 100000d ORDER BY Total"
    cursor = read_cursor(str(story.finder.find(ListRequest(query, 1), {}, 0).cursor), parse(query))

    with pytest.raises(BadQuery, match="is not a cursor"):
        story.finder.find(ListRequest(query, 1, cursor_text(replace(cursor, **forged))), {}, 0)


@pytest.mark.parametrize(
    ("query", "count"),
    [
        (f"started IN ({', '.join(['now'] * 3000)})", 1),
        (f"Total IN ({', '.join(['1'] * 5000)}) OR Due IN ({', '.join(['now'] * 100)})", 0),
        ("started > 0001-01-01T00:00+02:00 AND started < 9999-12-31T23:59-02:00", 4),
        (" AND ".join(["NOT started = now"] * 100), 3),
    ],
    ids=range(4),
)
def test_whatever_the_language_allows_is_answered(query: str, count: int) -> None:
    runs = [Spec(c, "w", "1", {}, {}, Status.RUNNING, None, 1, True) for c in "abc"]
    story = Story(runs, rare_runs=1000)

    assert len(story.listed(query, 1)) == count


def nested(level: str, test: str, forks: int) -> str:
    """Return a query that is as deep as one may be. Its outer levels have two deep sides."""
    query = test
    for _ in range(QUERY_DEPTH_MAX - forks):
        query = level.format(query)
    for _ in range(forks):
        query = f"({query}) AND ({query}) OR run = 0"
    return query


@pytest.mark.parametrize("test", ["started != now", "started IN (now)", "held STARTS WITH 'n'"])
@pytest.mark.parametrize(
    ("level", "forks"),
    [("run = 1 OR run = 2 AND ({})", 0), ("run = 1 AND ({})", 2), ("NOT {}", 5)],
)
def test_a_query_is_answered_down_to_the_last_level_that_is_allowed(
    test: str, level: str, forks: int
) -> None:
    story = Story([Spec("a", "w", "1", ALL_KEYS, {}, Status.RUNNING, None, 1, True)], 1000)
    query = nested(level, test, forks)

    total = story.finder.count(ListRequest(f"{query} GROUP BY held"), {}, story.log.now_us).total

    for order in ("", " ORDER BY Total", " ORDER BY closed"):
        assert len(story.listed(query + order, 1)) == total
    with pytest.raises(BadQuery, match="levels deep; write it with fewer parentheses"):
        story.listed(f"({query})", 1)


@pytest.mark.parametrize("where", ["BEGIN", "SELECT", "COMMIT"])
def test_wherever_a_question_is_broken_off_the_next_one_is_answered(where: str) -> None:
    story = Story([], rare_runs=1000)
    breaks = [story.finder.interrupt] * 2  # An engine that closes adds one to that of the caller.

    def begins(statement: str) -> None:
        if statement.startswith(where) and breaks:
            breaks.pop()()

    story.connection.set_trace_callback(begins)
    with suppress(EngineError):
        story.finder.count(ListRequest(), {}, 0)
    story.connection.set_trace_callback(None)

    assert len(breaks) < 2
    assert not story.connection.in_transaction
    assert story.finder.count(ListRequest(), {}, 0).total == 1

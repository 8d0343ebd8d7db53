"""The list of runs in the web UI: its search field, its filters and its counts."""

from __future__ import annotations

import html
import re
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl

import pytest

from fusee import Context, Engine, WorkflowFailed, workflow
from tests.support.apps import ui_shop as shop
from tests.web.test_overview import browser_of
from tests.web.test_ui import Browser

ODD_IDS = [
    "order 17",
    " padded ",
    "O'Hara",
    'say "hi"',
    "“curly”",
    "a=b",
    "(1)",
    "not in",
    "ORDER BY started",
    "status = 'failed'",
    "Nobody = 5",
    "GROUP BY status",
    "50% & <b>",
    "é" * 256,
]


@pytest.fixture(scope="module")
def browser():
    with shop.served_ui() as (engine, port):
        shop.run_failing(engine, "failed")
        for workflow_id in (*ODD_IDS, *(f"n-1{n or ''}" for n in range(60))):
            engine.sync.run(shop.counting, workflow_id, 0)
        yield Browser(port)


def ids(browser, **parameters):
    return [html.unescape(one) for one in browser.ids(**parameters)]


@pytest.mark.parametrize("workflow_id", ODD_IDS, ids=lambda text: text[:20])
def test_the_search_field_finds_an_id_as_it_is_typed(browser, workflow_id):
    assert ids(browser, q=workflow_id) == [workflow_id]


@pytest.mark.parametrize(
    ("typed", "found"),
    [
        (" order 17\t", "order 17"),
        ("padded", None),
        ("O'H", "O'Hara"),
        ("a=", "a=b"),
        ("x y", None),
        ("order 17/1 ", "order 17"),
        ("a=b/1", "a=b"),
        ("order 17/2", None),
    ],
)
def test_other_text_is_the_beginning_of_an_id_or_names_a_run(browser, typed, found):
    assert ids(browser, q=typed) == ([found] if found else [])


def test_an_id_that_is_also_a_query_offers_the_query(browser):
    page = browser.text(q="status = 'failed'")

    path = html.unescape(re.search(r'id="also-query".*?href="\./(.*?)"', page)[1])

    assert ">failed</a>" in browser.get(path).data.decode()
    assert ids(browser, q="status='failed'") == ["failed"]


def test_the_whole_id_comes_first_and_once_among_newer_ids_that_begin_with_it(browser):
    page = browser.text(q="n-1")
    cursor = html.unescape(re.search(r'rel="next" href=".*?cursor=(.*?)"', page)[1])

    listed = ids(browser, q="n-1") + ids(browser, q="n-1", cursor=cursor)

    assert listed == ["n-1", *(f"n-1{n}" for n in range(59, 0, -1))]


def test_the_form_filters_by_workflow_state_and_time(browser):
    tomorrow = f"{datetime.now(UTC) + timedelta(days=1):%Y-%m-%dT%H:%M}"

    assert ids(browser, workflow="checkout", since="24h", before=tomorrow) == ["failed"]
    assert ids(browser, state="failed", q="", workflow="", after="") == ["failed"]
    assert ids(browser, q="order 17", workflow="checkout") == []
    assert ids(browser, after=tomorrow) == []


@pytest.mark.parametrize(
    ("parameters", "problem"),
    [
        ({"q": "workflow = checkout"}, "expected a value"),
        ({"q": "workflow 'checkout'"}, "expected ="),
        ({"q": "NOT stauts = 6"}, "no run has"),
        ({"since": "1h OR id != ''"}, "choose one of"),
        ({"after": "2026-01-01' OR id != '"}, "is not a time"),
        ({"q": "x" * 20_000}, "over the limit"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_mistake_in_the_form_is_explained(browser, parameters, problem):
    assert problem in browser.text(expect=400, **parameters)


ERRORS = {
    "a": "503 from the gateway for order 1",
    "b": "Bad Gateway",
    "c": "the account is closed: code=7, user 'O'Hara' <b>100%</b>",
    "gate-1": "no stock. " * 50,
    "lines": "1 validation error\nqty\n  not an integer",
}


@workflow
async def raising(ctx: Context, text: str) -> None:
    raise RuntimeError(text)


@pytest.fixture(scope="module")
def failures():
    with Engine.open(":memory:", workflows=[raising]) as engine:
        for workflow_id, text in ERRORS.items():
            with pytest.raises(WorkflowFailed):
                engine.sync.run(raising, workflow_id, text)
        yield browser_of(engine)


@pytest.mark.parametrize(
    ("typed", "found"),
    [
        ("gateway", ["b", "a"]),
        (" GATEWAY ", ["b", "a"]),
        ('"from the gateway"', ["a"]),
        ("RuntimeError: 503", ["a"]),
        ("account is closed", ["c"]),
        ("code=7", ["c"]),
        ("'O'Hara' <b>100%", ["c"]),
        (ERRORS["gate-1"], ["gate-1"]),
        ("1 validation error qty not an integer", ["lines"]),
        ("validation error price", []),
        ("%", ["c"]),
        ("_", []),
        ("gate\0way", []),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_the_search_field_finds_a_part_of_an_error(failures, typed, found):
    assert failures.ids(q=typed) == found
    assert "<b>100%" not in failures.text(q=typed)


def test_the_text_of_an_error_cannot_change_the_query(failures):
    assert "not valid" in failures.text(q="x' OR id != '", expect=400)


def test_the_menus_narrow_the_runs_with_that_error(failures):
    assert failures.ids(q="gateway", state="failed", workflow="raising") == ["b", "a"]
    assert failures.ids(q="gateway", state="completed") == []


def test_a_text_that_begins_an_id_offers_the_search_of_errors(failures):
    page = failures.text(q="gate")

    path = html.unescape(re.search(r'id="meaning".*?href="\./(.*?)"', page)[1])

    assert failures.ids(q="gate") == ["gate-1"]
    assert failures.ids(**dict(parse_qsl(path.removeprefix("?")))) == ["b", "a"]


def test_the_search_field_says_that_encrypted_errors_were_not_searched(tmp_path):
    with Engine.open(tmp_path, workflows=[raising], key=bytes(range(32))) as engine:
        with pytest.raises(WorkflowFailed):
            engine.sync.run(raising, "a", "Bad Gateway")

        page = browser_of(engine).text(q="Gateway")

    assert "Errors cannot be searched, because they are encrypted" in page
    assert not any(b"Gateway" in one.read_bytes() for one in tmp_path.rglob("*") if one.is_file())

"""The link after a bulk call shows the runs of that call, whatever has become of them."""

from __future__ import annotations

import html
import re
from urllib.parse import parse_qsl

import pytest

from fusee.web.ui.overview import KINDS
from tests.support.apps import ui_shop as shop
from tests.web.test_actions import followed
from tests.web.test_ui import Browser


def listed_after(browser, page):
    """Follow the link to the runs and all further pages. Return each row's ID and ordinal."""
    found, paths = [], re.findall(r'href="\./([^"]*)">Show the runs', page)
    while paths:
        page = browser.get(html.unescape(paths[0])).data.decode()
        links = re.findall(r'<a class="id" href="\./run\?(.*?)"', page)
        found += [dict(parse_qsl(html.unescape(one))) for one in links]
        paths = re.findall(r'rel="next" href="\./(.*?)"', page)
    return sorted((run["id"], int(run["run"])) for run in found)


@pytest.fixture
def served():
    with shop.served_ui() as (engine, port):
        yield engine, Browser(port)


@pytest.mark.parametrize("ids", [["a", "O'Hara <b>"], [f"{n:02}{'é' * 200}" for n in range(55)]])
def test_the_link_after_a_retry_shows_the_new_runs_and_no_others(served, ids):
    engine, browser = served
    for workflow_id in ids:
        shop.run_failing(engine, workflow_id)
    send = browser.form("bulk", do="retry", query=KINDS["failed"])
    shop.run_failing(engine, "later")

    page = followed(browser, send())

    assert listed_after(browser, page) == [(one, 2) for one in sorted(ids)]


def test_the_link_after_a_pause_shows_the_runs_that_have_left_its_query(served):
    engine, browser = served
    shop.start_waiting(engine, "a")

    page = followed(browser, browser.form("bulk", do="pause", query="state != 'paused'")())

    assert listed_after(browser, page) == [("a", 1)]


def test_the_link_leaves_out_the_runs_that_have_refused(served):
    engine, browser = served
    shop.run_failing(engine, "a")
    engine.sync.run(shop.counting, "completed", 0)

    page = followed(browser, browser.form("bulk", do="retry", run=["a/1", "completed/1"])())

    assert listed_after(browser, page) == [("a", 2)]
    assert "does not know the call" in browser.text("bulk-runs", do="retry", request="unknown")

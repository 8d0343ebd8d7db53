"""An operator dismisses expected failures, in every mode (RS-50)."""

from __future__ import annotations

import asyncio
import html
import re
from contextlib import suppress
from urllib.parse import parse_qsl

import pytest

import fusee
from fusee import Context, Engine, WebConfig, workflow
from fusee.api.requests import DismissRequest, ShowRequest
from tests.archive.helpers import archived, document
from tests.embed.control.test_audit_trail import has_secret, told
from tests.embed.group.test_calls import three
from tests.encryption.groups import keyed_replicas
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, until
from tests.web.test_actions import followed, outcomes_in, problem_in
from tests.web.test_bulk_runs import listed_after
from tests.web.test_overview import browser_of, command_ui, groups_in
from tests.worker.deployment import deployed, in_time

KEY = bytes(range(32))
WHY = "secret <b>"
ACTS = fusee.EngineConfig(web=WebConfig(actions=True))
OPEN_PROBLEMS = "status = 'failed' AND has_later_run = false AND dismissed = false"


@workflow
async def order(ctx: Context, text: str) -> None:
    if text:
        raise RuntimeError(f"{text} for {ctx.info.id}")


def fail(engine, text, *ids):
    for workflow_id in ids:
        with suppress(fusee.WorkflowFailed):
            engine.sync.run(order, workflow_id, text)


@pytest.fixture
def served():
    with Engine.open(":memory:", workflows=[order], config=ACTS) as engine:
        fail(engine, "card declined", "card-1", "card-2", "card-3")
        fail(engine, "gateway down", "gate-1", "gate-2")
        yield engine, browser_of(engine)


def first_link(page, label):
    return dict(parse_qsl(html.unescape(re.search(rf'href="\./\w*\?([^"]*)">{label}', page)[1])))


def test_a_dismissed_group_leaves_the_overview_until_it_is_undismissed(served):
    engine, browser = served
    send = browser.form("bulk", **first_link(browser.text("overview"), "Dismiss"))
    fail(engine, "card declined", "card-4")  # The operator has not seen this one.

    done = followed(browser, send(reason=WHY))

    assert "Dismiss 3 runs?" in send.page
    assert listed_after(browser, done) == [("card-1", 1), ("card-2", 1), ("card-3", 1)]
    assert groups_in(browser) == [["gate-2", "gate-1"], ["card-4"]]
    assert engine.sync.count("status = 'failed'") == 6
    page = browser.text("run", id="card-1")
    assert "This failure is dismissed" in page
    assert html.escape(WHY) in page
    dismissed = first_link(browser.text("overview"), "3 dismissed failures")
    assert browser.text(**dismissed).count(">dismissed</span>") == 3

    followed(browser, browser.form("bulk", do="undismiss", **dismissed)())

    assert [len(group) for group in groups_in(browser)] == [4, 2]
    assert 'id="dismissed"' not in browser.text("overview") + browser.text("run", id="card-1")


def test_the_overview_offers_no_dismissal_of_a_group_with_several_causes(served):
    engine, browser = served
    for name in "abcdefghij":
        fail(engine, f"cause {name}", name)

    page = browser.text("overview")

    assert [len(group) for group in groups_in(browser)] == [10, 3, 2]
    assert re.findall(r">(\d+ runs|Dismiss)</a>", page) == [
        *("10 runs", "3 runs", "Dismiss", "2 runs", "Dismiss")
    ]


def test_the_overview_offers_no_dismissal_if_no_pattern_has_a_group_of_its_own():
    with Engine.open(":memory:", workflows=[order], config=ACTS) as engine:
        for name in "abcdefghij":
            fail(engine, f"cause {name}", name)

        page = browser_of(engine).text("overview")

    assert re.findall(r">(\d+ runs|Dismiss)</a>", page) == ["10 runs"]


def test_a_dismissal_hides_no_later_failure_of_its_id(served):
    engine, browser = served
    followed(browser, browser.form("bulk", do="dismiss", query="")())
    assert "every failed run is dismissed or has a later run" in browser.text("overview")

    with pytest.raises(fusee.WorkflowFailed):
        engine.sync.get(order, "card-1").retry().result()
    fail(engine, "no stock", "card-2")

    found = {(row.id, row.ordinal) for row in engine.sync.runs(OPEN_PROBLEMS)}
    assert found == {("card-1", 2), ("card-2", 2)}
    assert sorted(groups_in(browser)) == [["card-1"], ["card-2"]]


def test_the_page_of_a_run_offers_the_action_that_applies_and_lists_each_once(served):
    _, browser = served

    def offered():
        return re.findall(r">(Dismiss|Undismiss)</a>", browser.text("run", id="card-1"))

    dismiss, seen = browser.form(id="card-1", do="dismiss"), [offered()]
    for send in (dismiss, dismiss, browser.form(id="card-1", do="undismiss"), dismiss):
        page = followed(browser, send())
        seen.append(offered())

    assert seen == [["Dismiss"], ["Undismiss"], ["Undismiss"], ["Dismiss"], ["Undismiss"]]
    assert re.findall(r"<td>(\w*dismiss) ", page) == ["dismiss", "undismiss", "dismiss"]


def test_only_a_failed_run_can_be_dismissed(served):
    engine, browser = served
    engine.sync.run(order, "done", "")
    engine.sync.options(delay="1d").start(order, "open", "later failure")

    ticked = browser.form("bulk", do="dismiss", run=["open/1", "done/1", "nobody/1", "card-1/1"])
    page = followed(browser, ticked())

    assert outcomes_in(page) == [1, 0, 1, 2]
    assert "is open; only a failed run can be dismissed" in page
    assert "has ended as completed" in problem_in(browser.form(id="done", do="dismiss")())
    assert [row.id for row in engine.sync.runs("dismissed = true")] == ["card-1"]


def test_a_read_only_ui_neither_offers_nor_takes_a_dismissal():
    with Engine.open(":memory:", workflows=[order]) as engine:
        fail(engine, "card declined", "a")
        browser = browser_of(engine)

        pages = browser.text("overview") + browser.text() + browser.text("run", id="a")

        assert "Dismiss" not in pages
        assert browser.get("bulk?do=dismiss").status == 403


# ---------------------------------------------------------------- modes


async def act(engine):
    for workflow_id in "abc":
        with suppress(fusee.WorkflowFailed):
            await engine.run(order, workflow_id, "secret error")
    for workflow_id, is_dismissed in (("a", True), ("b", True), ("b", False)):
        await engine.runtime.client.call(DismissRequest(workflow_id, 1, is_dismissed, "anna", WHY))


async def check(engine):
    assert [row.id async for row in engine.runs(OPEN_PROBLEMS)] == ["c", "b"]
    assert await engine.count() == 3
    info, _ = await engine.runtime.client.call(ShowRequest("b", 1, with_journal=True))
    assert told(info) == [("dismiss", "anna", WHY), ("undismiss", "anna", WHY)]


@pytest.mark.parametrize("key", [None, KEY], ids=["clear", "encrypted"])
@in_loop
async def test_a_dismissal_outlasts_a_restart_and_the_loss_of_the_store(tmp_path, key, caplog):
    async with Engine.open(tmp_path, workflows=[order], key=key) as engine:
        await act(engine)

    for _ in range(2):
        async with Engine.open(tmp_path, workflows=[order], key=key) as engine:
            await check(engine)
        assert has_secret(tmp_path) == (key is None)
        for path in tmp_path.glob("runs.db*"):
            path.unlink()
    assert "'anna' has undismissed run 'b/1'" in caplog.text


@pytest.mark.parametrize("surviving", [0, 1, 2], ids=["nothing", "the entry", "both"])
@in_loop
async def test_a_dismissal_whose_primary_dies_takes_effect_and_is_listed_once(surviving):
    async with three(order) as (group, (first, second, third)):
        with suppress(fusee.WorkflowFailed):
            await first.engine.run(order, "a", "card declined")
        group.pace = lambda: False  # Nothing commits any more.
        request = DismissRequest("a", 1, is_dismissed=True, by="anna")
        calling = asyncio.ensure_future(third.engine.runtime.client.call(request))
        await until(lambda: len(first.undecided) == 2)
        group.pace = lambda: True

        group.elect(second, surviving)
        await calling

        for replica in (second, first):
            group.elect(replica)
            assert await replica.engine.count("dismissed = true") == 1
            info, _ = await replica.engine.runtime.client.call(ShowRequest("a", 1, True))
            assert told(info) == [("dismiss", "anna", "")]


@in_loop
async def test_a_closed_and_a_restored_directory_show_a_dismissal(tmp_path):
    data, backup, restored = (tmp_path / name for name in ("data", "backup", "restored"))
    async with Engine.open(data, workflows=[order], backup=str(backup)) as engine:
        await act(engine)
        await archived(engine)
    await asyncio.to_thread(document, "backup", "restore", restored, "--url", backup)

    def look(directory):
        shown = document("runs", "show", "a", "--dir", directory)
        with command_ui(directory) as browser:
            return sorted(groups_in(browser)), browser.text("run", id="a"), shown

    for directory in (data, restored):
        groups, page, shown = await asyncio.to_thread(look, directory)
        assert groups == [["b"], ["c"]]
        assert "Show who dismissed it" in page
        assert WHY in str(shown)


@in_loop
async def test_each_replica_has_the_dismissals_when_it_leads(tmp_path):
    async with keyed_replicas(tmp_path, [order], [KEY]) as group:
        await act(group.engines[await group.backup()])

        for name, engine in group.engines.items():
            await group.lead(name)
            await check(engine)
    assert not has_secret(tmp_path)


@pytest.mark.parametrize("keys", [(), [KEY]], ids=["clear", "encrypted"])
@with_manual_time
async def test_a_server_keeps_the_dismissals_of_its_workers(tmp_path, keys):
    async with deployed(tmp_path) as site:
        worker, _ = await site.workers(2, order, keys=keys)
        client = await site.join(keys=keys)

        await in_time(act(client))

        for engine in (worker, client):
            await in_time(check(engine))
    assert has_secret(tmp_path) == (not keys)

"""The overview page, in every place that serves it."""

from __future__ import annotations

import asyncio
import html
import re
import tarfile
import tempfile
from contextlib import AsyncExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, Retry, SearchKey, WebConfig, workflow
from fusee.cli.target.caller import Target
from fusee.cli.target.group import GroupTarget
from fusee.cli.ui.target import CommandTarget
from fusee.server import Server
from fusee.web.access import AccessPolicy
from fusee.web.server import WebServer
from fusee.web.ui.app import create_ui
from fusee.web.ui.charts import duration_rows, percentiles
from tests.archive.helpers import archived, document
from tests.compat.record_fixture import FIXTURES
from tests.support.aio import in_loop, until
from tests.support.apps import ui_shop as shop
from tests.support.groups.clusters import replicas
from tests.web.test_ui import Browser

MARKUP = "<script>alert('1')</script> & \"x\""
state = SearchKey[str]("state")


@fusee.step(retry=Retry(1))
async def pay(text: str) -> None:
    if text:
        raise ValueError(text)


@fusee.step(retry=Retry(None, initial="1h", max="1h"))
async def call_bank() -> None:
    raise ConnectionError("503")


@workflow(name=f"job {MARKUP}")
async def job(ctx: Context, text: str) -> None:
    ctx.set_search(state.set("Texas"))  # It must not change what the links select.
    await (ctx.step(call_bank) if text == "retry" else ctx.step(f"pay {MARKUP}", pay, text))


TEXTS = {
    **{f"ok-{n}": "" for n in range(3)},
    **{f"markup-{n}": MARKUP for n in range(4)},
    **{f"odd-{n}": f"order {n} is odd" for n in range(2)},
    "retry": "retry",
}
GROUPS = [["retry"], [f"markup-{n}" for n in (3, 2, 1, 0)], ["odd-1", "odd-0"]]


async def run_jobs(engine):
    for workflow_id, text in TEXTS.items():
        run = await engine.start(job, workflow_id, text)
        await until(run.describe, lambda info: info.state in (None, "retrying"), every_s=0.01)


def groups_in(browser):
    """Follow the link of each group, and return the IDs that it lists."""
    groups = []
    for path, count in re.findall(r'"group" href="\./(.*?)">(\d+)', browser.text("overview")):
        listed = browser.get(html.unescape(path)).data.decode()
        groups.append(re.findall(r'<a class="id"[^>]*>(.*?)</a>', listed))
        assert len(groups[-1]) == int(count)
    return groups


def totals_in(page):
    """Return the numbers of started, completed and failed runs of all workflows."""
    counts = [int(n.replace(",", "")) for n in re.findall(r'<a class="total.*?<b>([\d,]+)', page)]
    return [sum(counts[first::3]) for first in range(3)]


def check_jobs(browser):
    assert groups_in(browser) == GROUPS
    assert totals_in(browser.text("overview", period="1h")) == [10, 3, 6]


def browser_of(engine):
    return Browser(int(engine.frontend.serve_ui(("127.0.0.1", 0)).rpartition(":")[2]))


@contextmanager
def command_ui(directory=Path(), seeds=()):
    """Serve the UI as `fusee ui` does, and yield a browser."""
    group = GroupTarget(tuple(seeds), None) if seeds else None
    target, config = CommandTarget(Target(directory, 300, group), decrypts=False), WebConfig()
    policy = AccessPolicy(config, is_mounted=False)
    server = WebServer(create_ui(target, policy, config), ("127.0.0.1", 0), config, policy)
    try:
        yield Browser(int(server.url.rpartition(":")[2]))
    finally:
        server.close()
        asyncio.run(server.wait_closed())
        target.close()


def check_jobs_by_command(**where):
    with command_ui(**where) as browser:
        check_jobs(browser)
        return browser.text("overview")


@in_loop
async def test_each_group_links_to_its_runs_until_they_have_later_ones():
    async with Engine.open(":memory:", workflows=[job]) as engine:
        await run_jobs(engine)
        browser = browser_of(engine)
        await asyncio.to_thread(check_jobs, browser)
        page, listed = [await asyncio.to_thread(browser.text, path) for path in ("overview", "")]

        await engine.options(reuse="allow").run(job, "odd-0", "")
        await engine.get(job, "retry").terminate()

        assert await asyncio.to_thread(groups_in, browser) == [GROUPS[1], ["odd-1"]]
    assert html.unescape(page).count(MARKUP) >= 5
    assert "<script>alert" not in page + listed
    assert not re.search(r"<style|\sstyle=", page)
    assert "attempt 2" in listed
    assert "ConnectionError: 503" in listed
    assert "<b>1</b> retrying" in listed


@workflow
async def forgetful(ctx: Context) -> None:
    ctx.sleep("1d")


@pytest.mark.parametrize("has_server", [False, True])
@in_loop
async def test_the_recent_diagnostics_link_to_some_of_their_runs(tmp_path, has_server):
    async with AsyncExitStack() as stack:
        place = ":memory:"
        if has_server:
            server = Server.open(":memory:", socket=tmp_path / "s", lease=2)
            place = (await stack.enter_async_context(server)).url
        opening = Engine.open(place, workflows=[forgetful], strict=False)
        engine = await stack.enter_async_context(opening)
        for name in ("a", "b", "c", "<d/1>"):
            await engine.run(forgetful, name)

        read = partial(asyncio.to_thread, browser_of(engine).text, "overview")
        page = await until(read, lambda page: "&lt;d/1&gt;" in page, every_s=0.05)

    row = page.partition(">unawaited-operation<")[2].partition("</tr>")[0]
    assert re.findall(r'<a class="id"[^>]*>(.*?)</a>', row) == ["&lt;d/1&gt;", "c", "b"]
    assert '<td class="num fit" data-label="count">4</td>' in row
    assert "never awaits it" in row


@in_loop
async def test_a_retrying_run_that_is_paused_stays_in_sight():
    async with Engine.open(":memory:", workflows=[job]) as engine:
        await run_jobs(engine)
        browser = browser_of(engine)
        before = await asyncio.to_thread(browser.text, "overview")
        await engine.get(job, "retry").pause()
        after = await asyncio.to_thread(browser.text, "overview")

    assert 'id="paused"' not in before
    assert '<a href="./?state=paused">1 paused run</a>' in after


@in_loop
async def test_a_run_that_has_timed_out_stays_in_sight():
    @workflow
    async def waiting(ctx: Context) -> None:
        await ctx.wait_for("never")

    async with Engine.open(":memory:", workflows=[waiting]) as engine:
        browser = browser_of(engine)
        before = await asyncio.to_thread(browser.text, "overview")
        with pytest.raises(fusee.FuseeError, match="time"):
            await engine.options(timeout="1ms").run(waiting, "late")
        after = await asyncio.to_thread(browser.text, "overview")
        linked = await asyncio.to_thread(browser.ids, state="timed_out")

    assert 'id="timed-out"' not in before
    assert '<a href="./?state=timed_out">1 run</a> has timed out' in after
    assert linked == ["late"]


@in_loop
async def test_with_encryption_the_problems_are_grouped_by_step(tmp_path):
    web = fusee.EngineConfig(web=WebConfig(decrypt=True))
    async with Engine.open(tmp_path, workflows=[job], key=bytes(range(32)), config=web) as engine:
        await run_jobs(engine)
        browser = browser_of(engine)

        groups = await asyncio.to_thread(groups_in, browser)
        page = await asyncio.to_thread(browser.text, "overview")

    assert groups == [GROUPS[0], GROUPS[2] + GROUPS[1]]
    assert "Errors are encrypted" in page
    assert "call_bank" in page
    assert not re.search("ValueError|ConnectionError|is odd", page)


@in_loop
async def test_runs_without_code_are_held_and_no_longer_retry(tmp_path):
    async with Engine.open(tmp_path, workflows=[job]) as engine:
        await run_jobs(engine)

    async with Engine.open(tmp_path, workflows=shop.WORKFLOWS) as engine:
        browser = browser_of(engine)

        assert await asyncio.to_thread(groups_in, browser) == GROUPS
        page = await asyncio.to_thread(browser.text, "overview")
    assert re.findall(r"<b>(\d+)</b> <span>(?:Held|Retrying)", page) == ["1", "0"]


@in_loop
async def test_many_workflows_and_groups_come_in_bounded_pages():
    def failing(number):
        @workflow(name=f"w{number:02}")
        async def fails(ctx: Context) -> None:
            raise KeyError

        return fails

    workflows = [failing(number) for number in range(32)]
    async with Engine.open(":memory:", workflows=workflows) as engine:
        for one in workflows:
            with suppress(fusee.WorkflowFailed):
                await engine.run(one, one.name)
        browser, path, names = browser_of(engine), ["overview"], []

        while path:
            page = (await asyncio.to_thread(browser.get, html.unescape(path[0]))).data.decode()
            names.append(re.findall(r'class="subtle name".*?>(.*?)<', page))
            path = re.findall(r'rel="next" href="\./(.*?)"', page)

    assert [len(some) for some in names] == [10, 10, 10, 2]
    assert [name for some in names for name in some] == [one.name for one in workflows]
    assert "Smaller groups have 2 more" in page


@in_loop
async def test_a_backup_replica_and_the_command_show_the_overview_of_a_group(tmp_path):
    async with replicas(tmp_path, job) as group:
        primary = await group.primary()
        await run_jobs(group.engines[primary])
        backup = next(name for name in group.engines if name != primary)

        await asyncio.to_thread(check_jobs, browser_of(group.engines[backup]))
        await asyncio.to_thread(check_jobs_by_command, seeds=[group.addresses[backup]])


@in_loop
async def test_a_server_and_its_worker_show_the_overview(tmp_path):
    with tempfile.TemporaryDirectory() as sockets:
        async with (
            Server.open(tmp_path, socket=Path(sockets, "s"), lease=600) as server,
            Engine.open(server.url, workflows=[job]) as worker,
        ):
            await run_jobs(worker)

            for engine in (server.engine, worker):
                await asyncio.to_thread(check_jobs, browser_of(engine))


@in_loop
async def test_the_command_shows_an_open_a_closed_and_a_restored_directory(tmp_path):
    data, backup, restored = (tmp_path / name for name in ("data", "backup", "restored"))
    async with Engine.open(data, workflows=[job], backup=str(backup)) as engine:
        await run_jobs(engine)
        await archived(engine)
        is_open = await asyncio.to_thread(check_jobs_by_command, directory=data)
    await asyncio.to_thread(document, "backup", "restore", restored, "--url", backup)

    for directory in (data, restored):
        closed = await asyncio.to_thread(check_jobs_by_command, directory=directory)
        assert "it is not known which runs are held" in closed
    assert "it is not known" not in is_open


@pytest.mark.parametrize("fixture", sorted(FIXTURES.glob("format-*")), ids=lambda path: path.name)
def test_a_store_of_each_release_has_an_overview(fixture, tmp_path):
    with tarfile.open(fixture) as archive:
        archive.extractall(tmp_path, filter="data")

    with command_ui(tmp_path / "closed") as browser:
        problems = sorted(one for group in groups_in(browser) for one in group)
        wanted = browser.ids(state="failed", query="dismissed = false")
        wanted += browser.ids(state="retrying")

    assert problems == sorted(wanted) != []


def test_durations_are_joined_into_a_few_rows_with_percentiles():
    bins = [90, 5, *[0] * 10, 4, *[0] * 14, 1]

    rows = [(row.label, row.runs) for row in duration_rows(bins)]

    assert rows[::2] == [("under 20 ms", 95), ("1 s – 1 min", 4), ("1 h – 2 d", 0)]
    assert rows[-1] == ("2 d or more", 1)
    assert percentiles(bins) == [(50, "under 1 ms"), (95, "under 2 ms"), (99, "under 10 s")]
    assert percentiles([*[0] * 27, 1])[0] == (50, "30 d or more")

"""A page says at once why it cannot be answered, and a page that is only slow still comes."""

from __future__ import annotations

import asyncio
import tempfile
from pathlib import Path

from fusee import Engine
from fusee.server import Server
from fusee.web.target import GroupAddress
from fusee.web.ui import outage
from fusee.web.ui.page import Page, PageCall
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import replicas
from tests.web.test_overview import browser_of, check_jobs, command_ui, job, run_jobs


def page_by_command(seed):
    with command_ui(seeds=[seed]) as browser:
        return browser.text("overview", expect=503)


@in_loop
async def test_without_a_quorum_each_page_says_so_until_it_is_back(tmp_path):
    async with replicas(tmp_path, job) as group:
        left = await group.primary()
        await run_jobs(group.engines[left])
        browser, others = browser_of(group.engines[left]), sorted({*group.engines} - {left})
        for name in others:
            await group.close(name)

        pages = [await asyncio.to_thread(browser.text, path, 503) for path in ("overview", "")]
        pages.append(await asyncio.to_thread(page_by_command, group.addresses[left]))
        await asyncio.gather(*map(group.open, others))
        await group.engines[left].count("")

        await asyncio.to_thread(check_jobs, browser)
    for page in pages:  # A request that had waited for its time limit would give another page.
        assert "The group has no quorum" in page
        assert "no quorum (1 of 3 answers, 2 needed)" in page
        assert "data-live" in page


@in_loop
async def test_a_worker_says_that_it_has_lost_its_server(tmp_path):
    with tempfile.TemporaryDirectory() as sockets:
        server = await Server.open(tmp_path, socket=Path(sockets, "s"), lease=600).__aenter__()
        async with Engine.open(server.url, workflows=[job], drain=0) as worker:
            browser = browser_of(worker)
            await server.close()

            page = await asyncio.to_thread(browser.text, "overview", 503)

    assert "No server answers" in page


class Firewalled:
    """A target whose requests reach the group, although its polls reach only one replica."""

    def __init__(self, engine, seed):
        self._engine, self._seed = engine, seed
        self.answered = 0

    def group(self):
        return GroupAddress((self._seed,), None, b"")

    async def call(self, request):
        try:
            return await self._engine.runtime.client.call(request)
        finally:
            self.answered += 1


@in_loop
async def test_a_slow_page_is_no_outage_while_other_requests_are_answered(tmp_path):
    async with replicas(tmp_path, job) as group, Engine.open(":memory:", workflows=[]) as other:
        for name in "bc":
            await group.close(name)
        target = Firewalled(other, group.addresses["a"])

        async def slow(call):
            await until(lambda: target.answered, every_s=0.01)
            await asyncio.sleep(2 * outage.WAIT_S)  # Time for a wrong report.
            return Page("overview.html")

        call = PageCall(target, {}, allows_actions=False, identity=None)
        page = await outage.page_or_outage(slow, asyncio.Semaphore(), call)

    assert page.template == "overview.html"

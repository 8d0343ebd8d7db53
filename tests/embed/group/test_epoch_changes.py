"""Running steps of a real group finish before its epoch ends, or are reported (HO-6, HO-7)."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager

import pytest

from fusee import Context, workflow
from fusee.admin.status.poll import ask
from fusee.admin.status.view_history import changes_of
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.wire.admin_messages import GetViewHistory, RaiseLevel, Replaced
from tests.embed.group.test_format_levels import group_of_the_previous_level
from tests.support.aio import in_loop, until
from tests.support.fakes.replica_statuses import GROUP

pytestmark = pytest.mark.real
LONG_MS = 240_000


class Site:
    """A group at format level 1, whose primary runs one step until `may_end` is set."""

    def __init__(self, directory, names) -> None:
        self.calls, self.may_end = 0, asyncio.Event()

        async def export() -> None:
            self.calls += 1
            await self.may_end.wait()

        @workflow
        async def job(ctx: Context) -> None:
            await ctx.step(export)

        self.job = job
        self.group = group_of_the_previous_level(directory, names, [job])

    async def begin(self) -> None:
        self.primary = await self.group.primary()
        engine = self.group.engines[self.primary]
        self.controller = engine.runtime.controller
        self.run = await engine.start(self.job, "j")
        await until(lambda: self.calls)

    def finalize(self, grace_ms: int) -> asyncio.Task:
        question = RaiseLevel(GROUP, 1, NEWEST_LEVEL, LONG_MS, grace_ms, "anna")
        return asyncio.create_task(ask(self.group.addresses[self.primary], question, timeout_s=300))


@asynccontextmanager
async def running_step(directory, names="abc"):
    site = Site(directory, names)
    try:
        await asyncio.gather(*(site.group.open(name) for name in names))
        if len(names) > 1:
            await site.group.until_connected()
        await site.begin()
        yield site
    finally:
        await asyncio.gather(*(site.group.close(name) for name in list(site.group.engines)))


@pytest.mark.parametrize("names", ["a", "abc"])
@in_loop
async def test_a_step_that_ends_within_the_grace_period_is_called_once(tmp_path, names):
    async with running_step(tmp_path, names) as site:
        command = site.finalize(LONG_MS)
        await until(lambda: site.controller.roles.is_leaving)
        site.may_end.set()

        assert await command == Replaced(2)
        await site.run.result()
        assert site.calls == 1


@pytest.mark.parametrize("names", ["a", "abc"])
@in_loop
async def test_the_history_names_the_command_and_its_operator(tmp_path, names):
    async with running_step(tmp_path, names) as site:
        site.may_end.set()

        async def changes():
            addresses = (site.group.addresses[name] for name in names)
            told = [(await ask(one, GetViewHistory(), timeout_s=300)).views for one in addresses]
            return [(one.cause, one.by) for one in changes_of(dict(enumerate(told)))]

        await site.finalize(LONG_MS)

        await until(changes, lambda found: ("upgrade", "anna") in found, every_s=0.01)


@in_loop
async def test_a_step_that_outlasts_the_grace_period_is_reported_and_runs_again(tmp_path, caplog):
    async with running_step(tmp_path) as site:
        answer = await site.finalize(0)
        await until(lambda: site.calls == 2)
        site.may_end.set()
        await site.run.result()

    # On a machine that pauses, the node may go on before the engine has answered (HO-4).
    assert answer.note or [one.run for one in answer.cut_off] == ["j/1"]
    assert answer.note or "cut off by a change of the group's members or format" in caplog.text


@in_loop
async def test_a_handover_during_the_grace_period_still_reaches_its_successor(tmp_path):
    async with running_step(tmp_path) as site:
        command = site.finalize(LONG_MS)
        await until(lambda: site.controller.roles.is_leaving)
        site.controller.handover.request_handover(None, LONG_MS / 1000, lambda cut_off: None)
        site.may_end.set()

        assert not isinstance(await command, Replaced)
        await site.group.primary(but=site.primary)
        await site.run.result()
        assert site.calls == 1


@in_loop
async def test_a_late_request_to_quiesce_does_not_stop_a_later_reign(tmp_path):
    async with running_step(tmp_path, "a") as site:
        answers = []
        reign = site.group.engines["a"].runtime.backend.node.reign

        site.controller.handover.quiesce(reign - 1, 0, answers.append)

        assert (answers, site.controller.roles.takes_calls) == ([()], True)

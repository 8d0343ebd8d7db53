"""Many steps that write without a pause share groups, and a few wait for nothing."""

from __future__ import annotations

import asyncio

from fusee import Context, workflow
from fusee.executor.items import CROWD
from tests.embed.streams.reading import tokens, values
from tests.support.virtual_time import WRITE_NS, run_in_virtual_time

ITEMS, PAUSE_S = 20, 0.0001


async def chatter() -> None:
    for number in range(ITEMS):
        await tokens.write(str(number))
        await asyncio.sleep(PAUSE_S)


@workflow
async def chatting(ctx: Context) -> None:
    await ctx.wait_for("go")
    await ctx.step(chatter)


def groups_and_longest_wait_s(path, writers):
    """Return the groups of one of so many runs, and its reader's longest wait for an item."""

    async def work(engine):
        runs = [await engine.start(chatting, f"run-{number}") for number in range(writers)]
        await asyncio.gather(*(run.signal("go") for run in runs))
        time = asyncio.get_running_loop().time
        items, times = zip(*[(item, time()) async for item in runs[0].read(tokens)], strict=True)
        assert values(items) == [str(number) for number in range(ITEMS)]
        await engine.count()
        groups = engine.runtime.core.table.index.items.groups("run-0", 1, 0)
        return len(list(groups)), max(map(float.__sub__, times[1:], times))

    return run_in_virtual_time(work, path, chatting)


def test_a_crowd_of_writers_appends_several_items_at_a_time(tmp_path):
    groups, wait_s = groups_and_longest_wait_s(tmp_path, CROWD + 5)

    assert groups <= ITEMS // 4
    assert wait_s < 0.01


def test_fewer_writers_append_each_item_at_once(tmp_path):
    groups, wait_s = groups_and_longest_wait_s(tmp_path, CROWD - 1)

    assert groups == ITEMS
    assert wait_s < PAUSE_S + 3 * WRITE_NS / 1e9

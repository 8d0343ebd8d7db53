"""A log handler that raises does not affect any run."""

from __future__ import annotations

import logging
from collections.abc import Iterator

import pytest

from fusee import Context, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


class Away(logging.Handler):
    """Sends lines to a server that is away, and does not catch that."""

    def emit(self, record: logging.LogRecord) -> None:
        raise ConnectionError("the log server is away")


@pytest.fixture
def log_server_is_away() -> Iterator[None]:
    handler, log = Away(), logging.getLogger("fusee")
    log.addHandler(handler)
    yield
    log.removeHandler(handler)


async def large() -> str:
    return "x" * 300_000


@workflow
async def talkative(ctx: Context) -> int:
    ctx.log.error("begins")
    return len(await ctx.step(large))


@pytest.mark.usefixtures("log_server_is_away")
@in_loop
async def test_a_handler_that_raises_keeps_no_run_and_no_result_waiting() -> None:
    async with opened(talkative) as world:
        assert await world.engine.run(talkative, "w") == 300_000
        assert world.engine.stopped is None


async def fallback() -> str:
    return "by the other way"


@workflow
async def misspelt(ctx: Context) -> str:
    try:
        ctx.log.error("%d orders", "seven")
    except TypeError:
        return await ctx.step(fallback)
    await ctx.sleep(1)
    return "by its way"


@in_loop
async def test_a_line_that_cannot_be_formatted_sends_no_run_another_way(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with opened(misspelt) as world:
        await world.engine.start(misspelt, "w")
        await world.settle()
        log = world.log
    async with opened(misspelt, log=log) as world:
        assert await world.finish(world.engine.get(misspelt, "w").result()) == "by its way"

    assert "w/1 '%d orders' % ('seven',): TypeError" in caplog.text


@workflow
async def by_name(ctx: Context) -> None:
    ctx.log.error("%(sku)s is sold out", {"sku": "tea"})


@in_loop
async def test_lines_are_formatted_as_logging_does(caplog: pytest.LogCaptureFixture) -> None:
    async with opened(by_name) as world:
        await world.engine.run(by_name, "w")

    assert "w/1 tea is sold out" in caplog.text

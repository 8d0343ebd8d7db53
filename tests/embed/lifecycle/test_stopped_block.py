"""The body of `async with` does not idle beside an engine that has stopped."""

from __future__ import annotations

import asyncio
import errno
from contextlib import suppress

import pytest

from fusee import Context, EngineStopped, workflow
from fusee.runtime.engine_block import GRACE_S
from tests.support.aio import in_loop
from tests.support.memory_worlds import HeldLog, World, opened


@workflow
async def order(ctx: Context) -> None: ...


async def fail_a_write(world: World, storage: HeldLog) -> None:
    starting = asyncio.ensure_future(world.engine.start(order, "w"))
    await world.settle()
    storage.release(OSError(errno.EIO, "the disk is gone"))
    with pytest.raises(EngineStopped):
        await starting


@pytest.mark.parametrize("swallows", [False, True], ids=["idle", "ignores its cancellation"])
@in_loop
async def test_a_body_that_idles_ends_with_the_error_of_the_engine(swallows: bool) -> None:
    storage = HeldLog()

    async def application() -> None:
        async with opened(order, storage=storage) as world:
            await fail_a_write(world, storage)
            with suppress(asyncio.CancelledError if swallows else ()):
                await asyncio.Event().wait()

    with pytest.raises(EngineStopped, match="the disk is gone") as stopped:
        await application()

    assert isinstance(stopped.value.__cause__, OSError)
    assert (task := asyncio.current_task()) is not None
    assert not task.cancelling()


@in_loop
async def test_a_task_that_has_closed_its_stopped_engine_goes_on() -> None:
    storage = HeldLog()
    async with opened(order, storage=storage) as world:
        await fail_a_write(world, storage)

        await world.engine.close()

        await asyncio.sleep(GRACE_S * 1.2)

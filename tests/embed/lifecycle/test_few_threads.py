"""An engine survives a period in which no thread can start, as at a container's limit."""

from __future__ import annotations

import threading
from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, workflow
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from pathlib import Path

STACK_BYTES = 1 << 46
"""More than there are addresses for: no thread can be started."""


@contextmanager
def no_more_threads() -> Generator[None]:
    before = threading.stack_size(STACK_BYTES)
    try:
        with pytest.raises(RuntimeError, match="can't start new thread"):
            threading.Thread(target=int).start()
        yield
    finally:
        threading.stack_size(before)


def in_a_thread() -> int:
    return threading.get_ident()


@workflow
async def steps(ctx: Context) -> bool:
    return await ctx.step(in_a_thread) != threading.get_ident()


@in_loop
async def test_the_run_store_misses_nothing_and_steps_share_the_threads_there_are(
    tmp_path: Path,
) -> None:
    async with Engine.open(tmp_path, workflows=[steps]) as engine:
        assert await engine.run(steps, "before")
        with no_more_threads():
            assert await engine.run(steps, "meanwhile")
            assert (await engine.count()).total == 2

        assert await engine.run(steps, "after")
        assert (await engine.count("status = 'completed'")).total == 3

"""A replica closes while it searches its store for the code that open runs need."""

import asyncio
import threading

import pytest

from fusee import Context, workflow
from fusee.store.search.executor import SearchExecutor
from tests.support.aio import in_loop
from tests.support.groups.clusters import Replicas, found
from tests.support.waiting import until

pytestmark = pytest.mark.real
HANG_S = 30


@workflow
async def added(ctx: Context) -> None:
    pass


@in_loop
async def test_a_search_that_cannot_be_interrupted_does_not_keep_it_open(tmp_path, monkeypatch):
    stalled, is_over, open_code = set(), threading.Event(), SearchExecutor.open_code

    def on_stalled_disk(executor):
        stalled.add(executor)
        is_over.wait()
        return open_code(executor)

    monkeypatch.setattr(SearchExecutor, "open_code", on_stalled_disk)
    for module in ("fusee.io.host.background", "fusee.client.search"):
        monkeypatch.setattr(f"{module}.END_S_MAX", 0.1)
    addresses = found(tmp_path)
    old, new = Replicas(tmp_path, [], addresses), Replicas(tmp_path, [added], addresses)
    engines = await asyncio.gather(old.open("a"), new.open("b"))
    try:
        await until(lambda: len(stalled), lambda count: count == len(engines))

        closing = [asyncio.create_task(engine.close()) for engine in engines]
        _, hanging = await asyncio.wait(closing, timeout=HANG_S)
    finally:
        is_over.set()

    assert not hanging

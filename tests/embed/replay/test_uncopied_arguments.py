"""A replay copies the arguments of a step unless its outcome is the next event (PV-9)."""

import asyncio
import os

import pytest

from fusee import Context, Engine, workflow
from fusee.values.codec.signature import CallSignature
from tests.support.aio import in_loop, until


@pytest.mark.parametrize("key", [None, os.urandom(32)], ids=["plain", "encrypted"])
@in_loop
async def test_a_step_that_is_still_open_does_not_see_later_changes(tmp_path, monkeypatch, key):
    seen, uncopied, may_end = [], [], asyncio.Event()
    snapshot_call = CallSignature.snapshot_call

    def note_call(self, args, kwargs, is_retried, copies):
        if not copies:
            uncopied.append(args[0]["number"])
        return snapshot_call(self, args, kwargs, is_retried, copies)

    async def advance(order: dict) -> dict:
        return order | {"number": order["number"] + 1}

    async def ship(order: dict) -> int:
        seen.append(order["number"])
        await may_end.wait()
        return order["number"]

    @workflow
    async def flow(ctx: Context) -> int:
        order = {"number": 0, "lines": [f"line {number}" for number in range(300)]}
        order = await ctx.step(advance, await ctx.step(advance, order))
        shipping = ctx.step(ship, order)
        order["number"] = 10
        await ctx.step(advance, order)
        return await shipping

    monkeypatch.setattr(CallSignature, "snapshot_call", note_call)
    async with Engine.open(tmp_path, workflows=[flow], key=key, drain=0) as engine:
        await engine.start(flow, "r")
        await until(lambda: seen)
    may_end.set()

    async with Engine.open(tmp_path, workflows=[flow], key=key) as engine:
        assert await engine.get(flow, "r").result() == 2

    assert seen == [2, 2]
    assert 0 in uncopied
    assert 2 not in uncopied

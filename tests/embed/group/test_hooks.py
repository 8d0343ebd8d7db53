"""Headers, interceptors and a start function's answer in a group."""

from __future__ import annotations

import pytest

import fusee
from tests.embed.group.test_calls import three
from tests.embed.group.test_later_calls import set_level
from tests.embed.hooks.tenants import INTERCEPTORS, WORKFLOWS, family, go, setting, tenant
from tests.embed.hooks.test_answers import expense
from tests.support.aio import in_loop


@in_loop
async def test_the_headers_of_a_forwarded_start_survive_a_failover():
    async with three(*WORKFLOWS, interceptors=INTERCEPTORS) as (group, replicas):
        with setting(tenant, "acme"):
            run = await replicas[1].engine.start(family, "f")
        await group.settle()

        group.elect(replicas[2])
        await run.signal(go, "end")

        assert await run.result() == "acme"


@in_loop
async def test_a_group_below_level_5_refuses_only_the_starts_with_headers():
    async with three(*WORKFLOWS, expense, interceptors=INTERCEPTORS) as (_, replicas):
        set_level(replicas, 5 - 1)

        for replica in replicas[:2]:
            refusal = pytest.raises(fusee.UpgradeRequired, match="a start with headers needs")
            with refusal, setting(tenant, "acme"):
                await replica.engine.start(family, "f")

        engine = replicas[1].engine
        assert await (await engine.signal_with_start(family, "f", go, "end")).result() == "none"
        assert await engine.run(expense, "e")

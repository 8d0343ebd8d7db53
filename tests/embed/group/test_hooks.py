"""Headers, interceptors and a start function's answer in a group."""

from __future__ import annotations

from tests.embed.group.test_calls import three
from tests.embed.hooks.tenants import INTERCEPTORS, WORKFLOWS, family, go, setting, tenant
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

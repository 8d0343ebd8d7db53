"""Headers go from a client to the steps and children on all workers."""

from __future__ import annotations

import pytest

from tests.embed.hooks.tenants import INTERCEPTORS, WORKFLOWS, family, go, setting, tenant
from tests.encryption.canaries import KEY, canaries_in_files, canary
from tests.server.scripted import with_manual_time
from tests.worker.deployment import deployed, in_time


@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["plain", "encrypted"])
@with_manual_time
async def test_the_headers_of_a_stored_start_reach_children_on_other_workers(tmp_path, keys):
    async with deployed(tmp_path) as site:
        client = await site.join(keys=keys, interceptors=INTERCEPTORS)
        with setting(tenant, canary("header")):
            run = await client.options(wait_for_worker=False).start(family, "f")
        workers = await site.workers(2, *WORKFLOWS, keys=keys, interceptors=INTERCEPTORS)
        await in_time(run.signal(go, "end"))

        assert await in_time(run.result()) == canary("header")
        ids = [row.id async for row in client.runs()]
        assert all(any(map(worker.runtime.core.owns, ids)) for worker in workers)
    assert canaries_in_files(tmp_path) == (set() if keys else {"header"})

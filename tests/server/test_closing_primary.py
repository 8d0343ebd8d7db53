"""A closing primary passes over a drained replica, and is no successor itself (GN-8, GN-20)."""

from __future__ import annotations

import pytest

from fusee.admin.status.poll import ask
from fusee.wire.admin_messages import Drain, GetStatus
from tests.server.test_group import servers
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES

pytestmark = pytest.mark.real


@in_loop
async def test_the_replica_that_is_not_drained_succeeds_a_closing_primary(tmp_path):
    async with servers(tmp_path) as group:
        old = await group.primary()
        slot = (NAMES.index(old) + 1) % 3
        address = group.addresses[NAMES[slot]]
        status = await ask(address, GetStatus(), timeout_s=60)
        await ask(address, Drain(status.group_id), timeout_s=60)
        state = group.sites[old].server.runtime.backend.inner.thread.node.replica.state
        await until(lambda: state.drained == {slot} and len(state.ready_to_lead) == 2)

        await group.sites.pop(old).server.close()

        assert state.is_unfit
        assert await group.primary() == NAMES[(slot + 1) % 3]

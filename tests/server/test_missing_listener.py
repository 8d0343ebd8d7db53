"""A server that workers could not reach over TCP is reported, and handovers avoid it (GN-20)."""

from __future__ import annotations

import asyncio

import pytest

from fusee.admin.plans.failover import FailoverRefused, plan_failover
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.poll import poll_group
from fusee.base.replica_settings import LISTEN, NOT_SET, ReplicaSettings, lacks_listener
from tests.server.test_group import Servers
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, found, free_addresses

WITH, WITHOUT = ReplicaSettings({LISTEN: "set"}), ReplicaSettings({LISTEN: NOT_SET})
EMBEDDED = ReplicaSettings()


@pytest.mark.parametrize(
    ("own", "peers", "expected"),
    [
        (WITHOUT, [WITH, WITH], True),
        (WITHOUT, [WITH, WITHOUT], False),
        (WITHOUT, [WITH, EMBEDDED], False),
        (WITH, [WITH, WITH], False),
        (EMBEDDED, [WITH, WITH], False),
    ],
)
def test_a_server_is_avoided_only_if_a_quorum_listens(own, peers, expected):
    assert lacks_listener(own, peers, quorum=2) is expected


@pytest.mark.real
@in_loop
async def test_the_status_names_the_server_and_no_handover_goes_to_it(tmp_path):
    group, listens = Servers(tmp_path, found(tmp_path)), free_addresses()

    async def status():
        return evaluate_group(await poll_group(list(group.addresses.values()), None))

    try:
        await asyncio.gather(*(group.open(one, listen=listens[one], plain=True) for one in NAMES))
        old = await group.primary()
        slot = (NAMES.index(old) + 1) % 3
        odd, good = NAMES[slot], NAMES[(slot + 1) % 3]
        await group.sites.pop(odd).server.close()
        await group.open(odd)
        state = group.sites[old].server.runtime.backend.inner.thread.node.replica.state
        await until(status, lambda view: view and "not_listening" in view.named(odd).flags)
        await until(lambda: state.unfit == {slot})

        view = await until(status, lambda view: view and len(view.reasons) == 1)
        assert view.reasons[0].text == "the replicas differ in server.listen"
        assert f"not set on {odd}" in view.reasons[0].remedy
        assert view.named(odd).flags == ("not_listening",)
        assert plan_failover(view, None).to.name == good
        with pytest.raises(FailoverRefused, match=r"lacks server\.listen"):
            plan_failover(view, odd)

        await group.sites.pop(old).server.close()
        assert await group.primary() == good
    finally:
        await group.close()

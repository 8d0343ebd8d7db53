"""An operator's handover, between a node and its engine."""

from __future__ import annotations

import asyncio

from fusee.node.admin.handover import HandoverBridge
from tests.node.groups import Group
from tests.support.aio import in_loop


@in_loop
async def test_a_handover_does_not_join_that_of_an_earlier_view():
    group, soon = Group(), asyncio.get_running_loop().call_soon
    first = group.primary()
    second, third = (desk for desk in group.desks if desk is not first)
    line, asked = HandoverBridge(first.node, soon, soon), asyncio.Queue()
    line.listen(lambda slot, grace_s, tell: asked.put_nowait(tell))
    earlier = asyncio.ensure_future(line.begin(second.slot, 3600))
    tell_late = await asked.get()
    for old, new in ((first, second), (second, first)):
        old.node.hand_over(new.slot)
        group.times.run(100)
        assert group.primary() is new

    line.listen(lambda slot, grace_s, tell: tell(()))
    tell_late(())
    await line.begin(third.slot, 3600)
    await earlier
    group.times.run(100)

    assert group.primary() is third

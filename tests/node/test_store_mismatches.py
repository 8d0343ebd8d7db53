"""Run stores that differ are reported when no quorum shows which is right (C-18)."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from fusee.node.admin.handler import AdminHandler
from fusee.node.admin.handover import HandoverBridge
from fusee.vr.checkpoint.store_duties import Made
from fusee.wire.admin_messages import GetStatus
from sim.protocol.store import checkpoint_at
from tests.node.groups import Desk, Group
from tests.support.aio import in_loop
from tests.wire.groups import NAMES, replica


def reach_mark(desk: Desk, **otherwise: bytes) -> None:
    made = Made(replace(checkpoint_at(desk.storage.disk.frames[-1].batch), **otherwise))
    desk.storage.disk.store.carry_out(made)
    desk.node.on_store(made)
    desk.group.times.run(50)


@in_loop
async def test_a_dispute_is_logged_once_and_shown_until_a_quorum_agrees(caplog):
    group, soon = Group(), asyncio.get_running_loop().call_soon
    primary = group.primary()
    drifted, late = (desk for desk in group.desks if desk is not primary)
    node = primary.node
    asked = AdminHandler(replica(NAMES[primary.slot]), node, HandoverBridge(node, soon, soon))

    for _ in range(2):
        node.mark(1)
        group.times.run(20)
        reach_mark(primary)
        reach_mark(drifted, content_id=b"another content.")
        assert caplog.text.count("run stores differ") == 1
        assert (await asked.answer(GetStatus())).is_disputed

    reach_mark(late)
    assert not (await asked.answer(GetStatus())).is_disputed

"""The `fusee cluster status` view and the probes of a group in virtual time."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from fusee.admin.health.checks import EngineStage, Vitals
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import GroupView
from fusee.node.admin.handler import AdminHandler
from fusee.node.admin.handover import HandoverBridge
from fusee.wire.admin_messages import GetStatus, StatusReply
from tests.node.groups import Group
from tests.support.fakes.replica_statuses import heard
from tests.wire.groups import replica


def look(group: Group) -> GroupView:
    """The group as `fusee cluster status` sees it."""
    asked = []
    for slot in range(3):
        node = group.desks[slot].node
        own = node.replica.state.table.members[slot]
        me = replace(replica("abc"[slot]), incarnation=own.incarnation, own=own)
        desk = AdminHandler(me, node, HandoverBridge(node, lambda _: None, lambda _: None))
        said = asyncio.run(desk.answer(GetStatus()))
        assert isinstance(said, StatusReply)
        asked.append(heard(said))
    view = evaluate_group(asked)
    assert view is not None
    return view


def vitals(group: Group, slot: int) -> Vitals:
    """One replica as its probes see it, if its engine keeps up with its node."""
    node = group.desks[slot].node
    status = node.tracker.status()
    return Vitals(
        stage=EngineStage.OPEN,
        replica=node.replica.state.table.members[slot].name,
        cluster="orders",
        status=status,
        leads=status.is_leading,
        has_quorum=node.may_act[1] > group.times.now_ns,
        lag_ms=0.0,
    )

"""A replica follows an operator's redirection only for a while, and only where it could restart."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from cluster.local.ports import free_ports
from fusee.admin.status.poll import ask
from fusee.wire.admin_messages import OperationStarted, Redirect
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import Replicas, found

pytestmark = pytest.mark.real


async def redirect_b(group: Replicas, address: str, within_ms: int):
    status = await group.standing("a")
    a, b, c = status.members
    question = Redirect(status.group_id, (a, replace(b, address=address), c), within_ms)
    return await ask(group.addresses["a"], question, timeout_s=60)


@in_loop
async def test_a_redirection_that_was_never_recorded_lapses(tmp_path):
    group = Replicas(tmp_path, [], found(tmp_path))
    await group.open("a")
    try:
        answer = await redirect_b(group, f"127.0.0.1:{free_ports(1)[0]}", within_ms=200)
        await group.open("b")  # In the first epoch, b waits for the call of a.

        assert isinstance(answer, OperationStarted)
        await until(lambda: group.standing("a"), lambda it: it.peers[0].is_connected, every_s=0.01)
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


@in_loop
async def test_an_address_that_needs_certificates_is_refused_without_them(tmp_path):
    group = Replicas(tmp_path, [], found(tmp_path))
    await group.open("a")
    try:
        answer = await redirect_b(group, f"0.0.0.0:{free_ports(1)[0]}", within_ms=60_000)
    finally:
        await group.close("a")

    assert "on a: replica b is not on this machine and there are no certificates" in answer.text

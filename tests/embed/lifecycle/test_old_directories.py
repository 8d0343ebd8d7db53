"""A directory from before groups and the run store opens standalone or as a group.

`before_groups.tar.xz` is superblock and log as 69aec3b left them, with two runs of `order`.
"""

from __future__ import annotations

import tarfile
from pathlib import Path

import pytest

from cluster.local.ports import free_ports
from fusee import Cluster, Context, Engine, Signal, workflow
from tests.embed.group.test_bootstrap import found
from tests.support.aio import in_loop

pytestmark = pytest.mark.real
approved = Signal[str]("approved")


async def charge(cents: int) -> str:
    return f"charged {cents} once more"


@workflow
async def order(ctx: Context, cents: int) -> list[str]:
    return [await ctx.step(charge, cents), await ctx.wait_for(approved)]


@pytest.mark.parametrize("is_group", [False, True], ids=["alone", "as a group"])
@in_loop
async def test_a_run_that_waits_there_goes_on_with_what_was_recorded(tmp_path, is_group):
    with tarfile.open(Path(__file__).with_name("before_groups.tar.xz")) as archive:
        archive.extractall(tmp_path, filter="data")
    address = f"127.0.0.1:{free_ports(1)[0]}"
    cluster = Cluster("a", {"a": address}) if is_group else None

    async with Engine.open(tmp_path, workflows=[order], cluster=cluster) as engine:
        if is_group:
            await found([address], "a")
        waiting = engine.get(order, "waiting")
        await waiting.signal(approved, "at last")

        assert await waiting.result() == ["charged 250 by the earlier build", "at last"]

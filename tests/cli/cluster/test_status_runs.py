"""`fusee cluster status` shows open and held runs. Held runs stop no step of a rolling deploy."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee import Context, workflow
from tests.support.aio import in_loop, until
from tests.support.fakes.fake_replicas import staged
from tests.support.groups.clusters import NAMES, Replicas, found


@workflow(name="order", version="1")
async def order_1(ctx: Context) -> None:
    await ctx.wait_for("go")


@workflow(name="order", version="2")
async def order_2(ctx: Context) -> None:
    await ctx.wait_for("go")


def test_a_primary_that_does_not_count_leaves_the_runs_unknown(fusee):
    with staged() as group:
        text = fusee("cluster", "status", "--seed", group.addresses[0])
        document = fusee("cluster", "status", "--seed", group.addresses[0], "-o", "json")

    assert "held    ? (the primary has not counted them)\n" in text.stdout
    assert (text.exit_code, json.loads(document.stdout)["runs"]) == (0, None)


@pytest.mark.real
@in_loop
async def test_a_deploy_that_drops_a_version_degrades_the_group_until_it_is_fixed(fusee, tmp_path):
    addresses = found(tmp_path)
    seeds = "--seed", ",".join(addresses.values())

    async def command(*arguments):
        return await asyncio.to_thread(fusee, *arguments, *seeds)

    async def until_status(reasons, runs):
        async def status():
            return json.loads((await command("cluster", "status", "-o", "json")).stdout)

        def is_expected(document):
            return ([one["code"] for one in document["reasons"]], document["runs"]) == (
                reasons,
                runs,
            )

        return (await until(status, is_expected))["state"]

    async def deploy(*workflows):
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))
        group._workflows = list(workflows)
        await asyncio.gather(*(group.open(name) for name in NAMES))

    group = Replicas(tmp_path, [], addresses)
    try:
        await deploy(order_1)
        engine = group.engines[await group.primary()]
        await engine.start(order_1, "parked")
        core = engine.runtime.core
        engine.runtime.scheduler.parking.park(core.table.latest("parked"))
        await engine.start(order_1, "awake")
        assert await until_status([], {"open": 2, "held": {}}) == "healthy"

        await deploy(order_2)
        assert await until_status(["runs_held"], {"open": 2, "held": {"no-code": 2}}) == "degraded"
        text = await until(
            lambda: command("cluster", "status"), lambda text: "held    2 no-code\n" in text.stdout
        )
        assert text.exit_code == 3
        assert "state   degraded: 2 runs held\n" in text.stdout
        assert "fusee runs list --status held" in text.stdout
        assert "Open runs need a version of order" in text.stdout
        check = await command("cluster", "check", "-o", "json")
        scopes = [one["scope"] for one in json.loads(check.stdout)["reasons"]]
        assert (check.exit_code, scopes) == (3, ["engine"])
        primary = await group.primary()
        assert (await command("cluster", "check", "--can-lose", primary)).exit_code == 0
        assert (await command("node", "drain", "--replica", primary)).exit_code == 0

        await deploy(order_1, order_2)
        assert await until_status([], {"open": 2, "held": {}}) == "healthy"
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))

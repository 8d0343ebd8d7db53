"""In a real group, a replica that has failed its deploy check leads only once it is accepted."""

import asyncio
import json

import pytest

from tests.replay.releases import first, reordered
from tests.replay.test_standalone_check import waits
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, found


@pytest.mark.real
@in_loop
async def test_a_failed_replica_leads_only_once_its_build_is_accepted(fusee, tmp_path):
    addresses = found(tmp_path)
    good, bad = (Replicas(tmp_path, [code], addresses) for code in (first, reordered))

    async def cluster(*arguments):
        seeds = ",".join(addresses.values())
        return await asyncio.to_thread(fusee, "cluster", *arguments, "--seed", seeds)

    async def verdict():
        replicas = json.loads((await cluster("status", "-o", "json")).stdout)["replicas"]
        return replicas[NAMES.index(backup)].get("deploy_check") or {}

    try:
        await asyncio.gather(*(good.open(name, "one") for name in NAMES))
        primary = await good.primary()
        await waits(good.engines[primary], first, "order-1", "book")
        backup = next(name for name in NAMES if name != primary)
        await good.close(backup)
        await bad.open(backup, "two", deploy_check=True)

        failed = await until(verdict, lambda shown: shown.get("state") == "failed")
        assert (failed["build"], failed["failed_runs"]) == ("two", ["order-1/1"])
        refused = await cluster("failover", "--to", backup, "--yes")
        assert "deploy check" in refused.stderr
        assert await good.primary() == primary

        await cluster("accept-build", "two")
        await until(verdict, lambda shown: shown.get("state") == "accepted")
        await cluster("failover", "--to", backup, "--yes")
        assert await bad.primary() == backup
    finally:
        await asyncio.gather(*(one.close(name) for one in (good, bad) for name in [*one.engines]))

"""Every surface reports a server's lost workers, unowned shards and missing code."""

from __future__ import annotations

from contextlib import asynccontextmanager

from cluster.local.ports import free_ports
from fusee import EngineConfig
from fusee.server.outages import LOST_NS
from fusee.wire import worker_messages as m
from tests.server.scripted import LEASE_S, V1, V2, park, pass_time, served, start, with_manual_time
from tests.support.problems import Surfaces


@asynccontextmanager
async def observed(tmp_path):
    (port,) = free_ports(1)
    config = EngineConfig(health=f"127.0.0.1:{port}")
    async with served(tmp_path, tmp_path / "data", config=config) as site:
        yield site, Surfaces(site.server.engine, port, "--dir", tmp_path / "data")


async def lose_one_of_two(site):
    hung, other = await site.pair()
    await pass_time(1.4 * LEASE_S, other)
    await other.until(lambda: len(other.leases) == 64)
    return hung, other


@with_manual_time
async def test_a_worker_that_hangs_is_reported_until_another_has_joined(tmp_path):
    async with observed(tmp_path) as (site, surfaces):
        await lose_one_of_two(site)

        text = await surfaces.agree_on("worker_lost")
        assert "stopped answering" in text
        assert "test: nothing was received for 600 s" in text
        assert [line.split()[2] for line in text.splitlines() if line.startswith("test ")] == [
            "working",
            "lost",
        ]

        await site.join()
        await surfaces.agree_on()


@with_manual_time
async def test_a_lost_worker_outlasts_clients_and_is_forgotten_after_an_hour(tmp_path):
    async with served(tmp_path) as site:
        _, other = await lose_one_of_two(site)
        await (await site.client()).close()
        await pass_time(LOST_NS / 1e9 - LEASE_S, other)
        assert [one.reason for one in site.server.engine.runtime.backend.report_workers().lost] == [
            "silent"
        ]

        await pass_time(1.2 * LEASE_S, other)
        assert site.server.engine.runtime.backend.report_workers().lost == []


@with_manual_time
async def test_a_shard_is_reported_once_its_move_has_lasted_a_lease(tmp_path):
    async with observed(tmp_path) as (site, surfaces):
        first = await site.owner()
        first.releases_at_once = False
        second = await site.join()
        revoke = await first.expect(m.Revoke)
        await surfaces.agree_on()

        await pass_time(1.6 * LEASE_S, first, second)
        assert "1 shard has no owner" in await surfaces.agree_on("shards_unowned")

        first.releases_at_once = True
        first.release(revoke.shard)
        await surfaces.agree_on()


@with_manual_time
async def test_no_shard_has_an_owner_when_the_last_worker_has_released_them(tmp_path):
    async with observed(tmp_path) as (site, surfaces):
        worker = await site.owner()
        worker.send(m.Leave(), m.Released(worker.leases))

        assert "64 shards have no owner" in await surfaces.agree_on("shards_unowned")


@with_manual_time
async def test_a_parked_run_is_reported_when_the_last_worker_with_its_code_has_gone(tmp_path):
    async with observed(tmp_path) as (site, surfaces):
        old = await site.owner(V1)
        await old.append(start("a"), park("a", 0))
        await surfaces.agree_on()

        await old.close()
        await site.owner(V2)
        await pass_time(60)

        assert "need a version of order" in await surfaces.agree_on("runs_held")


@with_manual_time
async def test_the_version_that_a_worker_lacks_is_named(tmp_path):
    async with observed(tmp_path) as (site, surfaces):
        worker = await site.owner(V2)
        await worker.append(start("a"))
        worker.send(m.Holds([("a", 1, "no-code")]))
        await worker.beat()
        await pass_time(60, worker)

        text = await surfaces.agree_on("runs_held")
        assert "1 run waits for order@1. Start a worker that has it" in text


@with_manual_time
async def test_a_leaving_worker_does_not_count_as_having_a_version(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner(V2)
        await worker.append(start("a"))
        worker.releases_at_once = False
        leaving = await site.join(V1)
        leaving.send(m.Leave())
        await leaving.beat()
        worker.send(m.Holds([("a", 1, "no-code")]))
        await worker.beat()
        await pass_time(60, worker, leaving)

        report = site.server.engine.runtime.backend.report_workers()
        assert [one.is_leaving for one in report.workers] == [False, True]
        assert [one.is_connected for one in report.missing_code] == [False]


@with_manual_time
async def test_the_command_that_starts_a_worker_has_the_url_of_the_server(tmp_path):
    async with observed(tmp_path) as (_, surfaces):
        text = await surfaces.agree_on("no_workers")

    assert f": FUSEE_DIR=fusee+unix://{tmp_path}/data/server.sock fusee run MODULE:ATTR\n" in text

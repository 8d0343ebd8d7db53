"""Three real servers in one process: workers follow the primary, and so do operators' calls."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager

import msgspec
import pytest

from fusee import Cluster, Context, Engine, workflow
from fusee.admin.status.poll import NoAnswer, ask
from fusee.api import requests
from fusee.io.host.environment import Environment
from fusee.io.net.tls import Tls
from fusee.runtime.admin_target import OwnerTarget
from fusee.server import Server
from fusee.wire import worker_messages as m
from fusee.wire.admin_messages import GetStatus, HandOver, StatusReply
from fusee.wire.calls import StartReply
from fusee.wire.certificate_roles import worker_certificate_name
from tests.server.scripted import LEASE_S, Site, close, encode, start, turn
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, found
from tests.support.groups.timings import PATIENT

pytestmark = pytest.mark.real


class Servers:
    def __init__(self, directory, addresses, **cluster):
        self.sites = {}
        self.addresses = addresses
        self._directory, self._cluster, self._all = directory, cluster, []

    async def open(self, name, **settings):
        server = Server.open(
            self._directory / name,
            cluster=Cluster(name, self.addresses, **self._cluster),
            environment=Environment(timing=PATIENT),
            lease=LEASE_S,
            **settings,
        )
        self.sites[name] = Site(await server.__aenter__())
        self._all.append(self.sites[name])

    async def close(self):
        await asyncio.gather(*(site.server.close() for site in self._all))
        for site in self._all:
            await site.close_workers()

    async def primary(self, but=None):
        while True:
            for name, site in self.sites.items():
                if name != but and site.server.coordinator.reign is not None:
                    return name
            await asyncio.sleep(0.005)

    async def hand_over(self, name):
        status = await ask(self.addresses[name], GetStatus(), timeout_s=60)
        question = HandOver(status.group_id, status.view, (status.slot + 1) % 3, 1000)
        await ask(self.addresses[name], question, timeout_s=60)

    def kill(self, name):
        assert self.sites.pop(name).server.runtime.backend.inner.thread.close()


@asynccontextmanager
async def servers(directory, addresses=None, **cluster):
    group = Servers(directory, addresses or found(directory), **cluster)
    try:
        await asyncio.gather(*map(group.open, NAMES))
        yield group
        assert [site.server.engine.stopped for site in group.sites.values()] == [None] * len(
            group.sites
        )
    finally:
        await group.close()


@in_loop
async def test_a_backup_refuses_workers_and_forwards_the_calls_of_operators(tmp_path):
    async with servers(tmp_path) as group:
        primary = await group.primary()
        backup = next(site for name, site in group.sites.items() if name != primary)
        worker, refused = await group.sites[primary].owner(), await backup.connect()
        refused.say_hello()
        assert await refused.end_reason() == "not_primary"
        request = requests.StartRequest("a", "order", "", b"{}", bytes(16), "fail", "allow")

        starting = asyncio.create_task(OwnerTarget(backup.server.runtime).call(request))
        routed = await worker.expect(m.RoutedCall)
        await worker.append(start("a"))
        worker.send(m.Answer(routed.number, encode(StartReply(1, True, False))))

        assert (await starting).ordinal == 1
        assert msgspec.msgpack.decode(routed.request)[3] == "1"
        assert (await backup.server.engine.count()).total == 1


@pytest.mark.slow
@pytest.mark.parametrize("how", ["killed", "closed", "handed over"])
@in_loop
async def test_after_a_failover_each_worker_reclaims_its_shards_and_its_runs(tmp_path, how):
    async with servers(tmp_path) as group:
        old = await group.primary()
        first, second = await group.sites[old].pair()
        run = second.an_id()
        await second.append(start(run), turn(run))

        if how == "killed":
            group.kill(old)
        elif how == "closed":
            await group.sites.pop(old).server.close()
        else:
            await group.hand_over(old)
        site = group.sites[await group.primary(but=old)]
        stranger = await site.join()
        again = await site.join(worker_id=second.worker_id)
        await again.until(lambda: again.leases)

        assert again.leases.keys() == second.leases.keys()
        assert min(again.leases.values()) > max([*first.leases.values(), *second.leases.values()])
        assert await again.active() == [(run, 1)]
        await again.append(close(run))
        await stranger.beat()
        assert stranger.leases == {}


@in_loop
async def test_a_server_that_lost_the_lead_under_load_follows_and_leads_again(tmp_path):
    async with servers(tmp_path) as group:
        name, committed = await group.primary(), set()
        for round_ in range(4):
            worker = await group.sites[name].owner(worker_id=bytes(16))
            active = {run for run, _ in await worker.active()}
            assert committed <= active
            committed = active
            runs = []
            moving = asyncio.create_task(group.hand_over(name))
            while not worker.all_of(m.SessionEnd) and not worker.is_closed:
                runs.append(f"run-{round_}-{len(runs)}")
                worker.send(worker.appending(start(runs[-1])))
                await asyncio.sleep(0.001)
            await moving
            committed |= set(runs[: max((c.ticket for c in worker.all_of(m.Committed)), default=0)])
            name = await group.primary(but=name)

        worker = await group.sites[name].owner(worker_id=bytes(16))
        assert (await group.sites[name].server.engine.count()).total == len(await worker.active())


@in_loop
async def test_a_primary_without_a_quorum_acknowledges_no_heartbeat_and_no_append(tmp_path):
    async with servers(tmp_path) as group:
        primary = await group.primary()
        worker = await group.sites[primary].owner()
        await worker.beat()

        for name in set(NAMES) - {primary}:
            group.kill(name)
        worker.send(m.Heartbeat(100, worker.stamp), worker.appending(start("a")))
        session = group.sites[primary].server.coordinator.sessions[worker.worker_id]
        await until(lambda: session.appended or session.is_ended, every_s=0.005)
        await group.sites.pop(primary).server.close()

        await worker.expect(m.SessionEnd)
        assert worker.all_of(m.HeartbeatAck | m.Committed) == []


@in_loop
async def test_a_workers_certificate_cannot_manage_the_group(tmp_path):
    pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    from fusee.io.net.dev_certificates import Authority

    directory = tmp_path / "tls"
    authority = Authority.at(directory, "fusee")
    replica, *_ = (authority.issue(directory, name) for name in NAMES)
    worker = authority.issue(directory, "w", names=[worker_certificate_name("fusee", "w")])

    async with servers(tmp_path, certificates=directory) as group:
        address = group.addresses["a"]

        as_operator = await ask(address, GetStatus(), tls=Tls(replica), timeout_s=60)
        assert isinstance(as_operator, StatusReply)

        with pytest.raises(NoAnswer, match=r"w\.fusee\.fusee-worker\.internal"):
            await ask(address, GetStatus(), tls=Tls(worker), timeout_s=60)


async def double(number: int) -> int:
    return 2 * number


@workflow(name="order")
async def order(ctx: Context) -> int:
    return await ctx.step(double, 21)


@pytest.mark.slow
@in_loop
async def test_an_embedded_group_opens_as_a_group_of_servers_and_back(tmp_path):
    @asynccontextmanager
    async def embedded():
        group = Replicas(tmp_path, [order], addresses)
        try:
            await asyncio.gather(*map(group.open, NAMES))
            yield group.engines["a"]
        finally:
            await asyncio.gather(*map(group.close, list(group.engines)))

    addresses = found(tmp_path)
    async with embedded() as engine:
        assert await engine.run(order, "before") == 42

    async with servers(tmp_path, addresses) as group:
        worker = await group.sites[await group.primary()].owner()
        assert (await worker.look_up("before")).run.status == 1
        await worker.append(start("during"))

    async with embedded() as engine:
        assert await engine.get(order, "during").result() == 42
        assert sorted([row.id async for row in engine.runs()]) == ["before", "during"]


@in_loop
async def test_a_standalone_directory_opens_as_a_server_and_back(tmp_path):
    async with Engine.open(tmp_path, workflows=[order]) as engine:
        assert await engine.run(order, "before") == 42

    async with Server.open(tmp_path, lease=LEASE_S) as server:
        site = Site(server)
        worker = await site.owner()
        assert (await worker.look_up("before")).run.status == 1
        await worker.append(start("during"))
    await site.close_workers()

    async with Engine.open(tmp_path, workflows=[order]) as engine:
        assert await engine.get(order, "during").result() == 42
        assert sorted([row.id async for row in engine.runs()]) == ["before", "during"]

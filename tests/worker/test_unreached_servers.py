"""A server reports the workers that could not follow a failover (SV-23)."""

from __future__ import annotations

import asyncio

import pytest

from cluster.local.ports import free_ports
from fusee import Engine, WorkerConfig
from fusee.admin.status.problems import EngineFacts, problems_of
from fusee.server.connection_checks import ConnectionChecks
from fusee.wire.worker_messages import ServersReached
from tests.server.scripted import served, with_manual_time
from tests.server.test_group import Servers
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, found, free_addresses
from tests.support.memory_worlds import ManualClock
from tests.worker.test_open import double


def worker(name, *addresses):
    url = "fusee://" + ",".join(addresses)
    return Engine.open(url, workflows=[double], worker=WorkerConfig(name=name))


@pytest.mark.real
@in_loop
async def test_a_missing_or_wrong_address_is_reported_and_a_stopped_server_is_not(tmp_path):
    group, listens = Servers(tmp_path, found(tmp_path)), free_addresses()
    wrong = f"127.0.0.1:{free_ports(1)[0]}"
    try:
        await asyncio.gather(*(group.open(one, listen=listens[one], plain=True) for one in NAMES))
        primary = await group.primary()
        second, third = (one for one in NAMES if one != primary)
        server = group.sites[primary].server

        def stranded():
            server.coordinator.reign.checks.repeat_all()
            return {one.name for one in server.runtime.backend.report_workers().stranded}

        async with (
            worker("whole", *listens.values()),
            worker("short", listens[primary]),
            worker("typo", listens[primary], listens[second], wrong),
        ):
            await until(stranded, {"short", "typo"}.__eq__, every_s=0.5)
            (problem,) = problems_of(EngineFacts(workers=server.runtime.backend.report_workers()))
            assert problem.code == "servers_unreached"
            assert "short reaches 1: its URL lists no more" in problem.remedy
            assert f"typo reaches 2: {wrong}: " in problem.remedy

            await group.sites.pop(third).server.close()
            await until(stranded, {"short"}.__eq__, every_s=0.5)
    finally:
        await group.close()


@pytest.mark.parametrize(
    ("failure", "expected"),
    [
        ("10.0.4.13:7002: closed at once", [False, False, False, True, False]),
        ("", [True, False, True, True, False]),
    ],
    ids=["an address that fails, twice in a row", "a short URL, at once"],
)
@with_manual_time
async def test_a_miss_is_reported_unless_a_restart_could_explain_it(tmp_path, failure, expected):
    async with served(tmp_path) as site:
        await site.owner()
        (session,) = site.server.coordinator.sessions.values()
        checks, reported = ConnectionChecks(ManualClock(), lambda: 3), []
        checks.add(session)

        for count in (2, 3, 2, 2, 3):
            checks.on_reached(session, ServersReached(count, failure if count < 3 else ""))
            reported.append(bool(checks.stranded()))

    assert reported == expected

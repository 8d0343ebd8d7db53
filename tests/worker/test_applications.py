"""A server serves one application (SV-24, SV-25)."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Context, Engine, EngineConfig, EngineError, workflow
from fusee.admin.status.problems import EngineFacts, problems_of
from tests.server.scripted import with_manual_time
from tests.server.test_group import Servers
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, found, free_addresses
from tests.worker.deployment import deployed, in_time


@workflow
async def order(ctx: Context) -> str:
    return "ordered"


@workflow
async def invoice(ctx: Context) -> str:
    return "invoiced"


@pytest.mark.parametrize(("workflows", "who"), [([invoice], "worker"), ([], "client")])
@with_manual_time
async def test_another_name_is_refused_and_no_name_is_admitted(tmp_path, workflows, who):
    async with deployed(tmp_path) as site:
        await site.workers(1, order, application="shop")

        with pytest.raises(EngineError, match=f"'shop', and this {who} belongs to 'billing'"):
            await site.join(*workflows, application="billing")

        unnamed = await site.join(order)
        assert await in_time(unnamed.run(order, "one")) == "ordered"


@with_manual_time
async def test_a_client_gives_its_server_no_name(tmp_path):
    async with deployed(tmp_path) as site:
        await site.join(application="billing")

        (worker,) = await site.workers(1, order, application="shop")

        assert await worker.run(order, "one") == "ordered"


@with_manual_time
async def test_the_name_outlasts_a_restart_until_the_servers_setting_changes_it(tmp_path):
    async with deployed(tmp_path) as site:
        for setting, served, refused in [
            ("shop", "shop", "store"),
            (None, "shop", "store"),
            ("store", "store", "shop"),
            (None, "store", "shop"),
        ]:
            await site.stop_server()
            await site.start_server(config=EngineConfig(application=setting))

            with pytest.raises(EngineError, match=f"serves the application '{served}'"):
                await site.join(order, application=refused)
            (worker,) = await in_time(site.workers(1, order, application=served))
            await worker.close()


@pytest.mark.real
@in_loop
async def test_the_next_primary_refuses_another_name_that_comes_first(tmp_path):
    group, listens = Servers(tmp_path, found(tmp_path)), free_addresses()
    url = "fusee://" + ",".join(listens.values())
    try:
        await asyncio.gather(*(group.open(one, listen=listens[one], plain=True) for one in NAMES))
        async with Engine.open(url, workflows=[order], application="shop", wait="ready") as shop:
            await shop.run(order, "one")

        await group.sites.pop(await group.primary()).server.close()

        billing = Engine.open(url, workflows=[invoice], application="billing", wait="ready")
        with pytest.raises(EngineError, match="serves the application 'shop'"):
            await billing.__aenter__()
    finally:
        await group.close()


@pytest.mark.parametrize(
    ("workers", "is_problem"),
    [
        ([(None, order), (None, invoice)], True),
        ([("shop", order), (None, invoice)], True),
        ([("shop", order), ("shop", invoice)], False),
        ([("shop", order), (None, order, invoice)], False),
        ([(None, order), (None, invoice), (None, order, invoice)], False),
    ],
    ids=["unnamed", "one unnamed", "one name", "a common workflow", "linked by a third"],
)
@with_manual_time
async def test_workers_with_nothing_in_common_are_a_problem(tmp_path, workers, is_problem):
    async with deployed(tmp_path) as site:
        for name, *workflows in workers:
            await site.join(*workflows, application=name)
        report_workers = site.server.runtime.backend.report_workers
        report = await until(report_workers, lambda found: len(found.workers) == len(workers))

        codes = [one.code for one in problems_of(EngineFacts(workers=report))]

        assert ("applications_mixed" in codes) == is_problem

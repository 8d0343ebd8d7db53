"""Calls that concern the IDs of several workers: a reset to a new ID, and a bulk call."""

from __future__ import annotations

import pytest

from fusee import BulkResult
from tests.embed.runs.test_bulk import ended, inbox, started
from tests.embed.runs.test_fork import child, family, reached
from tests.embed.runs.test_reset import bulky_of, note
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop
from tests.worker.deployment import deployed, id_of


@pytest.mark.slow
@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["clear", "encrypted"])
@in_loop
async def test_a_long_journal_is_forked_from_another_worker_and_outlives_its_source(tmp_path, keys):
    calls: list[int] = []
    bulky = bulky_of(calls)
    async with deployed(tmp_path, lease_s=300) as site:
        first, second = await site.workers(2, bulky, keys=keys)
        client = await site.join(keys=keys)
        run = await first.start(bulky, id_of(first))
        await run.signal(note, "before")
        await reached(run, 9)

        fork = await client.get(bulky, run.id).reset(to=9, new_id=id_of(second))

        await run.terminate()
        await client.delete(run.id)
        await second.close()  # The other worker replays the fork.
        await fork.signal(note, "after")
        assert await fork.result() == ["0123456", "before", "after"]
        assert calls == list(range(7))


@in_loop
async def test_a_fork_on_another_worker_gets_the_result_of_the_sources_child(tmp_path):
    async with deployed(tmp_path, lease_s=300) as site:
        first, second = await site.workers(2, family, child)
        run = await first.start(family, id_of(first))
        await reached(run, 7)
        fork = await run.reset(to=5, new_id=id_of(second), repeat_effects=True)

        await first.get(child, f"{run.id}-second").signal(note, "shared")

        assert [(await one.result())[2] for one in (run, fork)] == ["shared", "shared"]


@in_loop
async def test_a_clients_bulk_call_reaches_the_runs_of_all_workers_once(tmp_path):
    async with deployed(tmp_path, lease_s=300) as site:
        first, _ = await site.workers(2, inbox, keys=(KEY,))
        runs = await started(first, 20)
        everything = (await site.join(keys=(KEY,))).bulk("Team = 'a'")

        for _ in range(2):
            assert await everything.signal(note, "x") == BulkResult(20, done=20)
        assert await everything.pause("why") == await everything.resume() == BulkResult(20, done=20)

        await first.bulk(runs).signal(note, "end")
        assert await ended(runs) == [["x"]] * 20

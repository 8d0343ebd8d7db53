"""The actor of an action in a group: through a backup, across a failover, and below level 5."""

from __future__ import annotations

import os

import pytest

from fusee import acting_as
from tests.embed.control.test_actors import events
from tests.embed.group.test_calls import three, waiter
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop
from tests.worker.deployment import deployed, in_time


@in_loop
async def test_every_action_works_and_names_its_actor():
    async with three() as (group, replicas):
        run = await replicas[2].engine.start(waiter, "a", "one")

        with acting_as("anna", "why"):
            await run.signal("other")
            await run.pause()
            reset = await run.reset(to=1)
            await reset.terminate()
        group.elect(replicas[1])
        await group.settle()

        actions = ("pause", "reset", "signal other", "terminate")
        assert sorted(await events(reset)) == [(action, "anna", "why") for action in actions]


@pytest.mark.parametrize("is_encrypted", [False, True])
@with_manual_time
async def test_a_server_without_workers_records_the_name_even_without_a_key(tmp_path, is_encrypted):
    settings = {"keys": [os.urandom(32)]} if is_encrypted else {}
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, waiter, **settings)
        await worker.start(waiter, "a", "one")
        await in_time(worker.close())
        run = (await site.join(**settings)).get(waiter, "a")

        with acting_as("anna", "why"):
            await in_time(run.pause())
            await in_time(run.terminate())

        await site.workers(1, waiter, **settings)  # A description needs the key.
        reason = "" if is_encrypted else "why"
        assert await in_time(events(run)) == [
            (one, "anna", reason) for one in ("pause", "terminate")
        ]

"""The actor of an action in a group: through a backup, across a failover, and below level 5."""

from __future__ import annotations

import pytest

from fusee import acting_as
from tests.embed.control.test_actors import events
from tests.embed.group.test_calls import three, waiter
from tests.support.aio import in_loop


@pytest.mark.parametrize("level", [4, 5])
@in_loop
async def test_every_action_works_and_names_its_actor_from_level_5_on(level):
    async with three() as (group, replicas):
        for replica in replicas:
            replica.engine.runtime.core.log.format_level = level
        run = await replicas[2].engine.start(waiter, "a", "one")

        with acting_as("anna", "why"):
            await run.signal("other")
            await run.pause()
            reset = await run.reset(to=1)
            await reset.terminate()
        group.elect(replicas[1])
        await group.settle()

        if level == 5:
            actions = ("pause", "reset", "signal other", "terminate")
            assert sorted(await events(reset)) == [(action, "anna", "why") for action in actions]
        else:
            expected = [("reset", "", ""), ("pause", "", "why"), ("terminate", "", "why")]
            assert await events(reset) == expected

"""Which delays cost a worker its shards, and which do not (PG-10)."""

import pytest

from fusee.wire import worker_messages as m
from tests.server.scripted import LEASE_S, V1, pass_time, served, with_manual_time


@pytest.mark.parametrize(
    ("welcome", "echoes", "shards"),
    [
        pytest.param(0, [0.5], 32, id="one-block"),
        pytest.param(0, [0.5, 0.5], 0, id="two-blocks"),
        pytest.param(0, [0.5, 0.2, 0.5], 32, id="prompt-between-blocks"),
        pytest.param(0, [0.5, 0.35, 0.5], 0, id="nearly-overdue-between-blocks"),
        pytest.param(0.1, [0.5], 0, id="late-welcome-and-block"),
        pytest.param(0.1, [0.2, 0.5], 32, id="prompt-after-late-welcome"),
    ],
)
@with_manual_time
async def test_only_two_overdue_echoes_in_a_row_move_the_shards(tmp_path, welcome, echoes, shards):
    """`welcome` and `echoes` are the delays of a worker's heartbeats, in lease periods."""
    async with served(tmp_path) as site:
        prompt = await site.owner()
        late = await site.connect()
        late.say_hello(takes_shards=True, workflows=[V1])
        await late.expect(m.WorkerWelcome)
        await pass_time(welcome * LEASE_S, prompt)
        await late.beat()
        await late.until(lambda: len(late.leases) == 32)

        for delay in [*echoes, 0.2]:
            await pass_time(delay * LEASE_S, prompt)
            await late.beat()

        assert (len(late.leases), len(prompt.leases)) == (shards, 64 - shards)

"""Which delays cost a worker its shards, and which do not (PG-10, PG-11)."""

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


async def come_back(site, worker, delay_s, *alive, **hello):
    """Replace a worker's session by one that echoes the welcome after `delay_s`."""
    again = await site.connect()
    again.say_hello(worker.worker_id, takes_shards=True, workflows=[V1], **hello)
    await again.expect(m.WorkerWelcome)
    await pass_time(delay_s, *alive)
    await again.beat()
    await again.expect(m.Grant)
    await again.beat()
    return again


@with_manual_time
async def test_a_holder_that_returns_late_gets_no_calls_for_a_short_time(tmp_path, caplog):
    async with served(tmp_path) as site:
        prompt, late = await site.pair()
        workflow_id = late.an_id()
        late.writer.write(b"garbage")
        await late.end_reason()
        prompt.call(workflow_id)

        late = await come_back(site, late, 1, prompt)

        await prompt.expect(m.RoutedCall, workflow_id=workflow_id)
        assert not late.all_of(m.RoutedCall)
        await pass_time(1.8 * LEASE_S, prompt, late)
        assert not late.leases
        await pass_time(0.4 * LEASE_S, prompt, late)
        await late.until(lambda: len(late.leases) == 32)
        assert "too slow" not in caplog.text


@with_manual_time
async def test_a_late_holder_serves_until_a_prompt_worker_has_returned(tmp_path):
    async with served(tmp_path, tmp_path / "data") as site:
        prompt, late = await site.pair()
        await site.server.close()

    async with served(tmp_path, tmp_path / "data") as site:
        late = await come_back(site, late, 1)
        assert len(late.leases) == 32

        await site.owner(worker_id=prompt.worker_id)


@with_manual_time
async def test_a_late_holder_keeps_its_shards_if_the_other_lacks_its_code(tmp_path):
    async with served(tmp_path) as site:
        other = await site.connect()
        other.say_hello(takes_shards=True, workflows=[("order", "0")])
        await other.expect(m.WorkerWelcome)
        await other.beat()
        late = await site.join()
        await late.until(lambda: len(late.leases) == 32)

        late = await come_back(site, late, 1, other)

        assert not late.all_of(m.Revoke)


@with_manual_time
async def test_a_late_return_of_one_worker_does_not_protect_a_slow_one(tmp_path):
    async with served(tmp_path) as site:
        slow, late = await site.pair()
        late = await come_back(site, late, 1, slow)
        await slow.until(lambda: len(slow.leases) == 64)

        for _ in range(2):
            await slow.beat()
            await pass_time(0.5 * LEASE_S, late)

        await slow.expect(m.Revoke)
        await late.until(lambda: len(late.leases) == 64)

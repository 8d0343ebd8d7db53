"""An autoscaler sees how many steps of each pool wait and run."""

from tests.embed.steps.test_pools import opened, started
from tests.metrics.test_counters import measured, scraped
from tests.support.aio import in_loop, spin
from tests.support.fakes.step_workers import ScriptedWorker


def usage(engine):
    found = scraped(engine)
    names = "waiting_steps", "running_steps", "started_steps_total"
    return [found.get(f"fusee_pool_{name}", pool="gpu") for name in names]


@in_loop
async def test_the_waiting_and_running_steps_of_a_pool_are_reported_down_to_zero():
    async with measured(opened()) as engine:
        worker = ScriptedWorker(engine)
        for workflow_id in "abc":
            await started(engine, workflow_id)
        token, _ = await worker.take()
        await spin(30)
        assert usage(engine) == [2, 1, 1]

        for _ in range(2):
            await worker.finish(token, value=[])
            token, _ = await worker.take()
        await worker.finish(token, value=[])

        assert usage(engine) == [0, 0, 3]

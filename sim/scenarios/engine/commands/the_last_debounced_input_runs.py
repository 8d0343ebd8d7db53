"""Neither the queue_timeout nor the parent of an earlier start ends the last debounced input."""

from sim.harness.model import ModelQueueHarness
from sim.model.queues import QUEUE


def play(play: ModelQueueHarness) -> None:
    async def debounce(workflow_id: str, **options: object) -> None:
        await play.start(workflow_id, play.step(), debounce_us=10_000, **options)

    async def story() -> None:
        await play.start("blocker", play.do("sleep", us=500_000), queue=QUEUE.name)
        await debounce("same", queue=QUEUE.name, queue_timeout_us=400_000)
        await debounce("longer", queue=QUEUE.name, queue_timeout_us=100_000)
        await debounce("longer", queue=QUEUE.name, queue_timeout_us=900_000)
        await debounce("unlimited", queue=QUEUE.name, queue_timeout_us=100_000)
        await debounce("unlimited")
        await play.world.sleep(0.3)
        await debounce("same", queue=QUEUE.name, queue_timeout_us=400_000)

        child = play.child("child", [play.step()], "detach", delay_us=900_000)
        await play.start("parent", child, play.do("sleep", us=50_000))
        await play.start("child", play.step(), debounce_us=200_000)

    play.run(story())

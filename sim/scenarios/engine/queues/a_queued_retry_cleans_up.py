"""A reset run that is cancelled in its queue, or reaches its queue_timeout, still cleans up."""

from sim.harness.model import ModelQueueHarness
from sim.model.queues import QUEUE


def play(play: ModelQueueHarness) -> None:
    async def story() -> None:
        for workflow_id, timeout_us in ("cancelled", 0), ("late", 50_000):
            program = play.step(), play.guarded(play.do("sleep", us=20_000), play.step())
            await play.start(workflow_id, *program, queue=QUEUE.name, queue_timeout_us=timeout_us)
            await play.world.sleep(0.1)
        await play.start("blocker", play.do("sleep", us=500_000), queue=QUEUE.name)
        for workflow_id in "cancelled", "late":
            options = {"to": 2, "reapply": "all", "repeat_effects": True}
            await play.send(play.calls.reset("reset", workflow_id, 1, **options))
        await play.send(play.calls.control("cancel", "cancelled", 2))
        await play.world.sleep(0.1)
        await play.restart()

    play.run(story())

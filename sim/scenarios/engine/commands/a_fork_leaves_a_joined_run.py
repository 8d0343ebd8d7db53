"""A fork does not wait for the cleanup of a run that its source had only joined (CH-5)."""

from sim.harness.model import ModelHarness
from sim.scenarios import ScenarioFailed


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("b", play.guarded(play.idle(), play.idle()))
        child = play.child("b", [play.step()], "await", on_conflict="use_existing")
        await play.start("a", play.do("timeout", us=10_000, body=[child]), play.step())
        await play.world.sleep(0.1)
        await play.send(play.calls.control("cancel", "b", 1))
        fork = play.calls.fork("a/1", to=4, reapply="all", repeat_effects=True)
        await play.send(fork)
        await play.world.sleep(0.1)
        replies.append(await play.send(play.calls.describe(fork.request.workflow_id, None)))

    replies: list = []
    play.run(story())
    if replies[0].value[1] != "completed":
        raise ScenarioFailed(f"the fork has not ended as its source did: {replies[0]}")

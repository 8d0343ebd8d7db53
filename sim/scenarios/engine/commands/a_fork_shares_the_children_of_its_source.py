"""A fork gets the result of a child that its source has started, and the source gets it too."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        child = play.child("b", [play.do("sleep", us=500_000)], "await")
        await play.start("a", play.step(), child, play.step())
        await play.world.sleep(0.05)
        await play.send(play.calls.fork("a/1", to=1, reapply="all", repeat_effects=False))
        await play.send(play.calls.fork("a/1", to=3, reapply="all", repeat_effects=False))

    play.run(story())

"""A retry takes back only the last failure, and drops no call that has a key."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("a", play.step(), play.step(), play.do("raise", strict=True))
        await play.world.sleep(0.05)
        await play.send(play.calls.reset("retry", "a", 1))

    play.run(story())

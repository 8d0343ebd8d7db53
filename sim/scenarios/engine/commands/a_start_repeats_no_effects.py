"""Without `reuse`, a start follows a terminated run only if that had no effects (ID-3)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("a", play.step(), play.idle())
        await play.start("b", play.step(kind="read"), play.idle())
        for name in "ab":
            await play.send(play.calls.control("terminate", name, 1))
        await play.restart()
        for name in "ab":
            await play.start(name, play.step(), reuse=None)

    play.run(story())

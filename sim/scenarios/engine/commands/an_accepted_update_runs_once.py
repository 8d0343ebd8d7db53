"""An accepted update runs once, also if it is repeated after a crash and a continue-as-new."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        rest = [play.do("mark"), play.do("sleep", us=900_000)]
        await play.start("a", play.do("sleep", us=50_000), play.do("continue", program=rest))
        update = play.calls.update("a", 1, [play.step()], limit=9)
        await play.send(update)
        await play.restart()
        await play.send(update)
        await play.world.sleep(0.1)
        await play.send(update)

    play.run(story())

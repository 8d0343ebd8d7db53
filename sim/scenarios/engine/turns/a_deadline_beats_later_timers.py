"""A deadline that passes while the engine closes comes before the timers that are due later."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        busy = play.step("background", time_us=600_000)
        await play.start("a", busy, play.do("sleep", us=200_000), timeout_us=100_000)
        (await play.world.serving()).close()
        await play.world.sleep(1.0)

    play.run(story())

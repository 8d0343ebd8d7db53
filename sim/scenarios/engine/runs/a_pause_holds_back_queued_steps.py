"""A step that waits for room in the executor does not start while its run is paused."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("a", *(play.step("background", time_us=50_000) for _ in range(3)))
        await play.send(play.calls.control("pause", "a", 1))
        await play.world.sleep(0.2)
        await play.send(play.calls.control("resume", "a", 1))

    play.run(story())

"""A reset keeps earlier results and all signals, and gives new keys from its position on."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        first = play.step("background", time_us=20_000)
        await play.start("a", first, play.step(), play.do("sleep", us=900_000))
        await play.send(play.calls.signal("a", 1, "paid"))
        await play.world.sleep(0.05)
        await play.send(play.calls.reset("reset", "a", 1, to=2, reapply="all", repeat_effects=True))

    play.run(story())

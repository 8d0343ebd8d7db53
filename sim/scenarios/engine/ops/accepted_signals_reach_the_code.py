"""A signal reaches a wait that is overdue, and a handler that is registered late (SG-4, SG-10)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        wait = play.do("wait", signal="paid", us=50_000)
        await play.start("a", wait, play.do("on_signal", signal="packed", body=[]))
        await play.send(play.calls.signal("a", 1, "packed"))
        with play.turns_withheld():
            await play.world.sleep(0.1)
            await play.send(play.calls.signal("a", 1, "paid"))

    play.run(story())

"""A signal that came in time wins, although its timeout fires before the run gets a turn."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("evicted", play.do("wait", signal="paid", us=50_000))
        wait = play.do("wait", signal="paid", us=900_000)
        await play.start("in-timeout", play.do("timeout", us=50_000, body=[wait]))
        with play.turns_withheld():
            await play.send(play.calls.signal("evicted", 1, "paid"))
            await play.send(play.calls.signal("in-timeout", 1, "paid"))
            await play.world.sleep(0.1)
        play.world.evict()

        # Here the signal has to let two earlier updates go first.
        await play.start("busy", play.do("wait", signal="paid", us=50_000))
        with play.turns_withheld():
            for _ in range(2):
                play.send_later(play.calls.update("busy", 1, [], limit=9))
            await play.world.sleep(0.005)
            await play.send(play.calls.signal("busy", 1, "paid"))
            await play.world.sleep(0.1)

    play.run(story())

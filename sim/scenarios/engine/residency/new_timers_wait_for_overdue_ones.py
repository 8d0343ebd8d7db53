"""After a restart, a run's overdue timer fires before a timer that the run has started since."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        # The long replay of this run keeps the overdue timers of all runs waiting.
        await play.start("long", *(play.step() for _ in range(300)), play.step(time_us=900_000))
        await play.world.sleep(0.2)
        short = [play.do("wait", signal="paid", us=900_000), play.do("sleep", us=1)]
        await play.start("a", play.do("group", parts=[short, [play.do("sleep", us=50_000)]]))
        with play.turns_withheld():
            await play.send(play.calls.signal("a", 1, "paid"))
        play.world.crash()
        play.world.wall_offset_us += 100_000
        await play.world.serving()

    play.run(story())

"""A query is answered from the newest recorded state, whether its run is evicted or closed."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("a", play.step(), play.step(), play.do("sleep", us=900_000))
        play.world.evict()
        await play.send(play.calls.query("a", 1))
        await play.restart()
        await play.send(play.calls.query("a", 1))

        # This run ends before its first turn, in which it would send a message.
        await play.start("b", play.do("tell", id="a", signal="paid"), play.step(), delay_us=900_000)
        await play.send(play.calls.control("terminate", "b", 1))
        await play.send(play.calls.query("b", 1))

        # The first turn of this run is discarded, because it raises an error that holds the run.
        await play.start("c", play.do("mark"), play.do("bug", strict=True))
        await play.send(play.calls.control("terminate", "c", 1))
        await play.send(play.calls.query("c", 1))

    play.run(story())

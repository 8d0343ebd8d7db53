"""A run that had ended before its reset gives that end to nobody after a deletion (CN-4)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        paying = [play.do("sleep", us=500_000)]
        await play.start("a", play.child("b", paying, "await", close_policy="abandon"))
        await play.world.sleep(0.1)
        await play.send(play.calls.control("terminate", "a", 1))
        await play.send(play.calls.control("terminate", "b", 1))
        await play.send(play.calls.reset("reset", "b", 1, to=1, reapply="all", repeat_effects=True))
        await play.send(play.calls.result("b", 1))
        await play.send(play.calls.delete("b", 2))
        await play.send(play.calls.result("b", 1))
        await play.world.sleep(30)  # From here on, only the run store knows of the reset.
        await play.send(play.calls.reset("reset", "a", 1, to=2, reapply="all", repeat_effects=True))
        await play.send(play.calls.result("a", 1))

    play.run(story())

"""A reset drops the refusal of a start that the code has cancelled, and no child starts (CH-5)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("b", play.do("sleep", us=100_000))
        child = play.child("b", [play.step()], "withdraw", on_conflict="fail", reuse="allow")
        await play.start("a", play.do("group", parts=[[child | {"us": 0}], [play.step()]]))
        await play.world.sleep(0.3)
        await play.send(play.calls.reset("reset", "a", 1, to=3, reapply="all", repeat_effects=True))
        await play.world.sleep(0.1)

    play.run(story())

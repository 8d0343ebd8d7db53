"""The request of a deleted run starts no other, and neither does `reuse="reject"` (ID-5)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        program = [play.step()]
        start = play.calls.start("a", program)
        await play.send(start)
        await play.world.sleep(0.1)
        await play.send(play.calls.delete("a", 1))
        await play.send(start)  # The store has not applied the deletion yet.
        await play.restart()
        await play.world.sleep(5)
        await play.send(start)
        await play.start("a", play.step(), reuse="reject")

    play.run(story())

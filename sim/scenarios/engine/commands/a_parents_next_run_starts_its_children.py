"""A child starts again only if a start or a reset of its parent has dropped its call (CH-11)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        def twice() -> list:
            return [play.child("b", [play.step()], "await", reuse=None) for _ in range(2)]

        for _ in range(2):
            await play.start("a", *twice())
            await play.world.sleep(0.1)
        for ordinal, position in ((2, 2), (3, 1)):
            options = {"to": position, "reapply": "all", "repeat_effects": True}
            await play.send(play.calls.reset("reset", "a", ordinal, **options))
            await play.world.sleep(0.1)

    play.run(story())

"""A run that is cancelled before its first turn ends without one, also after a crash (CT-16)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("a", play.guarded(play.step(), play.step()), delay_us=5_000_000)
        with play.turns_withheld():
            await play.start("b", play.guarded(play.step(), play.step()))
            for name in "ab":
                await play.send(play.calls.control("cancel", name, 1))
        await play.restart()

    play.run(story())

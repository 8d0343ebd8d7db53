"""A run that returns waits for the cleanup of the tasks that it has left (CT-17)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        refund = play.do("sleep", us=800_000), play.step()
        loser = [play.guarded(play.do("sleep", us=900_000), *refund)]
        await play.start("a", play.do("first", parts=[loser, [play.step()]]))

    play.run(story())

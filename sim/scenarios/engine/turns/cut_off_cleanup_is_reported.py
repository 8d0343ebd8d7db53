"""The log reports the cleanup that outlasts the grace period of a time limit or of a return."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    def refunding() -> list:
        return [play.guarded(play.do("sleep", us=900_000), play.do("sleep", us=40_000_000))]

    async def story() -> None:
        await play.start("a", *refunding(), timeout_us=20_000, grace_us=20_000)
        await play.start("b", play.do("first", parts=[refunding(), [play.step()]]))

    play.run(story())

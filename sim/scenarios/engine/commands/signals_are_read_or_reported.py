"""A run without code refuses signals, and the log reports those left unread (SG-8, SG-9)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        await play.start("a", play.do("sleep", us=300_000))
        await play.send(play.calls.signal("a", 1, "paid"))
        await play.start("b", play.step("background", time_us=200_000))
        await play.start("c", play.do("tell", id="b", signal="paid"))
        await play.send(play.calls.signal("b", 1, "paid"))

    play.run(story())

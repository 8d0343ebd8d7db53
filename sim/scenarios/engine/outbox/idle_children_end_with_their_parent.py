"""A close policy reaches a child that takes no turn, also one that was retried (CH-3, CH-7)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        failing = play.step(failures=1) | {"strict": True}
        children = [
            play.child("b", [play.do("mark"), play.idle()], "detach", close_policy="cancel"),
            play.child("c", [failing, play.idle()], "detach"),
        ]
        await play.start("a", *children, play.do("sleep", us=9_000_000))
        await play.world.sleep(0.1)
        play.calls.application.is_deployed = True  # It fixes the step.
        await play.send(play.calls.reset("retry", "c", 1))
        await play.restart()
        await play.send(play.calls.control("terminate", "a", 1))

    play.run(story())

"""A cancellation reaches its run: from the run itself, from a parent, and across a continue."""

from sim.harness.model import ModelHarness
from sim.model.programs import Instruction


def play(play: ModelHarness) -> None:
    async def story() -> None:
        def nap() -> Instruction:
            return play.do("sleep", us=900_000)

        await play.start("itself", play.do("stop", id="itself"), nap())

        busy = [play.do("mark"), *(play.step(time_us=10_000) for _ in range(8))]
        await play.start("parent", play.child("child", busy, "detach", close_policy="cancel"))

        # The run has asked to continue, and still waits for a cancelled step.
        slow = [play.step(time_us=100_000, is_stubborn=True)]
        rest = play.do("continue", program=[play.do("mark"), nap()])
        await play.start("chain", play.do("timeout", us=1_000, body=slow), rest)
        await play.send(play.calls.control("cancel", "chain", 1))

    play.run(story())

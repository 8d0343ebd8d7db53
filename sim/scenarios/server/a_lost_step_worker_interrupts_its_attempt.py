"""The at-most-once attempt of a lost step worker goes to no other step worker (AO-1, AO-3)."""

from __future__ import annotations

from sim.harness.pools import PoolServerHarness


class Interrupting(PoolServerHarness):
    """A deployment in which attempts may be interrupted."""

    interrupts = True


def play(play: Interrupting) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.serve(first, slots=0)
        await play.serve(second, slots=0)
        await play.serve(play.group.client)
        run = play.campaign(first, "a", ("pool", 300, 2))
        await play.until(lambda: bool(play.workload.once.calls), "the step is not called")
        play.group.client.crash()
        await play.serve(second)
        ends = await play.within(60.0, run)
        play.expect(ends == [2], f"the step ends with {ends}")

    play.run(story())

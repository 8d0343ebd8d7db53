"""Attempts that wait behind a function which has turned out long go to a free slot (RP-22)."""

from sim.harness.pools import PoolServerHarness


def play(play: PoolServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.serve(first, slots=0)
        await play.serve(second, slots=0)
        await play.serve(play.group.client)
        await play.sleep(1.5)
        await play.warm_up(first)
        ending = play.render(first, "a", (False, 3_000, 0), *[(False, 0, 0)] * 20)
        await play.called("a/1/1")
        await play.sleep(0.01)
        await play.serve(second)
        await play.sleep(0.5)
        waiting = [n for n in range(1, 22) if f"a/1/{n}" not in play.workload.calls]
        play.expect(not waiting, f"the steps {waiting} wait behind a slow one")
        await play.within(4.0, ending)

    play.run(story())

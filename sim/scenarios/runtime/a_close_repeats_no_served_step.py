"""A worker or a client that closes lets its served steps end, and reports them (RP-15)."""

from __future__ import annotations

from sim.harness.pools import PoolServerHarness


def play(play: PoolServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.serve(first, slots=0)
        await play.serve(second, slots=0)
        for name, machine in (("client", play.group.client), ("worker", second)):
            await play.serve(machine)
            run = play.render(first, name, (False, 300, 0))
            await play.called(f"{name}/1/1")
            machine.process.close()
            await play.within(1.0, run)

    play.run(story())

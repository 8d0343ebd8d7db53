"""A call that an owner has handed to itself is known to the broker once it is long (RP-24)."""

from sim.harness.pools import PoolServerHarness


def play(play: PoolServerHarness) -> None:
    async def story() -> None:
        machines = await play.settle()
        for machine in machines:
            await play.serve(machine, slots=4)
        await play.sleep(1.5)
        await play.warm_up(machines[0])
        for name in "abc":
            stage = [(False, 300, 0), *[(False, 0, 0)] * 9]
            await play.within(4.0, play.render(machines[0], name, *stage))
            await play.within(4.0, play.render(machines[0], name + "2", *[(False, 0, 0)] * 200))

    play.run(story())

"""A drained backup takes no steps, not even with a poll that was already waiting (RP-20)."""

from __future__ import annotations

from fusee.admin.status.poll import ask
from fusee.wire.admin_messages import Drain
from sim.harness.pools import PoolGroupHarness


def play(play: PoolGroupHarness) -> None:
    async def story() -> None:
        primary, drained = (await play.lead()).world, play.backup()
        for machine in play.group.machines:
            await play.serve(machine)
        await play.sleep(1.5)
        command = play.group.operator.run(
            lambda _, view: ask(drained.address, Drain(view.group_id))
        )
        await play.until(command.done, "the replica is not drained")
        await play.within(3.0, play.render(primary, "a", *[(False, 200, 0)] * 6))
        machines = {one.world for callers in play.workload.calls.values() for one in callers}
        play.expect(drained not in machines, "the drained replica has run a step")
        play.expect(len(machines) == 2, "the other backup has run no step")

    play.run(story())

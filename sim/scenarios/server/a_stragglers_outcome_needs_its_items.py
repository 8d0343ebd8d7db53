"""An owner that loses a straggler's items with its session does not keep the outcome (SW-4)."""

from __future__ import annotations

from itertools import count

from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from sim.harness.streams import StreamServerHarness


def play(play: StreamServerHarness) -> None:
    async def story() -> None:
        group = play.group
        old, new = group.workers[0], group.workers[-1]
        await play.until(group.is_balanced, "the shards do not settle")
        shard = min(old.shards)
        name = next(one for n in count() if shard_of(one := f"a-{n}", SHARD_COUNT) == shard)
        await play.start(name, play.step(writes=[[0]], pause_s=0.15))
        new.begin()
        await play.until(lambda: shard in new.shards, "the shard does not move")

        # The item misses the server, so the straggler sends it again with its outcome.
        group.worker_network.change({(old.slot, group.machines[0].slot)})
        await play.until(lambda: not old.process.engine.runtime.runner.running, "it does not end")
        group.primary.die()
        group.worker_network.change(set())

        def has_appended_outcome() -> bool:
            run = new.process.engine.runtime.core.table.remembered(name)
            return bool(run and run.writers and not run.in_flight)

        await play.until(has_appended_outcome, "the owner does not get the outcome")
        group.primary.die()

    play.run(story())

"""A store is flushed before the superblock names it, whether it was made or received.

See RS-5, C-13.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.unreadable_batch import UnreadableBatchHarness, log_of

if TYPE_CHECKING:
    from sim.cluster.machine import Machine


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        backup = play.backup()
        assert backup.process is not None
        while not log_of(backup.process).superblock.checkpoint.op:
            await play.work(primary)
        _cut_power(backup)
        await play.fail_store(backup)
        await play.level()
        backup.was_store_hurt = False
        _cut_power(backup)
        await play.level()

    play.run(story())


def _cut_power(machine: Machine) -> None:
    machine.stores.crash(lambda images: images[0])
    machine.crash()

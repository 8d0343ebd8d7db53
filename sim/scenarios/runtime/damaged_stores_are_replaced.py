"""A replica fetches another's store if its own is lost and its log is too short to rebuild it.

See C-17.

So it does when a row is damaged that nobody asks for (RS-22).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.unreadable_batch import UnreadableBatchHarness, log_of

if TYPE_CHECKING:
    from fusee.io.wal.replica import ReplicaLog
    from sim.cluster.machine import Machine


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        for damage in ("gone", "known", "hidden"):
            hurt = play.backup()
            while _log(hurt)._content.log.base.op == 0:
                await play.work(primary, 20)
            before = _damage(hurt, damage)
            primary = await play.lead()
            await play.work(primary, 20)
            await play.sleep(2)
            _expect_another(play, hurt, before)
        for _ in range(3):
            # Nothing else happens: at last all that others have is what is damaged here.
            before = _damage(hurt, "gone")
            await play.sleep(10)
            _expect_another(play, hurt, before)

    play.run(story())


def _log(machine: Machine) -> ReplicaLog:
    assert machine.process is not None
    return log_of(machine.process)


def _damage(hurt: Machine, damage: str) -> int:
    """Let a replica come back without its store, or with a damaged one; return which it was."""
    store_op = _log(hurt).superblock.store_op
    hurt.leave()
    hurt.was_store_hurt = True
    if damage == "gone":
        hurt.stores.remove(store_op)
    elif damage == "known":
        hurt.stores.place(store_op).mark_damaged()
    else:
        hurt.stores.place(store_op).connect().execute("UPDATE runs SET status = 3")
        hurt.stores.close()
    hurt.begin()
    return store_op


def _expect_another(play: UnreadableBatchHarness, hurt: Machine, before: int) -> None:
    play.expect(_log(hurt).superblock.store_op > before, "it keeps a store that is of no use")

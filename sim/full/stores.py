"""Run store faults of a standalone engine, and the operator's response to them.

the disk is full or hangs    ends by itself, sometimes only after new work had to wait (RS-10)
a write fails                the process stops writing the store, and is restarted later
the store is lost            it is rebuilt; or opening is refused (RS-6), and it is restored
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.errors import DirectoryRefused, RunStoreDamaged
from fusee.base.limits import STORE_BEHIND_S_MAX, STORE_STUCK_S
from fusee.io.wal.files import read_superblock
from fusee.testing.world.device import SimDevice
from fusee.testing.world.fault_plan import NoFaults

if TYPE_CHECKING:
    from random import Random

    from fusee.testing.world.store_disk import StoreDisks
    from sim.store_faults import StoreProcess, StoreWorld

STUCK_US: Final = round((STORE_BEHIND_S_MAX + STORE_STUCK_S + 2) * 1e6)
TIMES_US: Final = (400_000, 400_000, 3_000_000, 3_000_000, STUCK_US)
"""How long a fault lasts. A long one is dear: each second a transaction is tried in vain."""
LOST: Final = 0.15
"""How often the store is gone when a process comes back."""
LOST_FOR_GOOD: Final = 0.5
"""The same where the log has let go of its beginning, which few do, and late."""
FILES_FAIL: Final = 0.15
"""Files fail at any time, for flushes are rare, and so are openings."""
NOTICED: Final = 0.4


class StoreFaultInjector:
    """Injects faults into one machine's store, and knows which refusals they justify."""

    def __init__(self, world: StoreWorld, random: Random, count: int) -> None:
        """`count` is how often its disk has a fault under a running process; with 0 it is sound."""
        self._world = world
        self._random = random
        self._count = count
        self._lost: StoreDisks | None = None
        """What the log cannot make up for, until somebody brings it back."""
        self._usual_fail = world.store_fail = FILES_FAIL * count * world.is_on_files

    async def rage(self) -> None:
        """Strike while there is work."""
        world, random = self._world, self._random
        for _ in range(self._count):
            await world.sleep(random.random() * random.choice([0.3, 3.0]))
            await world.serving()
            process = world.process
            if process is None:
                continue
            if random.random() < 0.7:
                process.hold_store(random, TIMES_US)
                continue
            world.store_fail = 0.5
            await world.sleep(random.choice(TIMES_US) / 1e6)
            world.store_fail = self._usual_fail
            self._restart_if_failed()

    def on_second(self) -> None:
        """A second has passed: somebody may notice that files have failed."""
        if self._usual_fail and self._random.random() < NOTICED:
            self._restart_if_failed()

    async def end(self) -> None:
        """There is peace, and now somebody does."""
        if self._usual_fail:
            await self._world.serving()
            self._restart_if_failed()

    def _restart_if_failed(self) -> None:
        process = self._world.process
        if process is not None and process.has_store_failed:
            self._random.choice([process.close, process.die])()

    def on_boot(self) -> None:
        """Let the store be gone, now and then."""
        world = self._world
        if not self._count or isinstance(world.plan, NoFaults):
            return
        superblock = read_superblock(SimDevice(world.disk))
        if superblock is None or world.stores.place(0).is_empty:
            return
        if self._random.random() >= (LOST_FOR_GOOD if superblock.base.op else LOST):
            return
        world.marks.hit("fault:store-lost")
        if superblock.base.op:
            self._lost = world.stores
        world.stores = world.blank_stores()

    def on_open(self) -> list[str]:
        """Return what is wrong with an opening that has succeeded."""
        if self._lost is None:
            return []
        return ["opened without its run store, though the log does not reach back (RS-6)"]

    def on_end(self, process: StoreProcess) -> list[str]:
        """Return what is wrong with a life. To build a store anew hides what was done to it."""
        feeder = process.engine.runtime.feeder if process.has_opened else None
        failure = feeder.store.failure if feeder is not None else None
        if isinstance(failure, RunStoreDamaged) and not process.has_store_failed:
            return [f"an undamaged run store was discarded: {failure}"]
        return []

    def mends(self, refusal: BaseException) -> bool:
        """Bring the store back if a refusal has that cause, and names it; say whether it does."""
        world = self._world
        is_named = f"{world.stores.place(0).name} cannot be used" in str(refusal)
        if self._lost is None or not (is_named and isinstance(refusal, DirectoryRefused)):
            return False
        world.marks.hit("store:refused")
        world.stores, self._lost = self._lost, None
        return True

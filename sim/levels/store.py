"""The store level: the real run store, fed from a log that is trimmed to its last savepoint.

In each seed, several processes use one store in turn. Each applies random runs, and ends with a
clean close or a crash between any two statements. Sometimes the disk is full for a while. A crash
leaves the last savepoint or any later commit. Whenever the store has caught up, its answers are
compared with a reference model, and its content with a store that was built in one transaction.
"""

from __future__ import annotations

import sqlite3
from typing import TYPE_CHECKING, Final

from fusee.base.limits import STORE_QUEUE_BYTES_MAX
from fusee.testing.world.device import PowerLost
from fusee.testing.world.outcome import SeedOutcome
from fusee.testing.world.seeds import stream
from sim.store.changes import RUN_MARKS, change
from sim.store.seed import Options, StoreSeed
from sim.store.world import Countdown, StoreWorld

if TYPE_CHECKING:
    from random import Random

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "store"
FAMILIES: Final = ("crash", "full-disk")
MARKS: Final = (
    *("crash:between", "crash:inside", "crash:older-commit", "disk:full", "life:closed"),
    "run:deleted",
    *RUN_MARKS,
)
WORK: Final = {"batches": 20, "lives": 3}
QUEUES_BYTES: Final = (0, 2_000, STORE_QUEUE_BYTES_MAX)
"""What finds no room in the queue is read from the log."""


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    return _Run(seed, options).outcome()


class _Run(StoreSeed):
    """One seed."""

    world: StoreWorld

    def __init__(self, seed: int, options: Options) -> None:
        super().__init__(seed, options)
        self.world = StoreWorld(stream(seed, "queue").choice(QUEUES_BYTES))

    def run(self) -> None:
        """Run random operations and faults, and check the store from time to time."""
        random = self._random
        for _ in range(min(random.randrange(50, 300), self._options.events_max)):
            change(self.world.log, random, self.marks)
            if random.random() < 0.3:
                self.world.commit(is_mark=random.random() < 0.2)
                self._note("batch", len(self.world.log.batches))
            elif random.random() < 0.05:
                self.world.log.seal()  # The store hears of it with the next one.
            if random.random() < 0.2:
                self.world.run_for(random.choice((100, 30_000, 200_000, 15_000_000)))
            if isinstance(self.world.keeper.failure, PowerLost):
                self._crash("inside")
            self._fault(self._faults)
            if random.random() < 0.02:
                self._check()
        self._check()

    def _fault(self, random: Random) -> None:
        chance, without = random.random(), self._options.without
        if chance < 0.03 and "crash" not in without:
            self._crash("between")
        elif chance < 0.05:
            self.world.close()
            self.marks.hit("life:closed")
            self._note("closed")
        elif chance < 0.08 and "crash" not in without:
            self.world.fault = Countdown(random.randrange(12), PowerLost())
        elif chance < 0.11 and "full-disk" not in without:
            full = sqlite3.OperationalError("database or disk is full")
            self.world.fault = Countdown(random.randrange(12), full)
            self.marks.hit("disk:full")

    def _crash(self, where: str) -> None:
        self.marks.hit(f"crash:{where}")

        def choose(images: list[bytes]) -> bytes:
            number = self._faults.randrange(len(images))
            if number < len(images) - 1:
                self.marks.hit("crash:older-commit")
                self.counters["fault:lost-commits"] += 1
            self._note("crash", where, number, len(images))
            return images[number]

        self.counters["crashes"] += 1
        self.world.crash(choose)
        self.counters["recoveries"] += 1

    def _check(self) -> None:
        known = len(self.world.log.runs)
        self.world.commit(is_mark=True)
        if len(self.world.log.runs) < known:
            self.marks.hit("run:deleted")
        self.world.check()
        self._note("checked", self.world.keeper.index.state.content.hex()[:16])

    def _note(self, code: str, *values: int | str) -> None:
        self.trace.add(self.world.scheduler.now_us, code, *values)

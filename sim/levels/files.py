"""The files level: the run store on real files, with faults injected below SQLite.

In each seed, several processes use one store in turn, compact it, and export and install
checkpoints. At any read, write, flush, truncation or removal by SQLite, the process may be killed,
power may fail, or the operation may fail. The disk may be full for a while. A power cut tears and
loses unflushed writes.

The other levels assume SQLite's guarantees. This one checks that Fusee uses SQLite in a way that
earns them. A seed is reproducible only with the same SQLite version.
"""

from __future__ import annotations

import sqlite3
from contextlib import closing
from typing import TYPE_CHECKING, Final

from fusee.testing.world.outcome import SeedOutcome
from sim.files.page_cache import LOSSES
from sim.files.volume import OPERATIONS
from sim.files.world import FileWorld
from sim.store.changes import change
from sim.store.seed import Options, StoreSeed
from sim.store.world import Violation, quietly

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "files"
FAMILIES: Final = ("kill", "power", "error", "flush-fail", "full-disk")
MARKS: Final = (
    *(f"{fault}:{at}" for fault in ("kill", "power") for at in (*OPERATIONS, "step")),
    *(f"failed:{operation}" for operation in OPERATIONS),
    *(f"hit:{doing}" for doing in ("open", "apply", "close", "give", "take", "compact")),
    *("disk:full", "checkpoint:given", "checkpoint:taken", "open:refused"),
)
_FLUSHES: Final = ("sync", "sync", "write-back")
WORK: Final = {"batches": 20, "lives": 3}


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    run = _Run(seed, options)
    try:
        return run.outcome()
    finally:
        run.world.volume.close()


class _Run(StoreSeed):
    """One seed."""

    world: FileWorld

    def __init__(self, seed: int, options: Options) -> None:
        super().__init__(seed, options)
        self.world = FileWorld(seed)
        self._families = [family for family in FAMILIES if family not in options.without]
        self._doing = ""
        self._has_failed = False
        """Whether an operation of this process has."""

    def run(self) -> None:
        """Run random operations and faults, and check the store from time to time."""
        random, world = self._random, self.world
        self._open()
        for _ in range(min(random.randrange(50, 200), self._options.events_max)):
            self._doing = "apply"
            change(world.log, random, self.marks)
            if random.random() < 0.4:
                world.commit(is_mark=random.random() < 0.3)
            if random.random() < 0.3:
                self._maybe_strike(0.3)
                world.run_for(random.choice((30_000, 300_000, 2_000_000, 15_000_000)))
            if world.is_alive:
                self._happen(random)
            if not world.is_alive:
                self._reboot()
        self._check()

    def _happen(self, random: Random) -> None:
        chance, world = random.random(), self.world
        if chance < 0.03:
            self._do("close", world.close)
        elif chance < 0.05 and world.keeper.fed_op == len(world.log.batches) > world.base_op:
            self._do("take", self._take)
        elif chance < 0.1:
            world.transfer.is_wanted = True
        elif chance < 0.2 and world.offered is not None:
            self._do("give", self._give)
        elif chance < 0.21:
            self._check()
        elif chance < 0.25:
            world.volume.is_full = False
        elif chance < 0.27:
            self._do("compact", self._compact)

    def _compact(self) -> None:
        with quietly():
            self.world.compactor.request(0)
        self.world.run_for(300_000)

    def _do(self, doing: str, what: Callable[[], None]) -> None:
        self._doing = doing
        self._note(doing)
        self._maybe_strike(0.6)
        what()

    def _give(self) -> None:
        if self.world.give():
            self.marks.hit("checkpoint:given")
        elif not self._has_failed:
            raise Violation("exporting a checkpoint failed on a healthy disk")

    def _take(self) -> None:
        world = self.world
        try:
            if world.take():
                self.marks.hit("checkpoint:taken")
            elif world.is_alive and not self._has_failed:
                raise Violation("installing a checkpoint failed on a healthy disk")
        except sqlite3.Error, Violation:
            if not self._is_excused:
                raise
            world.volume.halt(None)

    @property
    def _is_excused(self) -> bool:
        """Return whether a fault explains a failure of this process."""
        return self._has_failed or self.world.volume.is_full or not self.world.is_alive

    # ------------------------------------------------------------ lives

    def _open(self) -> None:
        while True:
            self._has_failed = False
            try:
                self._do("open", self.world.open)
            except sqlite3.Error, Violation:
                if not self._is_excused:
                    raise
                self.marks.hit("open:refused")
                self.world.volume.halt(None)
            if self.world.is_alive:
                return
            self.world.reboot()

    def _reboot(self) -> None:
        self.world.reboot()
        self._open()
        self.counters["recoveries"] += 1

    def _check(self) -> None:
        world = self.world
        self._note("check")
        world.volume.heal()
        world.check()
        with closing(world.disk.connect()) as connection:
            world.check_rows(connection, len(world.log.batches))

    # ------------------------------------------------------------ faults

    def _maybe_strike(self, chance: float) -> None:
        """Choose a fault, and the operation at which it occurs."""
        random, volume = self._faults, self.world.volume
        if not self._families or random.random() >= chance:
            return
        family = random.choice(self._families)
        if family == "full-disk":
            volume.is_full = True
            self.marks.hit("disk:full")
            self._note("full")
            return
        wanted = random.choice((*OPERATIONS, "write", "step"))
        if family == "flush-fail":
            wanted = random.choice(_FLUSHES)
            volume.flush_loss, volume.shows_lost_writes = (
                random.choice(LOSSES),
                random.random() < 0.5,
            )
        elif family == "error":
            wanted = random.choice([one for one in OPERATIONS if one not in _FLUSHES])
        left = random.randrange(random.choice((5, 40, 120)) if wanted in ("read", "write") else 3)

        def fails(operation: str, name: str) -> bool:
            nonlocal left
            left -= operation == wanted
            return operation == wanted and left == -1 and self._strike(family, operation, name)

        volume.fails = fails

    def _strike(self, family: str, operation: str, name: str) -> bool:
        """Return whether the operation fails."""
        self._note(family, operation, name)
        self.marks.hit(f"hit:{self._doing}")
        self.counters[f"fault:{family}"] += 1
        if family in ("kill", "power"):
            self.marks.hit(f"{family}:{operation}")
            self.counters["crashes"] += 1
            self.world.volume.halt(self._faults.choice(LOSSES) if family == "power" else None)
            return False
        self.marks.hit(f"failed:{operation}")
        self._has_failed = True
        return True

    def _note(self, code: str, *values: int | str) -> None:
        self.trace.add(len(self.world.log.batches), code, self.world.base_op, *values)

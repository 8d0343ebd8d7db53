"""The store level: the real fold, database and keeper over a log that forgets what they have.

A seed is a store that lives through some processes. Each is fed with random runs, and ends by a
crash between any two statements, or in order; now and then the disk is full for a while. A crash
leaves the last savepoint or any later commit. Whenever the store has caught up, all its answers
are compared with what is true, and its content with that of a store that was built in one go.
"""

from __future__ import annotations

import sqlite3
from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from fusee.base.limits import STORE_QUEUE_BYTES_MAX
from fusee.record.attributes import Attribute, AttributeKind
from fusee.testing.device import PowerLost
from fusee.testing.marks import Marks
from fusee.testing.outcome import SeedOutcome, Verdict
from fusee.testing.seeds import stream
from fusee.testing.trace import Trace
from sim.judging import judge
from sim.store.world import Broken, Countdown, StoreWorld

if TYPE_CHECKING:
    from random import Random

    from fusee.record.attributes import Changes

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "store"
FAMILIES: Final = ("crash", "full-disk")
MARKS: Final = (
    *("crash:between", "crash:inside", "crash:older-commit", "disk:full", "life:closed"),
    *(
        "run:continued",
        "run:deleted",
        "run:deleted-on-request",
        "run:described",
        "run:large",
        "run:parked",
        "run:woken",
    ),
)
WORK: Final = {"batches": 20, "lives": 3}
EVENTS_MAX: Final = 1 << 20
QUEUES_BYTES: Final = (0, 2_000, STORE_QUEUE_BYTES_MAX)
"""What finds no room in the queue is read from the log."""
HOUR_US: Final = 3_600_000_000
CHANGES: Final[tuple[Changes, ...]] = (
    {"Total": Attribute(AttributeKind.NUMBER, 0.5)},
    {"Total": Attribute(AttributeKind.TEXT, "none"), "Paid": None},
    {"Total": None, "Paid": Attribute(AttributeKind.BOOL, value=True)},
)


@dataclass(frozen=True)
class Options:
    """What a command line can switch off."""

    without: frozenset[str] = frozenset()
    events_max: int = EVENTS_MAX


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    run = _Run(seed, options)
    verdict, violations = judge(run.run, Broken)
    return SeedOutcome(
        seed,
        verdict,
        violations,
        run.trace.hash,
        {"batches": len(run.world.log.batches), "lives": run.world.lives, **run.counters},
        run.marks.names(),
        () if verdict is Verdict.CLEAN else run.trace.lines(),
    )


class _Run:
    """One seed."""

    def __init__(self, seed: int, options: Options) -> None:
        self.world = StoreWorld(stream(seed, "queue").choice(QUEUES_BYTES))
        self.trace = Trace()
        self.marks = Marks()
        self.counters: Counter[str] = Counter()
        self._options = options
        self._random = stream(seed, "runs")
        self._faults = stream(seed, "faults")

    def run(self) -> None:
        """Let things happen, and look at the store now and then."""
        random = self._random
        for _ in range(min(random.randrange(50, 300), self._options.events_max)):
            self._change(random)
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

    def _change(self, random: Random) -> None:
        log, name = self.world.log, f"{random.randrange(12)}"
        log.now_us += random.choice((0, 0, 1, 1_000_000, HOUR_US))
        ordinal = random.randint(1, log.ordinals.get(name, 0) + 1)
        if random.random() < 0.1 and log.may_delete(name, ordinal):
            log.delete(name, ordinal)
            self.marks.hit("run:deleted-on-request")
            return
        if not log.is_open(name):
            log.start(name, retention_s=random.choice((0, 1, 7200, 360_000)))
            return
        known = log.runs[name, log.ordinals[name]]
        chance = random.random()
        if chance < 0.3 and not known.is_parked:
            log.park(name, random.choice((0, log.now_us + HOUR_US * random.randrange(3))))
            self.marks.hit("run:parked")
        elif chance < 0.5:
            log.close(name)
        elif chance < 0.6:
            log.go_on(name, unread=random.randrange(2), retention_s=random.choice((1, 7200)))
            self.marks.hit("run:continued")
        elif chance < 0.7:
            log.inherit(name)
        elif chance < 0.8:
            log.describe(name, random.choice(CHANGES))
            self.marks.hit("run:described")
        else:
            if known.is_parked:
                self.marks.hit("run:woken")
            size_bytes = random.choice((1, 100, 1500))
            log.work(name, random.randbytes(size_bytes))
            if size_bytes > 1000:
                self.marks.hit("run:large")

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

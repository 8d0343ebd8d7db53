"""The parts that the seeds of the store level and the files level share."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from fusee.testing.world.coverage import Marks
from fusee.testing.world.outcome import SeedOutcome, SeedVerdict
from fusee.testing.world.seeds import stream
from fusee.testing.world.trace import Trace
from sim.store.world import Violation
from sim.verdicts import judge

if TYPE_CHECKING:
    from sim.store.world import StoreUnderTest

EVENTS_MAX: Final = 1 << 20


@dataclass(frozen=True)
class Options:
    """The parts of a seed that the command line can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = EVENTS_MAX


class StoreSeed:
    """One seed."""

    world: StoreUnderTest

    def __init__(self, seed: int, options: Options) -> None:
        self.trace = Trace()
        self.marks = Marks()
        self.counters: Counter[str] = Counter()
        self._seed = seed
        self._options = options
        self._random = stream(seed, "runs")
        self._faults = stream(seed, "faults")

    def run(self) -> None:
        """Let things happen, and look at the store now and then."""
        raise NotImplementedError

    def outcome(self) -> SeedOutcome:
        """Run it to its end."""
        verdict, violations = judge(self.run, Violation)
        return SeedOutcome(
            self._seed,
            verdict,
            violations,
            self.trace.hash,
            {"batches": len(self.world.log.batches), "lives": self.world.lives, **self.counters},
            self.marks.names(),
            () if verdict is SeedVerdict.CLEAN else self.trace.lines(),
        )

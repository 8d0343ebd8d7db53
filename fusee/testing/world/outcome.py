"""The outcome of one seed, which a simulation level returns to the campaign runner."""

from dataclasses import dataclass, field
from enum import StrEnum


class Stuck(AssertionError):
    """The faults have stopped, but work that must finish does not."""


class Endless(Stuck):
    """Events keep occurring, but the awaited result does not come within the event limit."""


class SeedVerdict(StrEnum):
    """How a seed ended."""

    CLEAN = "clean"
    VIOLATION = "violation"
    """A checker found a broken invariant."""
    STUCK = "stuck"
    """After the faults ended, something did not converge."""
    CRASHED = "crashed"
    """Fusee or the simulator raised an unexpected exception."""


@dataclass(frozen=True, slots=True)
class SeedOutcome:
    """The result of one seed. It is the same in every process and on every Python version."""

    seed: int
    verdict: SeedVerdict
    violations: tuple[str, ...] = ()
    """Messages; the first one is the headline."""
    trace_hash: int = 0
    counters: dict[str, int] = field(default_factory=dict[str, int])
    """Work and faults: "crashes", "recoveries", "fault:torn", ..."""
    marks: tuple[str, ...] = ()
    """The coverage marks that the seed reached, sorted."""
    trace: tuple[str, ...] = ()
    """The last events as text; empty when the seed is clean."""

    @property
    def is_clean(self) -> bool:
        """Whether nothing is wrong."""
        return self.verdict is SeedVerdict.CLEAN

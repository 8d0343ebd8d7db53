"""Fault plans, which decide at each named point whether the process crashes there.

    before-write   a write was requested, and nothing has landed
    in-write       part of the write has landed
    after-write    the write has landed, but has not been reported
    append         a turn was appended, but is not durable
    iteration      between two iterations of the process's loop
    before-call    a step is about to be called
    after-call     the step has run, but the engine does not have its result
    before-ack     a request is durable, but its caller has no reply
    after-ack      the caller has the reply

A plan receives the point and how often the current process has passed it.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Final, Protocol
lazy from random import Random

POINTS: Final = (
    "before-write",
    "in-write",
    "after-write",
    "append",
    "iteration",
    "before-call",
    "after-call",
    "before-ack",
    "after-ack",
)


class FaultPlan(Protocol):
    """Decides where a process crashes and which writes fail."""

    def dies(self, life: int, point: str, passed: int) -> bool:
        """Whether the process dies at a point that it passes for the `passed`-th time."""
        ...

    def fails(self, life: int, passed: int) -> bool:
        """Whether the `passed`-th write of process number `life` fails."""
        ...


class NoFaults:
    """A plan without faults."""

    def dies(self, life: int, point: str, passed: int) -> bool:
        """Return False."""
        return False

    def fails(self, life: int, passed: int) -> bool:
        """Return False."""
        return False


@dataclass
class RandomPlan:
    """Draws faults at random, and stops after `deaths_max` of them so that work can finish."""

    random: Random
    chances: dict[str, float]
    """The crash probability of each point."""
    flush_fail: float = 0.0
    deaths_max: int = 20
    deaths: Counter[str] = field(default_factory=Counter[str])
    doomed: str = ""
    """A point at which the process dies the next time it passes there."""

    def dies(self, life: int, point: str, passed: int) -> bool:
        """Draw whether the process crashes here."""
        if point == self.doomed:
            self.doomed = ""
            self.deaths[point] += 1
            return True
        chance = self.chances.get(point, 0.0)
        if not chance or self.random.random() >= chance or self.deaths.total() >= self.deaths_max:
            return False
        self.deaths[point] += 1
        return True

    def fails(self, life: int, passed: int) -> bool:
        """Draw whether this write fails."""
        if not self.flush_fail or self.deaths.total() >= self.deaths_max:
            return False
        if self.random.random() >= self.flush_fail:
            return False
        self.deaths["failed-write"] += 1
        return True

"""Generated workflows whose builds differ in their reads of the time, and what a replay must keep.

A plan is a list of instructions. Each `read` has a number, and a build has only some of them. A
`stamp` is a read that every build has, alone between two operations. The code notes each read and
each answer about a patch in a trace, which a query returns.
"""

from __future__ import annotations

import random
from dataclasses import dataclass

PAUSES = 6
HANDLER_READS = (0, 1)
"""The reads of the signal handler and of the update handler."""
_BETWEEN = ("read", "read", "read", "step", "uuid", "search", "patch", "stamp", "map", "background")
_READS_MAX = 60


@dataclass(frozen=True)
class Build:
    reads: frozenset[int]
    limit: int
    """That of each map."""


def plan_of(seed: int) -> list[tuple[str, int]]:
    """Return instructions with `PAUSES` pauses, each a wait for "go" or for a handler's call."""
    rng = random.Random(seed)
    kinds: list[str] = []
    for _ in range(PAUSES):
        kinds += rng.choices(_BETWEEN, k=rng.randrange(6))
        kinds.append(rng.choice(("wait", "signal", "update")))
    return [(kind, number) for number, kind in enumerate([*kinds, "read"], len(HANDLER_READS))]


def builds_of(seed: int) -> list[Build]:
    """Return the builds of a seed, of which one has no read that the others may lack."""
    rng = random.Random(-seed)
    return [
        Build(frozenset(n for n in range(_READS_MAX) if rng.random() < share), rng.randint(1, 5))
        for share in (0, 0.5, 0.5, 1)
    ]


def pauses_of(plan: list[tuple[str, int]]) -> list[str]:
    return [kind for kind, _ in plan if kind in ("wait", "signal", "update")]


class Traces:
    """Checks the traces of one run against each other."""

    def __init__(self) -> None:
        self._by_build: dict[Build, list[list[object]]] = {}
        self._decisions: list[list[object]] = []

    def check(self, build: Build, trace: list[list[object]]) -> None:
        times = [value for kind, _, value in trace if kind in ("read", "stamp")]
        assert times == sorted(times), "the time goes back"  # type: ignore[type-var]
        before = self._by_build.get(build, [])
        assert trace[: len(before)] == before, "a read has got another time"
        decisions = [entry for entry in trace if entry[0] != "read"]
        assert decisions[: len(self._decisions)] == self._decisions, "a deploy has changed the past"
        self._by_build[build], self._decisions = trace, decisions

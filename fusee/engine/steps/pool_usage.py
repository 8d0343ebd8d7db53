"""The figures of each pool, and why its attempts find no step worker."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping

from fusee.base.measurements import PoolUsage
lazy from fusee.engine.steps.offer_queues import Need
lazy from fusee.engine.steps.pool_workers import PoolWorkers

POOLS_MAX = 200
"""How many pools have figures."""
STEPS_NAMED_MAX = 20
PRIVATE_PREFIX = "private:"
"""A pool whose name begins with this belongs to one process, and gets no figures."""


class PoolMeter:
    """Counts what the broker cannot read from its present state."""

    def __init__(self, workers: PoolWorkers) -> None:
        self._workers = workers
        self._started: dict[str, int] = {}
        self._stuck_ticks: dict[str, int] = {}

    def note(self, pool: str) -> None:
        """Give a pool figures, if there is room."""
        if len(self._started) < POOLS_MAX and not pool.startswith(PRIVATE_PREFIX):
            self._started.setdefault(pool, 0)

    def count_start(self, pool: str, count: int = 1) -> None:
        """Count attempts that a step worker has taken."""
        if pool in self._started:
            self._started[pool] += count

    def tick(self, usage: Mapping[str, PoolUsage]) -> None:
        """Count for how long each pool has had attempts that no step worker can run."""
        ticks = self._stuck_ticks
        self._stuck_ticks = {pool: ticks.get(pool, 0) + 1 for pool in usage if usage[pool].stuck}

    def usage(
        self, queues: Iterable[tuple[Need, int]], leases: Iterable[tuple[str, str]], tick_s: float
    ) -> dict[str, PoolUsage]:
        """Return the figures, from the length of each queue and each lease's pool and worker."""
        workers = self._workers.by_name
        running: Counter[str] = Counter()
        # A step worker without a free slot may not have named its pools to this broker yet.
        unknown: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for pool, name in leases:
            running[pool] += 1
            if name not in workers:
                unknown[pool][name] += 1
        waiting: Counter[str] = Counter()
        stuck: defaultdict[str, list[tuple[Need, int]]] = defaultdict(list)
        for need, length in queues:
            waiting[need.pool] += length
            if need.pool not in unknown and not self._workers.can_run(*need):
                stuck[need.pool].append((need, length))
        found: dict[str, PoolUsage] = {}
        for pool, started in self._started.items():
            slots = [one.slots for one in workers.values() if pool in one.pools]
            slots += unknown.get(pool, Counter[str]()).values()
            needs = stuck.get(pool, [])
            found[pool] = PoolUsage(
                waiting[pool],
                running[pool],
                started,
                processes=len(slots),
                slots=sum(slots),
                stuck=sum(length for _, length in needs),
                stuck_s=self._stuck_ticks.get(pool, 0) * tick_s if needs else 0.0,
                stuck_steps=tuple(sorted({need.step for need, _ in needs})[:STEPS_NAMED_MAX]),
            )
        return found

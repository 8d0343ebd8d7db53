"""The step workers that have polled recently, and what each of them can run."""

from collections.abc import Set
from dataclasses import dataclass
from itertools import count

lazy from fusee.wire.calls import StepPoll


@dataclass(slots=True)
class PoolWorker:
    """One step worker, as its polls describe it."""

    id: int
    """It changes from time to time, so that the step worker may try what it has declined."""
    pools: set[str]
    steps: set[str]
    """All that it has named, or none for all. A poll may name only a part of them."""
    slots: int = 0
    """The most attempts for which it has asked at once."""
    is_unchecked: bool = False
    age_ticks: int = 0
    silent_ticks: int = 0

    def can_run(self, pool: str, step: str, declined_by: Set[int]) -> bool:
        """Return whether it has a step, and has not declined the attempt."""
        has_step = pool in self.pools and (not self.steps or step in self.steps)
        return has_step and self.id not in declined_by


class PoolWorkers:
    """The step workers of one broker, by name."""

    def __init__(self, silent_ticks_max: int, unknown_ticks: int, id_ticks_max: int) -> None:
        """For the first `unknown_ticks`, any pool may have a step worker that has not polled."""
        self._silent_ticks_max = silent_ticks_max
        self._unknown_ticks = unknown_ticks
        self._id_ticks_max = id_ticks_max
        self._ids = count(1)
        self.by_name: dict[str, PoolWorker] = {}

    def note(self, asked: StepPoll) -> bool:
        """Take a request, and return whether that changes who may run what."""
        known = self.by_name.get(asked.worker)
        if asked.is_closing:
            return self.by_name.pop(asked.worker, None) is not None
        if known is not None:
            known.silent_ticks = 0
        if not asked.pools:
            return False
        if known is None:
            known = self.by_name[asked.worker] = PoolWorker(next(self._ids), set(), {*asked.steps})
        before = len(known.pools), len(known.steps), known.is_unchecked
        known.pools.update(asked.pools)
        if not asked.steps:
            known.steps.clear()
        elif known.steps:
            known.steps.update(asked.steps)
        known.is_unchecked = asked.is_unchecked
        known.slots = max(known.slots, asked.slots)
        return before != (len(known.pools), len(known.steps), known.is_unchecked)

    def tick(self) -> None:
        """Forget the step workers that have fallen silent, and what the others have declined."""
        self._unknown_ticks = max(0, self._unknown_ticks - 1)
        for name, worker in list(self.by_name.items()):
            worker.age_ticks += 1
            worker.silent_ticks += 1
            if worker.silent_ticks > self._silent_ticks_max:
                del self.by_name[name]
            elif worker.age_ticks % self._id_ticks_max == 0:
                worker.id = next(self._ids)

    def id_of(self, name: str) -> int:
        """Return the ID of a step worker, or 0 if it is not known."""
        worker = self.by_name.get(name)
        return 0 if worker is None else worker.id

    def with_decline(self, declined_by: frozenset[int], name: str) -> frozenset[int]:
        """Add a step worker to those that have declined an attempt, and drop the former ones."""
        return declined_by.intersection(one.id for one in self.by_name.values()) | {
            self.id_of(name)
        }

    def can_run(self, pool: str, step: str, declined_by: Set[int]) -> bool:
        """Return whether any step worker has a step, and has not declined the attempt."""
        able = (one for one in self.by_name.values() if one.can_run(pool, step, declined_by))
        return any(not one.is_unchecked or self.without_passed([pool]) for one in able)

    def without_passed(self, pools: list[str]) -> list[str]:
        """Return the pools in which a step worker that has not passed may take attempts (RP-20)."""
        if self._unknown_ticks:
            return []
        passed = [one for one in self.by_name.values() if not one.is_unchecked]
        served = {pool for one in passed for pool in one.pools}
        return [pool for pool in pools if pool not in served]

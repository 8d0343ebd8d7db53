"""Choose the worker for each shard: first by the code that it needs, then by load (SV-6, SV-8)."""

from collections.abc import Callable, Iterable, Mapping
from collections.abc import Set as AbstractSet
from typing import Protocol

lazy from fusee.wire.worker_messages import Code


class Candidate(Protocol):
    """A worker, as far as placement is concerned."""

    code: frozenset[Code]


class Placement[W: Candidate]:
    """One round of decisions about a set of workers. Ties go to the worker that is listed first."""

    def __init__(
        self,
        loads: Mapping[W, int],
        needs_of: Callable[[int], tuple[AbstractSet[Code], AbstractSet[Code]]],
    ) -> None:
        """`loads` has the number of shards of each worker that takes more.

        `needs_of` returns the versions of a shard's open runs, and those of its waiting starts.
        """
        self._loads = dict(loads)
        self._needs_of = needs_of
        self._by_code: dict[frozenset[Code], list[W]] = {}
        for worker in loads:
            self._by_code.setdefault(worker.code, []).append(worker)

    def assign(self, shard: int) -> W:
        """Return the worker for a shard that has no owner, and count the shard as its own."""
        worker = self._least_loaded(self._best_code(shard))
        self._loads[worker] += 1
        return worker

    def is_misplaced(self, shard: int, owner: W) -> bool:
        """Return whether another worker has more of the code that a shard needs."""
        return owner.code not in self._best_code(shard)

    def next_move(self, owners: Mapping[int, W]) -> int | None:
        """Return the shard that should leave its owner next, or None if all are well placed."""
        least = {code: self._loads[self._least_loaded([code])] for code in self._by_code}
        chosen, largest_gap = None, 1
        for shard, owner in owners.items():
            best = self._best_code(shard)
            if owner.code not in best:
                return shard
            gap = self._loads[owner] - min(least[code] for code in best)
            if gap > largest_gap:
                chosen, largest_gap = shard, gap
        return chosen

    def _best_code(self, shard: int) -> list[frozenset[Code]]:
        """Return the sets of code that suit a shard best. Open runs count before waiting starts."""
        if len(self._by_code) == 1:
            return list(self._by_code)
        running, waiting = self._needs_of(shard)
        missing = {code: (len(running - code), len(waiting - code)) for code in self._by_code}
        fewest = min(missing.values())
        return [code for code, count in missing.items() if count == fewest]

    def _least_loaded(self, codes: Iterable[frozenset[Code]]) -> W:
        workers = (worker for code in codes for worker in self._by_code[code])
        return min(workers, key=self._loads.__getitem__)

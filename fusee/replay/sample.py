"""Keep a bounded sample of runs that has each workflow, version and place of waiting (DC-2)."""

from collections import Counter
from collections.abc import Hashable

from fusee.base.run_survey import Place, RunKey

RUNS_MAX = 20_000
RUNS_PER_PLACE_MAX = 1_000
PLACES_MAX = 5_000
PLACES_PER_VERSION_MAX = 500
"""Code that computes the names of its operations would otherwise use up all places."""


class _EvenSample:
    """Every `stride`-th of the runs that were offered, and the last one."""

    __slots__ = ("kept", "last", "offered", "stride")

    def __init__(self, first: RunKey) -> None:
        self.kept, self.last = [first], first
        self.offered = self.stride = 1

    def offer(self, run: RunKey) -> None:
        if self.offered % self.stride == 0:
            self.kept.append(run)
        self.offered, self.last = self.offered + 1, run

    def thin(self, runs_max: int) -> None:
        while len(self.kept) > runs_max:
            self.kept, self.stride = self.kept[::2], 2 * self.stride

    def runs(self) -> list[RunKey]:
        """Return the runs from both ends inwards, so that a few of them have old and new ones."""
        runs = self.kept if self.kept[-1] == self.last else [*self.kept, self.last]
        return [runs[-1 - nth // 2 if nth % 2 else nth // 2] for nth in range(len(runs))]


class Sample:
    """The places that were seen so far, each with some of its runs."""

    def __init__(self) -> None:
        self._places: dict[tuple[str, str, Hashable], _EvenSample] = {}
        self._counts: Counter[tuple[str, str]] = Counter()
        self._kept = 0
        self._per_place = RUNS_PER_PLACE_MAX

    def add(self, run: RunKey, workflow: str, version: str, place: Hashable) -> None:
        """Offer a run. The runs whose place is None, or beyond the bounds, share one place."""
        if (workflow, version, place) not in self._places and (
            len(self._places) >= PLACES_MAX
            or self._counts[workflow, version] >= PLACES_PER_VERSION_MAX
        ):
            place = None
        if (known := self._places.get((workflow, version, place))) is None:
            self._places[workflow, version, place] = _EvenSample(run)
            self._counts[workflow, version] += 1
            self._kept += 1
            return
        before = len(known.kept)
        known.offer(run)
        known.thin(self._per_place)
        self._kept += len(known.kept) - before
        while self._kept > RUNS_MAX and self._per_place > 1:
            self._per_place //= 2
            for one in self._places.values():
                one.thin(self._per_place)
            self._kept = sum(len(one.kept) for one in self._places.values())

    def places(self) -> list[Place]:
        """Return the sample."""
        return [Place(key[0], key[1], one.runs()) for key, one in self._places.items()]

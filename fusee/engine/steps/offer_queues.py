"""The offers that wait in the broker, grouped by which step workers can run them."""

from collections import OrderedDict
from collections.abc import Iterator
from typing import NamedTuple

lazy from fusee.wire.calls import StepPoll


class Need(NamedTuple):
    """What an attempt needs of a step worker."""

    pool: str
    step: str
    declined_by: frozenset[int]
    """The step workers that have handed it back (RP-21)."""


class OfferQueues[T]:
    """One queue for each need, so that an offer which a step worker cannot run blocks no other."""

    def __init__(self) -> None:
        self._by_pool: dict[str, dict[Need, OrderedDict[T, None]]] = {}
        self._needs: dict[T, Need] = {}

    def __bool__(self) -> bool:
        return bool(self._needs)

    def add(self, offer: T, need: Need) -> None:
        """Put an offer at the end of its queue, unless it is there."""
        if self._needs.get(offer) != need:
            self.discard(offer)
            self._needs[offer] = need
            self._by_pool.setdefault(need.pool, {}).setdefault(need, OrderedDict())[offer] = None

    def discard(self, offer: T) -> None:
        """Remove an offer, if it is here."""
        if (need := self._needs.pop(offer, None)) is None:
            return
        queues = self._by_pool[need.pool]
        del queues[need][offer]
        if not queues[need]:
            del queues[need]
            if not queues:
                del self._by_pool[need.pool]

    def queues(self) -> Iterator[tuple[Need, OrderedDict[T, None]]]:
        """Yield every queue with its need."""
        for queues in self._by_pool.values():
            yield from queues.items()

    def open_to(self, asked: StepPoll, worker_id: int) -> list[OrderedDict[T, None]]:
        """Return the queues from which a poll may take offers."""
        return [
            queue
            for pool in asked.pools
            for need, queue in self._by_pool.get(pool, {}).items()
            if (not asked.steps or need.step in asked.steps) and worker_id not in need.declined_by
        ]

"""Keep the last call of a remote attempt apart from all other attempts (RP-10).

When a step worker dies, nobody knows which of its attempts has killed it. Each of them is lost, and
fails at its third loss. So the call after the second loss goes only to a step worker that runs
nothing else, and that step worker gets nothing else until the call has ended.

A busy step worker would never qualify, so one for each waiting call is *drained*: it gets no new
attempts. All of this needs only the name in each poll, so it protects step workers in any language.
"""

from dataclasses import dataclass, field

lazy from fusee.wire.calls import Offer, StepPoll


@dataclass(slots=True)
class _Queue[T]:
    """The last calls of one step of one pool that wait, oldest first."""

    waiting: dict[T, None]
    drained: dict[str, None] = field(default_factory=dict[str, None])
    """The step workers that get no attempts for their sake. There are no more than calls."""
    drained_ticks: int = 0
    """For how long step workers have been drained without taking a last call."""


class LastCalls[T]:
    """The last calls that wait, and the step workers that they keep from other attempts."""

    def __init__(self, ticks_max: int) -> None:
        """One call keeps a step worker waiting, or to itself, for at most `ticks_max` ticks."""
        self._ticks_max = ticks_max
        self.queues: dict[tuple[str, str], _Queue[T]] = {}
        self.alone: dict[str, int] = {}
        """The step workers that have taken a last call, each with the ticks since then."""
        self._loads: dict[str, int] = {}
        """By step worker, its claims, and its functions that have not been asked to stop."""

    def change_load(self, worker: str, change: int) -> None:
        """Count claims or functions of a step worker that begin, or with -1, one that ends."""
        if load := self._loads.pop(worker, 0) + change:
            self._loads[worker] = load

    def set_waiting(self, call: T, offer: Offer, is_waiting: bool) -> None:
        """Put a last call into its queue, or remove it. Idempotent."""
        key = offer.pool, offer.step
        if is_waiting:
            self.queues.setdefault(key, _Queue[T]({})).waiting[call] = None
        elif (queue := self.queues.get(key)) and call in queue.waiting:
            del queue.waiting[call]
            if not queue.waiting:
                del self.queues[key]
            elif len(queue.drained) > len(queue.waiting):
                queue.drained.popitem()

    def choose(self, asked: StepPoll) -> list[T] | None:
        """Return None if a poll may have ordinary attempts. Else return the last calls that it may
        have instead, of which the caller must claim one.
        """
        worker = asked.worker
        queues = [
            queue
            for (pool, step), queue in self.queues.items()
            if pool in asked.pools and (not asked.steps or step in asked.steps)
        ]
        if worker not in self._loads:
            self.alone.pop(worker, None)
            if not queues:
                return None
            self.alone[worker] = 0
            for queue in queues:
                queue.drained.pop(worker, None)
                queue.drained_ticks = 0
            return [next(iter(queue.waiting)) for queue in queues]
        if any(worker in queue.drained for queue in self.queues.values()):
            return []
        for queue in queues:
            if len(queue.drained) < len(queue.waiting):
                queue.drained[worker] = None
                return []
        return [] if worker in self.alone else None

    def tick(self) -> list[T]:
        """Forget idle and dead step workers. Return the calls that may wait no longer."""
        self.alone = {
            worker: ticks + 1
            for worker, ticks in self.alone.items()
            if worker in self._loads and ticks < self._ticks_max
        }
        overdue: list[T] = []
        for key, queue in list(self.queues.items()):
            queue.drained = {worker: None for worker in queue.drained if worker in self._loads}
            queue.drained_ticks += bool(queue.drained)
            if queue.drained_ticks > self._ticks_max:
                overdue += self.queues.pop(key).waiting
        return overdue

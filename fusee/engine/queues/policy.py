"""The admission policy of one queue: its bounds, and the order of its waiting runs.

A *lane* is the waiting runs of one priority and one key, oldest first. The lanes of a priority take
turns in a *ring*. A lane keeps in memory only the runs that are in memory anyway, and reads the
others from the run store, one at a time (QU-4).

A *sweep* stands in a ring for the lanes that are only in the store: all of them at the start of a
reign, and later those that did not fit. It gives each of them one turn (QU-5).
"""

from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Collection
from typing import NamedTuple

from fusee.base.durations import LATEST_US
from fusee.base.limits import QUEUE_KEY_SPACE
lazy from fusee.engine.runs.run_index import StoredQueues
lazy from fusee.record.kinds import Queued, QueueRule

RunKey = tuple[str, int]
"""Workflow ID and ordinal."""
Cursor = tuple[int, int]
"""A place in a lane: a `Queued.order`, and the number of a stored run or 0."""

LANES_MAX = 20_000
"""Beyond this many lanes in a ring, one whose runs are all stored leaves memory."""
VISITS_MAX = 200
"""How many lanes one call of `take` looks at."""

_FRONT: Cursor = 0, 0


class Waiter(NamedTuple):
    """A waiting run. `order` tells this wait from an earlier one of the same run."""

    run: RunKey
    order: int
    lender: str = ""
    """The ID of the run whose slot it gets, if its bounds have no room (QU-17)."""


class _Lane:
    __slots__ = ("after", "in_memory", "is_new", "key", "ring")

    def __init__(self, ring: _Ring, key: int, after: Cursor | None) -> None:
        self.ring, self.key = ring, key
        self.after = after
        """The runs that only the store has come after this place. None if there are none."""
        self.in_memory: OrderedDict[RunKey, int] = OrderedDict()
        """The order of each run that is in memory."""
        self.is_new = True
        """Whether it has had no turn yet."""


class _Sweep:
    __slots__ = ("end", "key")

    def __init__(self, key: int, end: int) -> None:
        self.key, self.end = key, end


class _Ring:
    __slots__ = ("lanes", "priority", "stored_count", "sweeps", "turns")

    def __init__(self, priority: int) -> None:
        self.priority = priority
        self.lanes: dict[int, _Lane] = {}
        self.turns: deque[_Lane | _Sweep] = deque()
        self.sweeps: deque[_Sweep] = deque()
        """The sweeps in `turns`, in the same order."""
        self.stored_count = 0
        """How many runs have left memory since the last `trim`. That pays for the next one."""

    def add_sweep(self, key: int, end: int) -> None:
        self.sweeps.append(_Sweep(key, end))
        self.turns.append(self.sweeps[-1])

    def trim(self, lanes_max: int) -> None:
        """Forget the lanes beyond the first `lanes_max` that have no run in memory."""
        self.stored_count = 0
        later = [self.turns.pop() for _ in range(len(self.turns) - lanes_max)]
        stored: list[_Lane] = []
        for turn in reversed(later):
            if isinstance(turn, _Lane) and not turn.in_memory:
                stored.append(turn)
            else:
                self.turns.append(turn)
        for lane in stored:
            self.forget(lane)

    def forget(self, lane: _Lane) -> None:
        """Leave a lane that is not in `turns` to a sweep that will reach its key."""
        del self.lanes[lane.key]
        last = self.sweeps[-1] if self.sweeps else None
        if last is None or not last.key <= lane.key < last.end:
            self.add_sweep(0, QUEUE_KEY_SPACE)


class QueuePolicy:
    """The waiting runs, the slots and the rate of one queue.

    `take` gives a run a slot *in advance*. The caller reports the run's admission with `confirm`,
    or gives the slot back with `remove`.
    """

    def __init__(
        self, rule: QueueRule, backlog: StoredQueues | None, is_waiting: Callable[[Waiter], bool]
    ) -> None:
        """`is_waiting` says whether what the store has about a run is still true."""
        self.rule = rule
        self._backlog = backlog
        self._is_waiting = is_waiting
        self.waiting = 0
        """How many runs wait, including those in `granted`."""
        self.slots: dict[RunKey, int] = {}
        """The key of each run that has a slot, including those in `granted`."""
        self.granted: dict[RunKey, int] = {}
        """The order of each run that has a slot in advance."""
        self.lenders: dict[RunKey, str | None] = {}
        """The ID of the lender of each slot that is lent. None if only the journal can tell."""
        self.full_us = 0
        """When the bucket of the rate is full again."""
        self.admitted = self.waited_us = 0
        """How many runs were admitted, and how long they had waited together."""
        self.lanes_max = LANES_MAX
        self._slots_by_key: Counter[int] = Counter()
        self._rings: dict[int, _Ring] = {}
        self._ready: dict[int, _Ring] = {}
        """The rings that may have a turn to give."""
        self._blocked: dict[int, list[_Lane]] = {}
        """By key, the lanes that have left their rings until that key has room."""

    @property
    def full_keys(self) -> Collection[int]:
        """The keys whose runs were passed over, because all slots of that key are taken."""
        return self._blocked.keys()

    def change(self, rule: QueueRule, now_us: int) -> None:
        """Apply other bounds. Runs that have slots keep them, and used tokens stay used."""
        before_us, self.rule = self.rule.interval_us, rule
        if before_us and self.full_us > now_us:
            self.full_us = now_us + (self.full_us - now_us) * rule.interval_us // before_us
        self.full_us = min(self.full_us, now_us + rule.burst * rule.interval_us, LATEST_US)
        for key in list(self._blocked):
            self._unblock(key)

    # ------------------------------------------------------------ what happens to runs

    def add_stored(self, priority: int, first_key: int) -> None:
        """Note that the store has waiting runs of a priority. Their turns begin at `first_key`."""
        ring = self._ring(priority)
        ring.add_sweep(first_key, QUEUE_KEY_SPACE)
        ring.add_sweep(0, first_key)
        self._ready[priority] = ring

    def add(self, run: RunKey, record: Queued) -> None:
        """Add a run that has begun to wait, and that is in memory."""
        ring, key = self._ring(record.options.priority), record.options.key
        lane = ring.lanes.get(key)
        if lane is None:
            lane = ring.lanes[key] = _Lane(ring, key, _FRONT if ring.sweeps else None)
            ring.turns.append(lane)
            self._ready[ring.priority] = ring
        lane.in_memory[run] = record.order
        self.waiting += 1

    def note_stored(self, run: RunKey, record: Queued) -> None:
        """Note that a waiting run has left memory, so only the store has it."""
        lane = self._lane_of(record)
        if lane is None or lane.in_memory.pop(run, None) is None:
            return
        before, ring = (record.order, 0), lane.ring
        lane.after = before if lane.after is None else min(lane.after, before)
        ring.stored_count += 1
        if ring.stored_count >= max(self.lanes_max, len(ring.turns) // 4):
            ring.trim(self.lanes_max)

    def remove(self, run: RunKey, record: Queued) -> None:
        """Remove a run that has stopped waiting without an admission."""
        self._stop_waiting(run, record)
        self.release(run)

    def confirm(self, run: RunKey, record: Queued) -> None:
        """Note the admission of a run, which uses up a token of the rate."""
        self._stop_waiting(run, record)
        self.occupy(run, record.options.key)
        self.admitted += 1
        self.waited_us += max(0, record.at_us - record.order)
        self.full_us = max(self.full_us, record.at_us) + self.rule.interval_us

    def _stop_waiting(self, run: RunKey, record: Queued) -> None:
        self.waiting -= 1
        if self.granted.pop(run, None) is None and (lane := self._lane_of(record)) is not None:
            lane.in_memory.pop(run, None)

    def occupy(self, run: RunKey, key: int, lender: str | None = "") -> None:
        """Count a run's slot, whatever the bounds say."""
        if lender != "":
            self.lenders[run] = lender
        if run not in self.slots:
            self.slots[run] = key
            self._slots_by_key[key] += 1

    def release(self, run: RunKey) -> bool:
        """Take back a run's slot; return whether it had one."""
        key = self.slots.pop(run, None)
        if key is None:
            return False
        self.lenders.pop(run, None)
        self._slots_by_key[key] -= 1
        if not self._slots_by_key[key]:
            del self._slots_by_key[key]
        if key in self._blocked:
            self._unblock(key)
        return True

    def _unblock(self, key: int) -> None:
        for lane in self._blocked.pop(key):
            lane.ring.turns.append(lane)
            self._ready[lane.ring.priority] = lane.ring

    def _ring(self, priority: int) -> _Ring:
        ring = self._rings.get(priority)
        if ring is None:
            ring = self._rings[priority] = _Ring(priority)
        return ring

    def _lane_of(self, record: Queued) -> _Lane | None:
        ring = self._rings.get(record.options.priority)
        return None if ring is None else ring.lanes.get(record.options.key)

    # ------------------------------------------------------------ admission

    def due_us(self) -> int | None:
        """Return from when `take` may be called, or None if a run must first change (QU-2)."""
        rule = self.rule
        if not self._ready or 0 < rule.concurrency <= len(self.slots):
            return None
        return self.token_us()

    def token_us(self) -> int | None:
        """Return from when the rate allows an admission, or None if another must come first."""
        rule = self.rule
        if not rule.rate:
            return 0
        spare = rule.burst - 1 - len(self.granted)  # A slot in advance reserves its token.
        return None if spare < 0 else self.full_us - spare * rule.interval_us

    def has_room_for(self, key: int) -> bool:
        """Return whether a key is below its `concurrency_per_key`."""
        return not 0 < self.rule.concurrency_per_key <= self._slots_by_key[key]

    def lend(self, waiter: Waiter, record: Queued) -> None:
        """Give a waiting run the slot of `waiter.lender` in advance, out of its turn.

        Both runs count against the bounds, so the end of either one lets no other run in too early.
        """
        if (lane := self._lane_of(record)) is not None:
            lane.in_memory.pop(waiter.run, None)
        self.granted[waiter.run] = waiter.order
        self.occupy(waiter.run, record.options.key, waiter.lender)

    def take(self) -> Waiter | None:
        """Give the next run a slot in advance. None means that the visited lanes had no run."""
        for _ in range(VISITS_MAX):
            if not self._ready:
                break
            ring = self._ready[max(self._ready)]
            if not ring.turns:
                del self._ready[ring.priority]
            elif (lane := self._next_lane(ring)) is not None and (waiter := self._visit(lane)):
                self.granted[waiter.run] = waiter.order
                self.occupy(waiter.run, lane.key)
                return waiter
        return None

    def _next_lane(self, ring: _Ring) -> _Lane | None:
        """Return the lane whose turn it is, which is then the first of its ring."""
        turn = ring.turns[0]
        if isinstance(turn, _Lane):
            return turn
        assert self._backlog is not None, "only a store has lanes to find"
        key = self._backlog.next_key(self.rule.name, ring.priority, turn.key)
        if key is None or key >= turn.end:
            ring.turns.popleft()
            ring.sweeps.popleft()
            return None
        turn.key = key + 1
        if (lane := ring.lanes.get(key)) is None:
            lane = ring.lanes[key] = _Lane(ring, key, _FRONT)
        elif lane.is_new:  # A new run must not cost the stored ones of its key their turn.
            ring.turns.remove(lane)
        else:
            return None  # It has its own turn.
        ring.turns.appendleft(lane)
        return lane

    def _visit(self, lane: _Lane) -> Waiter | None:
        """End the turn of the first lane of a ring, and return its first run if that has room."""
        ring, lane.is_new = lane.ring, False
        if 0 < self.rule.concurrency_per_key <= self._slots_by_key[lane.key]:
            ring.turns.popleft()
            self._blocked.setdefault(lane.key, []).append(lane)
            return None
        waiter = self._pop(lane)  # If this raises, the lane keeps its turn.
        ring.turns.popleft()
        if lane.in_memory or (lane.after is not None and len(ring.lanes) <= self.lanes_max):
            ring.turns.append(lane)
        elif lane.after is None:
            del ring.lanes[lane.key]
        else:
            ring.forget(lane)
        return waiter

    def _pop(self, lane: _Lane) -> Waiter | None:
        """Remove the oldest run of a lane, which may be in memory or in the store."""
        first = Waiter(*next(iter(lane.in_memory.items()))) if lane.in_memory else None
        while lane.after is not None and self._backlog is not None:
            name, priority = self.rule.name, lane.ring.priority
            found = self._backlog.next_waiter(name, priority, lane.key, lane.after)
            if found is None:
                lane.after = None
                break
            workflow_id, ordinal, order, number = found
            stored = Waiter((workflow_id, ordinal), order)
            if first is not None and first.order <= stored.order:
                break
            lane.after = stored.order, number
            if stored.run not in self.slots and self._is_waiting(stored):
                first = stored
                break
        if first is not None:
            lane.in_memory.pop(first.run, None)
        return first

"""The permits of concurrency limits and rate limits, and the attempts that wait for them. Pure.

No permit is recorded, so none can leak in a crash (LM-1). Only the use of a slow rate goes to a
`RateStore` (LM-7). An attempt gets the permits of all its limits at once (LM-2). If it keeps
finding one of them free and another taken, it reserves the free one against younger ones (LM-6).

    bucket   the permits of one limit and key
    lane     the attempts that wait for the same buckets, oldest first
    set      one keyed bucket, or all unkeyed buckets of a lane together

Each lane waits at one of its sets that has no room. A returned permit therefore costs a look at
the oldest lane of a few sets, however many attempts and keys are waiting (LM-3).
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from heapq import heapify, heappop, heappush
from itertools import count
from typing import Literal, NamedTuple, Protocol

import msgspec

from fusee.base.checksum import hash128
from fusee.base.limits import LIMIT_NAMES_MAX, PERMIT_MISSES_MAX, RATE_UNRECORDED_NS_MAX
from fusee.engine.reports.control_info import ControlEvent
lazy from fusee.record.kinds import LimitRule


class LimitUse(NamedTuple):
    """A limit as a step names it: its definition, and the key if it has one."""

    rule: LimitRule
    key: str | None = None


class LimitInfo(msgspec.Struct, frozen=True):
    """One limit as `engine.limits.list()` returns it. The counts are sums over all its keys.

    Attributes:
        name: The limit's name.
        kind: "concurrency" for a `Limit`, and "rate" for a `RateLimit`.
        size: The number of permits in force for each key: at a time, or in each period.
        per_s: The period of a rate limit in seconds, else None.
        burst: The burst of a rate limit, else None.
        declared_size: The size in the code, or None if this process has not seen the limit there.
        is_changed: Whether `engine.limits.set` has replaced what the code declares.
        in_use: How many attempts have a permit of a concurrency limit.
        waiting: How many attempts use this limit and wait for their permits.
        granted: How many permits this process has handed out.
        waited_s: The total time for which those attempts had waited.
        control_events: Its newest 20 changes, oldest first, with who made them and why.
    """

    name: str
    kind: Literal["concurrency", "rate"]
    size: int
    per_s: float | None
    burst: int | None
    declared_size: int | None
    is_changed: bool
    in_use: int = 0
    waiting: int = 0
    granted: int = 0
    waited_s: float = 0.0
    control_events: list[ControlEvent] = []


class RateStore(Protocol):
    """Keeps the use of rate limits across restarts and failovers."""

    def refill_ns(self, name: str, key: str | None) -> int:
        """Return how long a bucket still needs to become full, according to the records."""
        ...

    def write(
        self, buckets: Iterable[tuple[str, str | None, int]], on_commit: Callable[[None], None]
    ) -> None:
        """Record that time for some buckets. Call `on_commit` later, unless the reign ends."""
        ...


def key_digest(key: str | None) -> str | None:
    """Return what stands for a key outside this process. The key itself may be user data."""
    return None if key is None else hash128(key.encode(errors="surrogatepass")).hex()


class _Limit:
    """The state of one name."""

    __slots__ = ("buckets", "declared", "granted", "in_use", "rule", "waited_ns", "waiting")

    def __init__(self, declared: LimitRule, rule: LimitRule) -> None:
        self.declared = declared
        self.rule = rule
        """The rule in force."""
        self.buckets: dict[str | None, _Bucket] = {}
        self.in_use = self.waiting = self.granted = self.waited_ns = 0

    @property
    def interval_ns(self) -> int:
        """The time in which a bucket of a rate limit gains one token."""
        return -(-self.rule.per_us * 1000 // max(1, self.rule.size))


class _Bucket:
    """The permits of one limit and key. It exists only while it differs from a new one."""

    __slots__ = ("due_ns", "full_ns", "key", "limit", "recorded_ns", "reserved", "sets", "taken")

    def __init__(self, limit: _Limit, key: str | None) -> None:
        self.limit = limit
        self.key = key
        self.taken = 0
        """The permits that are out. For a rate limit, the tokens of attempts yet to start."""
        self.full_ns = 0
        """For a rate limit, when the bucket will be full again."""
        self.recorded_ns = 0
        """That time as it was last given to the store."""
        self.reserved: list[int] = []
        """The numbers of the waiters that have reserved a permit, ascending."""
        self.due_ns: int | None = None
        """When the table looks at this bucket again."""
        self.sets: dict[_BucketSet, None] = {}

    def has_room(self, number: int, now_ns: int) -> bool:
        """Return whether there is room for a waiter, besides what older ones have reserved."""
        room_at_ns = self.room_at_ns(bisect_left(self.reserved, number) if self.reserved else 0)
        return room_at_ns is not None and room_at_ns <= now_ns

    def next_room_ns(self, now_ns: int) -> int | None:
        """Return the next time that makes room for a waiter of any age, or None."""
        for reserved in range(len(self.reserved) + 1 if self.limit.rule.per_us else 0):
            room_at_ns = self.room_at_ns(reserved)
            if room_at_ns is None or room_at_ns > now_ns:
                return room_at_ns
        return None

    def promised_ns(self, now_ns: int) -> int:
        """Return when the bucket will be full again if all attempts that have tokens start now."""
        return max(self.full_ns, now_ns) + self.taken * self.limit.interval_ns

    def room_at_ns(self, reserved: int) -> int | None:
        """Return from when there is room for another attempt, or None if time does not make any."""
        rule = self.limit.rule
        if not rule.per_us:
            return 0 if reserved + self.taken < rule.size else None
        spare = rule.burst - reserved - self.taken - 1
        if spare < 0 or not rule.size:
            return None
        return self.full_ns - spare * self.limit.interval_ns


class _BucketSet:
    """Some buckets, and a heap of the lanes that wait until all of them have room."""

    __slots__ = ("buckets", "lane_count", "lanes")

    def __init__(self, buckets: tuple[_Bucket, ...]) -> None:
        self.buckets = buckets
        self.lanes: list[tuple[int, _Lane]] = []
        """By the number of a lane's first waiter. A lane that has become empty is removed later."""
        self.lane_count = 0
        """How many lanes need this set, wherever they wait."""

    def oldest(self) -> int | None:
        """Return the number of the first waiter of the first lane, or None if there is none."""
        lanes = self.lanes
        while lanes:
            number, lane = lanes[0]
            if number in lane.waiters:
                return number
            heappop(lanes)
            if lane.waiters:
                heappush(lanes, (next(iter(lane.waiters)), lane))
        return None


class _Wait(msgspec.Struct):
    """The history of a waiter that needs several buckets.

    A *miss* is the moment at which the bucket that it waited for has room, but another has none.
    """

    number: int
    bucket: _Bucket
    since_ns: int
    previous_ns: int = 0
    """The length of the wait that ended in the last miss."""
    misses: int = 0
    reserved: list[_Bucket] = []


class _Lane:
    """The numbers of the waiters that need the same buckets, oldest first."""

    __slots__ = ("buckets", "sets", "wait", "waiters")

    def __init__(self, buckets: tuple[_Bucket, ...], sets: list[_BucketSet]) -> None:
        self.buckets = buckets
        self.sets = sets
        self.waiters: OrderedDict[int, None] = OrderedDict()
        self.wait: _Wait | None = None
        """How the first waiter has fared, if it needs several buckets and has had to wait."""


class PermitTable[W]:
    """Hands out permits to waiters of the type `W`. Not thread-safe.

    Args:
        monotonic_ns: Returns the time.
        on_grant: Takes a waiter that now has its permits. It must not call the table.
        call_at: Asks for a call of `advance` at this time or soon after it.
        on_conflict: Takes a definition that differs from the first one of its name, and that one.
    """

    is_remote = False
    """Whether another process counts the permits."""

    def __init__(
        self,
        monotonic_ns: Callable[[], int],
        on_grant: Callable[[W], None],
        call_at: Callable[[int], None],
        on_conflict: Callable[[LimitRule, LimitRule], None],
    ) -> None:
        self._monotonic_ns = monotonic_ns
        self._on_grant = on_grant
        self._call_at = call_at
        self._on_conflict = on_conflict
        self._limits: dict[str, _Limit] = {}
        self._registered: set[str] = set()
        self._overrides: dict[str, LimitRule] = {}
        self._sets: dict[tuple[_Bucket, ...], _BucketSet] = {}
        self._lanes: dict[tuple[_Bucket, ...], _Lane] = {}
        self._numbers = count()
        self._waiting: dict[W, tuple[int, _Lane]] = {}
        self._by_number: dict[int, tuple[W, int]] = {}
        """Each waiter, with the time of its request."""
        self._held: dict[W, tuple[_Bucket, ...]] = {}
        self._due: list[tuple[int, int, _Bucket]] = []
        self._store: RateStore | None = None
        self._unwritten: dict[_Bucket, None] = {}
        self._writing: dict[_Bucket, None] = {}
        """The buckets of the next write to the store, and those of the write in flight."""
        self._delayed: dict[W, bool] = {}
        """The holders that wait for a write, and whether that is the one in flight."""
        self._forget_at = LIMIT_NAMES_MAX
        self.withheld_until_ns = 0
        """No permit is handed out before this time. 0 once it has passed."""

    # ------------------------------------------------------------ definitions

    def register(self, rules: Iterable[LimitRule]) -> None:
        """Take the limits that are known before any step uses them."""
        for rule in rules:
            self._limit_of(rule)
            self._registered.add(rule.name)

    def set_overrides(self, rules: Iterable[LimitRule]) -> None:
        """Replace all run-time changes. Permits that are out stay valid (LM-5)."""
        self._overrides = {rule.name: rule for rule in rules}
        self._apply_rules(self._limits.values())

    def redefine(self, rule: LimitRule) -> None:
        """Replace the definition of a name. Permits that are out stay valid."""
        limit = self._limits.get(rule.name)
        if limit is None or limit.declared == rule:
            return
        if bool(limit.declared.per_us) != bool(rule.per_us):
            # The attempts that use the other kind keep their buckets until they end.
            self._limits[rule.name] = _Limit(rule, self._rule_for(rule))
        else:
            limit.declared = rule
            self._apply_rules([limit])

    def _apply_rules(self, limits: Iterable[_Limit]) -> None:
        now_ns = self._monotonic_ns()
        changed: list[_Bucket] = []
        for limit in limits:
            rule = self._rule_for(limit.declared)
            if rule == limit.rule:
                continue
            before_ns, limit.rule = limit.interval_ns, rule
            changed += limit.buckets.values()
            for bucket in limit.buckets.values() if rule.per_us else ():
                # Keep the number of missing tokens, up to the new burst.
                missing_ns = min(max(0, bucket.full_ns - now_ns), rule.burst * before_ns)
                bucket.full_ns = now_ns + missing_ns * limit.interval_ns // before_ns
                self._note_use(bucket, now_ns, is_forced=bucket.recorded_ns > now_ns)
        for lane in self._lanes.values() if changed else ():
            changed += _end_wait(lane)  # It may now wait for a limit of size 0.
        self._dispatch(changed, now_ns)

    def use_store(self, store: RateStore | None) -> None:
        """Take the store of a reign that begins. Writes to the previous one may have been lost."""
        assert store is None or not self._delayed, "the end of a reign withdraws all waiters"
        self._store, self._unwritten, self._writing = store, {}, {}
        now_ns = self._monotonic_ns()
        for limit in self._limits.values():
            for bucket in limit.buckets.values():
                self._restore(bucket, now_ns)

    def withhold(self, duration_ns: int) -> None:
        """Hand out no permit for a while: an earlier primary's functions may still run (LM-4)."""
        self.withheld_until_ns = self._monotonic_ns() + duration_ns

    def end_withholding(self) -> None:
        """Hand out permits again now."""
        self.withheld_until_ns = 0
        buckets = [bucket for members in self._sets for bucket in members]
        self._dispatch(buckets, self._monotonic_ns())

    def rule_of(self, name: str) -> LimitRule | None:
        """Return the rule in force for a name, or None if the name is unknown."""
        limit = self._limits.get(name)
        return self._overrides.get(name) if limit is None else limit.rule

    def describe(self) -> list[LimitInfo]:
        """Return all known limits, by name."""
        return [self._info(name) for name in sorted(self._limits.keys() | self._overrides.keys())]

    def _info(self, name: str) -> LimitInfo:
        limit, rule = self._limits.get(name), self.rule_of(name)
        assert rule is not None
        info = LimitInfo(
            name,
            "rate" if rule.per_us else "concurrency",
            rule.size,
            rule.per_us / 1e6 or None,
            rule.burst or None,
            None if limit is None else limit.declared.size,
            rule == self._overrides.get(name),
        )
        if limit is None:
            return info
        return msgspec.structs.replace(
            info,
            in_use=limit.in_use,
            waiting=limit.waiting,
            granted=limit.granted,
            waited_s=limit.waited_ns / 1e9,
        )

    def _rule_for(self, declared: LimitRule) -> LimitRule:
        """Return the rule in force. An override does not apply to a limit of the other kind."""
        override = self._overrides.get(declared.name, declared)
        return override if bool(override.per_us) == bool(declared.per_us) else declared

    def _limit_of(self, rule: LimitRule) -> _Limit:
        limit = self._limits.get(rule.name)
        if limit is None:
            limit = self._limits[rule.name] = _Limit(rule, self._rule_for(rule))
        elif rule != limit.declared:
            self._on_conflict(rule, limit.declared)
        return limit

    def _forget_unused(self) -> None:
        """Drop the idle limits that steps have introduced: code may make up names without end."""
        self._limits = {
            name: limit
            for name, limit in self._limits.items()
            if limit.buckets or name in self._registered
        }
        self._forget_at = max(LIMIT_NAMES_MAX, 2 * len(self._limits))

    # ------------------------------------------------------------ waiters

    @property
    def waiters(self) -> Iterator[W]:
        """The waiters that have no permits yet, oldest first."""
        return iter(self._waiting)

    @property
    def delayed(self) -> Iterator[W]:
        """The waiters whose permits are counted, and handed out once their use is recorded."""
        return iter(self._delayed)

    def holders(self) -> dict[W, list[tuple[str, str | None]]]:
        """Return for each holder of permits the name and the key of its buckets."""
        return {
            holder: [(bucket.limit.rule.name, bucket.key) for bucket in buckets]
            for holder, buckets in self._held.items()
        }

    def is_awaited(self, uses: Iterable[LimitUse]) -> bool:
        """Return whether a waiter needs one of these permits. A rate's token never returns."""
        for rule, key in uses:
            limit = None if rule.per_us else self._limits.get(rule.name)
            if limit is not None and key in limit.buckets and limit.buckets[key].sets:
                return True
        return False

    def reserved_by(self, waiter: W) -> list[tuple[str, str | None]]:
        """Return the name and the key of each bucket in which a waiter has reserved a permit."""
        number, lane = self._waiting[waiter]
        buckets = () if lane.wait is None or lane.wait.number != number else lane.wait.reserved
        return [(bucket.limit.rule.name, bucket.key) for bucket in buckets]

    def request(self, waiter: W, uses: Iterable[LimitUse]) -> None:
        """Ask for permits. `uses` must be sorted, without duplicates."""
        now_ns = self.advance()  # Older waiters get the tokens that time has brought.
        if self.withheld_until_ns:
            self._call_at(self.withheld_until_ns)
        if len(self._limits) >= self._forget_at:
            self._forget_unused()
        buckets = tuple(map(self._bucket_of, uses))
        number, lane = next(self._numbers), self._lanes.get(buckets)
        is_new = lane is None
        if lane is None:
            lane = self._add_lane(buckets)
        lane.waiters[number] = None
        self._waiting[waiter] = number, lane
        self._by_number[number] = waiter, now_ns
        for limit in _limits_of(buckets):
            limit.waiting += 1
        if is_new:
            heappush(lane.sets[0].lanes, (number, lane))
            self._dispatch(buckets, now_ns)

    def adopt(self, waiter: W, uses: Iterable[LimitUse]) -> None:
        """Count permits that another table has handed out, even if they exceed a limit."""
        buckets = self._held[waiter] = tuple(map(self._bucket_of, uses))
        for bucket in buckets:
            bucket.taken += 1
        for limit in _limits_of(buckets):
            limit.in_use += not limit.rule.per_us

    def drop(self, holder: W) -> None:
        """Forget adopted permits as the reign ends. They are in use, so none is passed on."""
        buckets = self._held.pop(holder)
        for limit in _limits_of(buckets):
            limit.in_use -= not limit.rule.per_us
        for bucket in buckets:
            bucket.taken -= 1
            self._settle(bucket, self._monotonic_ns())

    def withdraw(self, waiter: W) -> bool:
        """Remove a waiter that has no permits yet; return whether there was one."""
        if self._delayed.pop(waiter, None) is not None:
            self.release(waiter)
            return True
        if waiter not in self._waiting:
            return False
        number, lane = self._waiting[waiter]
        had_wait = lane.wait is not None and lane.wait.number == number
        buckets, now_ns = self._remove(waiter).buckets, self._monotonic_ns()
        if had_wait:
            self._dispatch(buckets, now_ns)  # Its reservations have ended.
        for bucket in buckets:
            self._settle(bucket, now_ns)
        return True

    def started(self, waiter: W) -> None:
        """Use up the tokens of a waiter whose function starts now."""
        buckets, now_ns = self._held[waiter], self._monotonic_ns()
        tokens = [bucket for bucket in buckets if bucket.limit.rule.per_us]
        if not tokens:
            return
        self._held[waiter] = tuple(bucket for bucket in buckets if bucket not in tokens)
        for bucket in tokens:
            bucket.taken -= 1
            bucket.full_ns = max(bucket.full_ns, now_ns) + bucket.limit.interval_ns
            self._note_use(bucket, now_ns)  # The function may have started late.
        self._dispatch(tokens, now_ns)

    def release(self, waiter: W) -> None:
        """Take back the permits of a waiter, and the tokens if it has not started. Idempotent."""
        buckets = self._held.pop(waiter, ())
        if not buckets:
            return
        now_ns = self.advance()
        for bucket in buckets:
            bucket.taken -= 1
            if bucket.recorded_ns > bucket.promised_ns(now_ns):
                self._note_use(bucket, now_ns, is_forced=True)  # A recorded token was not used.
        for limit in _limits_of(buckets):
            limit.in_use -= not limit.rule.per_us
        self._dispatch(buckets, now_ns)

    def advance(self) -> int:
        """Hand out the permits that time has freed, and return the time."""
        now_ns, due = self._monotonic_ns(), self._due
        changed: list[_Bucket] = []
        if 0 < self.withheld_until_ns <= now_ns:
            self.withheld_until_ns = 0
            changed += (bucket for buckets in self._sets for bucket in buckets)
        while due and due[0][0] <= now_ns:
            due_ns, _, bucket = heappop(due)
            if bucket.due_ns == due_ns:
                bucket.due_ns = None
                changed.append(bucket)
        if changed:
            self._dispatch(changed, now_ns)
        return now_ns

    @property
    def next_due_ns(self) -> int | None:
        """When `advance` has something to do, or None for never."""
        times = [due_ns for due_ns, _, _ in self._due[:1]]
        return min(filter(None, (*times, self.withheld_until_ns)), default=None)

    # ------------------------------------------------------------ granting

    def _dispatch(self, changed: Iterable[_Bucket], now_ns: int) -> None:
        """Serve the lanes that wait at the sets of these buckets, oldest waiter first."""
        touched = dict.fromkeys(changed)
        sets = list({bucket_set: None for bucket in touched for bucket_set in bucket.sets})
        # The number of each set's oldest waiter. A set without room drops out, because nothing
        # here makes room.
        heads = [(n, at) for at, one in enumerate(sets) if (n := one.oldest()) is not None]
        heapify(heads)
        while heads:
            number, at = heappop(heads)
            bucket_set = sets[at]
            lane = bucket_set.lanes[0][1]
            if (full := self._full_bucket(bucket_set, number, now_ns)) is not None:
                if len(lane.buckets) > 1 and self._note_wait(lane, number, full, now_ns):
                    touched.update(dict.fromkeys(lane.buckets))
                continue
            heappop(bucket_set.lanes)
            touched.update(dict.fromkeys(lane.buckets))
            blocking = None
            for other in lane.sets:
                if (full := self._full_bucket(other, number, now_ns)) is not None:
                    self._note_wait(lane, number, full, now_ns)
                    blocking = other
                    break
            else:
                self._grant(number, now_ns)
            if lane.waiters:
                heappush((blocking or bucket_set).lanes, (next(iter(lane.waiters)), lane))
            if (following := bucket_set.oldest()) is not None:
                heappush(heads, (following, at))
        for bucket in touched:
            self._settle(bucket, now_ns)
        if self._unwritten and not self._writing:
            self._write(now_ns)

    def _full_bucket(self, bucket_set: _BucketSet, number: int, now_ns: int) -> _Bucket | None:
        """Return a bucket of a set that has no room for a waiter, or None if all have room."""
        for bucket in bucket_set.buckets:
            if self.withheld_until_ns or not bucket.has_room(number, now_ns):
                return bucket
        return None

    def _note_wait(self, lane: _Lane, number: int, full: _Bucket, now_ns: int) -> bool:
        """Note that a lane's first waiter lacks a bucket; return whether it has reserved one.

        It reserves the bucket for which it has waited longer, because the other is likely to have
        room soon. An hour's wait for a rate then does not keep a database connection idle (LM-6).
        """
        wait = lane.wait
        if wait is None:
            lane.wait = _Wait(number, full, now_ns)
            return False
        if self.withheld_until_ns or not wait.bucket.has_room(number, now_ns):
            return False
        missed, waited_ns = wait.bucket, now_ns - wait.since_ns
        is_due = wait.misses > 0 and waited_ns >= wait.previous_ns
        wait.bucket, wait.since_ns, wait.previous_ns = full, now_ns, waited_ns
        wait.misses += 1
        if missed in wait.reserved or not (is_due or wait.misses >= PERMIT_MISSES_MAX):
            return False
        if not all(bucket.limit.rule.size for bucket in lane.buckets):
            return False  # It waits for an operator.
        wait.reserved.append(missed)
        insort(missed.reserved, number)
        return True

    def _grant(self, number: int, now_ns: int) -> None:
        waiter, since_ns = self._by_number[number]
        buckets = self._held[waiter] = self._remove(waiter).buckets
        for bucket in buckets:
            bucket.taken += 1
            if bucket.limit.rule.per_us:
                self._note_use(bucket, now_ns)
        for limit in _limits_of(buckets):
            limit.in_use += not limit.rule.per_us
            limit.granted += 1
            limit.waited_ns += now_ns - since_ns
        if self._unwritten and any(bucket in self._unwritten for bucket in buckets):
            self._delayed[waiter] = False
        elif self._writing and any(bucket in self._writing for bucket in buckets):
            self._delayed[waiter] = True
        else:
            self._on_grant(waiter)

    def _settle(self, bucket: _Bucket, now_ns: int) -> None:
        """Schedule the next look at a bucket, or drop it if it is like a new one."""
        if bucket.sets:
            due_ns = bucket.next_room_ns(now_ns)
        elif bucket.taken or bucket in self._unwritten:
            return
        elif bucket.full_ns > now_ns:
            due_ns = bucket.full_ns
        else:
            if bucket.limit.buckets.get(bucket.key) is bucket:
                del bucket.limit.buckets[bucket.key]
            return
        if due_ns is not None and now_ns < due_ns < (bucket.due_ns or due_ns + 1):
            bucket.due_ns = due_ns
            heappush(self._due, (due_ns, next(self._numbers), bucket))
            self._call_at(due_ns)

    # ------------------------------------------------------------ recording rates

    def _restore(self, bucket: _Bucket, now_ns: int) -> None:
        """Take from a bucket the tokens that the store says are used, but at most all."""
        limit = bucket.limit
        if self._store is not None and limit.rule.per_us:
            refill_ns = self._store.refill_ns(limit.rule.name, bucket.key)
            refill_ns = min(refill_ns, limit.rule.burst * limit.interval_ns)
            bucket.recorded_ns = refill_ns and now_ns + refill_ns
            bucket.full_ns = max(bucket.full_ns, bucket.recorded_ns)

    def _note_use(self, bucket: _Bucket, now_ns: int, *, is_forced: bool = False) -> None:
        """Add a bucket to the next write, if a restart would give it too many tokens (LM-7)."""
        unrecorded_ns = bucket.promised_ns(now_ns) - max(bucket.recorded_ns, now_ns)
        is_due = is_forced or unrecorded_ns > RATE_UNRECORDED_NS_MAX
        if is_due and self._store is not None:
            self._unwritten[bucket] = None

    def _write(self, now_ns: int) -> None:
        assert self._store is not None, "only a table with a store has something to write"
        self._writing, self._unwritten = self._unwritten, {}
        self._delayed = dict.fromkeys(self._delayed, True)
        entries: list[tuple[str, str | None, int]] = []
        for bucket in self._writing:
            bucket.recorded_ns = bucket.promised_ns(now_ns)
            entries.append((bucket.limit.rule.name, bucket.key, bucket.recorded_ns - now_ns))
        self._store.write(entries, self._on_written)
        for bucket in self._writing:
            self._settle(bucket, now_ns)

    def _on_written(self, _: None) -> None:
        self._writing = {}
        for waiter in [waiter for waiter, is_written in self._delayed.items() if is_written]:
            del self._delayed[waiter]
            self._on_grant(waiter)
        if self._unwritten:
            self._write(self._monotonic_ns())

    # ------------------------------------------------------------ buckets, sets and lanes

    def _bucket_of(self, use: LimitUse) -> _Bucket:
        limit = self._limit_of(use.rule)
        bucket = limit.buckets.get(use.key)
        if bucket is None:
            bucket = limit.buckets[use.key] = _Bucket(limit, use.key)
            if limit.rule.per_us:
                self._restore(bucket, self._monotonic_ns())
        return bucket

    def _add_lane(self, buckets: tuple[_Bucket, ...]) -> _Lane:
        unkeyed = tuple(bucket for bucket in buckets if bucket.key is None)
        keyed = [(bucket,) for bucket in buckets if bucket.key is not None]
        sets: list[_BucketSet] = []
        for members in [unkeyed, *keyed] if unkeyed else keyed:
            bucket_set = self._sets.get(members)
            if bucket_set is None:
                bucket_set = self._sets[members] = _BucketSet(members)
                for bucket in members:
                    bucket.sets[bucket_set] = None
            bucket_set.lane_count += 1
            sets.append(bucket_set)
        lane = self._lanes[buckets] = _Lane(buckets, sets)
        return lane

    def _remove(self, waiter: W) -> _Lane:
        """Take a waiter out of its lane, and drop the lane and its sets if they are unused."""
        number, lane = self._waiting.pop(waiter)
        del self._by_number[number], lane.waiters[number]
        if lane.wait is not None and lane.wait.number == number:
            _end_wait(lane)
        for limit in _limits_of(lane.buckets):
            limit.waiting -= 1
        if lane.waiters:
            return lane
        del self._lanes[lane.buckets]
        for bucket_set in lane.sets:
            bucket_set.lane_count -= 1
            if len(bucket_set.lanes) > 2 * bucket_set.lane_count:
                bucket_set.lanes = [entry for entry in bucket_set.lanes if entry[1].waiters]
                heapify(bucket_set.lanes)
            if not bucket_set.lane_count:
                del self._sets[bucket_set.buckets]
                for bucket in bucket_set.buckets:
                    del bucket.sets[bucket_set]
        return lane


def _end_wait(lane: _Lane) -> list[_Bucket]:
    """Forget the history of a lane's first waiter. Return the buckets that it had reserved."""
    wait, lane.wait = lane.wait, None
    if wait is None:
        return []
    for bucket in wait.reserved:
        bucket.reserved.remove(wait.number)
    return wait.reserved


def _limits_of(buckets: Iterable[_Bucket]) -> set[_Limit]:
    """Return the limits of some buckets. An attempt may use one limit with several keys."""
    return {bucket.limit for bucket in buckets}

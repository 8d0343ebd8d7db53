"""What the standalone and the replicated commit log share: tickets, time and backpressure."""

from collections.abc import Callable, Sequence

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import STOP_STEPS_BYTES, WINDOW_BYTES_MAX
from fusee.engine.commit_log import Pressure, Stopped
from fusee.node.clock_jumps import JUMP_US, ClockJumps
from fusee.vr.tickets import Tickets
lazy from fusee.base.clock import Clock
lazy from fusee.base.ids import ShardId, Ticket


class CommitLogBase:
    """The part of `fusee.engine.commit_log.CommitLog` that needs neither disk nor peers."""

    def __init__(self, clock: Clock, ts_us: int) -> None:
        self.stopped: Stopped | None = None
        self.pressure = Pressure.NONE
        self.is_full = False
        self.format_level: int = NEWEST_LEVEL
        """See `CommitLog.format_level`."""
        self._is_slowed = False
        self.recent_us: int = ts_us
        self.batches_written: int = 0
        """The number of flushes so far."""
        self.bytes_flushed: int = 0
        """The total size of all flushes."""
        self._use(Tickets())
        self._bytes_arrived = 0
        self._clock = clock
        self._offset_us = 0
        self.inherited = ts_us, clock.monotonic_ns()
        """See `EngineNode.inherited`."""
        self._jumps = ClockJumps(clock)
        self._slowed_us: int = 0
        self._slowed_from_us: int = 0
        self._slowed_from_ns: int = 0
        self._on_commit: Callable[[Ticket], None] = _no_listener
        self._on_stop: Callable[[Stopped], None] = _no_listener
        self._on_room: Callable[[], None] = _nothing

    def _use(self, tickets: Tickets) -> None:
        self.tickets = tickets
        self.append = tickets.append
        """See `CommitLog.append`. Bound directly to `tickets`, which saves a call per turn."""

    def listen(
        self,
        on_commit: Callable[[Ticket], None],
        on_room: Callable[[], None],
        on_stop: Callable[[Stopped], None],
    ) -> None:
        """Set the callbacks for a commit, for room to write again, and for the log's stop."""
        self._on_commit = on_commit
        self._on_room = on_room
        self._on_stop = on_stop

    @property
    def appended(self) -> Ticket:
        """The last ticket issued."""
        return self.tickets.appended

    @property
    def committed(self) -> Ticket:
        """All tickets up to this one are committed."""
        return self.tickets.committed

    @property
    def uncommitted(self) -> bool:
        """Whether something appended is not committed yet."""
        return self.tickets.committed < self.tickets.appended

    def append_together(self, groups: Sequence[tuple[ShardId, bytes]]) -> Ticket:
        """Append groups of several shards under one ticket."""
        return self.tickets.append_together(groups)

    def slow(self, is_slowed: bool) -> None:
        """Hold back new work while the run store lags, or release it again (RS-10)."""
        self._is_slowed = is_slowed
        self.weigh()
        self._on_room()

    def weigh(self, arrived_bytes: int = 0) -> None:
        """Recompute the backpressure. See `CommitLog.weigh`."""
        self._bytes_arrived += arrived_bytes
        uncommitted = self.tickets.bytes_uncommitted
        weight = uncommitted + self._bytes_arrived
        self.is_full = uncommitted > STOP_STEPS_BYTES
        if weight <= WINDOW_BYTES_MAX and not self._is_slowed:
            self.pressure = Pressure.NONE
        elif weight <= STOP_STEPS_BYTES:
            self.pressure = Pressure.NO_NEW_WORK
        else:
            self.pressure = Pressure.STOP_STEPS

    def now_us(self) -> int:
        """Return the group's time: the wall clock, or slowed time while that clock is behind."""
        now_us = self._clock.wall_us() + self._offset_us
        if self._jumps.is_ahead or now_us - self.recent_us > JUMP_US:
            now_us = self._jumps.judge(now_us - self._offset_us) + self._offset_us
        if now_us > self.recent_us:
            self.recent_us = now_us
            return now_us
        return self._slowed_time_us()

    def ahead_us(self) -> int:
        """See `CommitLog.ahead_us`."""
        now_us = self.recent_us
        if now_us and now_us == self._slowed_us:
            passed_ns = self._clock.monotonic_ns() - self._slowed_from_ns
            now_us = self._slowed_from_us + passed_ns * 15 // 16_000
        return max(0, now_us - self._clock.wall_us() - self._offset_us)

    def ignored_jump_us(self) -> int:
        """See `CommitLog.ignored_jump_us`."""
        wall_us = self._clock.wall_us()
        if self._jumps.is_ahead or wall_us + self._offset_us - self.recent_us > JUMP_US:
            return self._jumps.ignored_us(wall_us)
        return 0

    def set_offset(self, offset_us: int) -> None:
        """See `CommitLog.set_offset`."""
        self._offset_us = offset_us
        self._jumps.forget_lead()

    def _slowed_time_us(self) -> int:
        """Advance from the last recorded time at 15/16 speed, so that the wall clock catches up.

        If time stood still instead, correcting a clock that was an hour ahead would stall every
        sleep, timeout and retry for an hour.
        """
        now_ns = self._clock.monotonic_ns()
        if self.recent_us != self._slowed_us:
            self._slowed_from_us, self._slowed_from_ns = self.recent_us, now_ns
        passed_us = (now_ns - self._slowed_from_ns) * 15 // 16_000
        self._slowed_us = self.recent_us = self._slowed_from_us + passed_us
        return self.recent_us


def _nothing() -> None:
    """Do nothing, because no engine is listening yet."""


def _no_listener(_: object) -> None:
    raise AssertionError("the node reported an event before its engine was listening")

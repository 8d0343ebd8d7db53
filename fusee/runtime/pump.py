"""The pump: what the engine does in one iteration of the application's loop.

    timers due -> ready turns (at most 64) -> one flush -> gates open, step functions start

The flush comes after every ready turn, so one write carries all the turns of a round. If the write
completes inline and its steps return at once, the pump goes on with another round instead of
returning to the event loop, until the turns of the iteration are used up (SP-1). The pump runs
only when there is something to do: `wake` schedules it once.
"""

import asyncio
from asyncio import _set_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Callable, Sized

from fusee.engine.ops.step import start_attempt
from fusee.loop.asyncgens import AsyncgenHooks
lazy from fusee.base.clock import Clock
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.runtime.engine_node import EngineNode

WRITE_TURNS = 8
"""An inline write counts as this many turns: it takes at most 300 µs, and a turn about 40."""
COALESCE_NS = 10_000_000
"""The longest time for which flushes are put off, however many turns are ready."""
TURNS_NS = 200_000_000
"""If the turns of an iteration take longer than this, the next iterations take fewer (T-3)."""
BUSY_NS = 600_000
"""For this long after a turn, its write, its step or its caller is likely to be running."""
_NO_PLACE_DELAY_S = 1.0
"""The pause before a seal is retried that found its segment full."""


class FlushCoalescer:
    """Lets several iterations share one batch while many turns are ready (GN-11).

    A batch of any size costs a write and, in a group, two messages and some thread switches on each
    replica: as much as ten to twenty steps. When runs are queueing for turns anyway, fewer batches
    shorten that queue.
    """

    __slots__ = ("_flushed_ns", "_monotonic_ns", "turns")

    def __init__(self, clock: Clock) -> None:
        self._monotonic_ns = clock.monotonic_ns
        self._flushed_ns = clock.monotonic_ns()
        self.turns = 0
        """How many turns wait for the next flush."""

    def should_defer(self, turns: int, turns_ahead: int) -> bool:
        """Return whether to skip this flush, after `turns` turns and with `turns_ahead` ready.

        More than twice as many turns must be ready as are waiting for the flush. They keep the
        engine busy during the commit, and a run waits less for its batch than for its next turn.
        """
        now_ns = self._monotonic_ns()
        self.turns += turns
        if turns_ahead > 2 * self.turns and now_ns - self._flushed_ns < COALESCE_NS:
            return True
        self.turns, self._flushed_ns = 0, now_ns
        return False


class Pump:
    """Drives one engine on the application's loop."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        scheduler: RunScheduler,
        node: EngineNode,
        *,
        clock: Clock,
        steps_in_flight: Sized,
        yield_gil: Callable[[], None] | None,
        coalescer: FlushCoalescer | None,
        seal_delay_s: float,
        clock_check_s: float,
        turns_max: int,
        after_iteration: Callable[[], None],
    ) -> None:
        """`steps_in_flight` holds the step functions that have started and not returned."""
        self.iterations = 0
        self._hooks = AsyncgenHooks()
        self._loop = loop
        self._core = scheduler.core
        self._scheduler = scheduler
        self._node = node
        self._steps_in_flight = steps_in_flight
        self._yield_gil = yield_gil
        self._coalescer = coalescer
        self._seal_delay_s = seal_delay_s
        self._clock_look_s = clock_check_s
        self.turns_max = turns_max
        """How many turns the next iteration may take."""
        self._turns_in_time = turns_max
        """How many of the recent turns fit into `TURNS_NS`."""
        self._monotonic_ns = clock.monotonic_ns
        self._turned_ns = clock.monotonic_ns()
        self._after_iteration = after_iteration
        self._wakeup = scheduler.core.wakeup
        self._closed = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_us = 0
        self._seal: asyncio.TimerHandle | None = None
        self._sealed_at_batch = 0
        scheduler.core.attach_pump(self.wake)

    def is_busy(self) -> bool:
        """Return whether a run needs the GIL now, or is about to. Any thread may call this."""
        is_recent = self._monotonic_ns() - self._turned_ns < BUSY_NS
        return is_recent or self._wakeup.is_awake or self._node.uncommitted

    def wake(self) -> None:
        """Schedule an iteration, unless one is scheduled. Not thread-safe."""
        if not self._wakeup.is_awake and not self._closed:
            self._wakeup.is_awake = True
            self._loop.call_soon(self._run)

    def run_after[*Args](self, callback: Callable[[*Args], None], *args: *Args) -> None:
        """Call `callback`, which reports commits from another thread, and iterate right away.

        This saves a chain of steps one pass through the event loop for each commit. If the commits
        answered a caller, the iteration waits for that pass, so that the caller's next request
        joins its batch (SP-2). Call this only from the loop, never from inside the engine.
        If `callback` raises, the engine stops, as it does after an inline write.
        """
        if self._wakeup.is_awake:
            self.guarded(callback, *args)
            return
        self._wakeup.is_awake = True
        self._wakeup.has_answered = False
        self.guarded(callback, *args)
        if self._wakeup.has_answered:
            self._loop.call_soon(self._run)
        else:
            self._run()

    def close(self) -> None:
        """Stop iterating, and cancel the timers."""
        self._closed = True
        self._hooks.restore()
        for handle in (self._timer, self._seal):
            if handle is not None:
                handle.cancel()

    def _run(self) -> None:
        if self._closed:
            return
        self.iterations += 1
        self._hooks.ensure()
        self.guarded(self._iterate)

    def run_slice(self, work: Callable[[], None]) -> None:
        """Like `guarded`, for background work that may run workflow code."""
        self._hooks.ensure()
        self.guarded(work)

    def guarded[*Args](self, work: Callable[[*Args], None], *args: *Args) -> None:
        """Call `work`, and stop the engine if it raises."""
        try:
            if self._core.meter is None:
                work(*args)
            else:
                self._core.meter.time_block(work, *args)
        except BaseException as error:
            if self._closed:
                raise  # Stopping may end the process, which a closed engine must not do.
            # A failed assert, a bug, Ctrl-C inside workflow code: nothing may commit after it.
            self._node.stop(error)
            if not isinstance(error, Exception):
                raise

    def _iterate(self) -> None:
        core, node, coalescer = self._core, self._node, self._coalescer
        scheduler = self._scheduler
        ready, timers, due = core.ready, core.timers, scheduler.parking.due
        is_slow = self._turns_in_time < self.turns_max
        turns_left = allowed = self._turns_in_time if is_slow else self.turns_max
        monotonic_ns, took_ns = self._monotonic_ns, 0
        self._wakeup.has_answered = False
        while True:
            if timers.live or due:
                scheduler.fire_timers(self.turns_max)
            took_ns -= monotonic_ns()
            try:
                turns = scheduler.run_batch(turns_left, self._yield_gil if node.busy else None)
            finally:
                _set_running_loop(self._loop)  # Each turn leaves its run's loop current.
            self._turned_ns = monotonic_ns()
            took_ns += self._turned_ns
            # Count at least one a round: retries without a delay take no turn.
            turns_left -= turns or 1
            if core.starting:
                while core.starting:
                    start_attempt(core.starting.popleft())
                if ready and turns_left > 0:
                    continue  # The results of read-only steps may share this flush.
            if (
                coalescer
                and (ready or coalescer.turns)
                and self._should_defer_flush(coalescer, allowed - turns_left)
            ):
                break
            flushed = node.flush()
            if node.is_instant:
                has_next_round = turns_left > 0 and (flushed or bool(ready))
            else:
                # Only whole rounds, and only while no caller and no step waits for the loop.
                turns_left -= WRITE_TURNS
                is_awaited = self._wakeup.has_answered or self._steps_in_flight
                has_next_round = (
                    flushed and 0 < len(ready) <= turns_left and not (is_awaited or node.busy)
                )
            if not has_next_round or core.draining:
                break
        self._wakeup.is_awake = False
        if took_ns > TURNS_NS:
            self._turns_in_time = (allowed - turns_left) * TURNS_NS // took_ns or 1
        elif is_slow and turns_left <= 0:
            self._turns_in_time *= 2
        if timers.live and not core.is_paused:
            self._arm_timer()
        if (
            (ready or due) and not (core.draining or core.is_paused or node.is_full)
        ) or node.can_flush:
            self.wake()
        elif self._seal is None and not node.is_instant and node.needs_seal:
            self._arm_seal(self._seal_delay_s)
        self._after_iteration()

    def _should_defer_flush(self, coalescer: FlushCoalescer, turns: int) -> bool:
        """Return whether to leave this round's groups to the next flush (GN-11)."""
        can_turn = not (self._core.draining or self._core.is_paused or self._node.is_full)
        turns_ahead = len(self._core.ready) if can_turn else 0
        return coalescer.should_defer(turns, turns_ahead)

    # ------------------------------------------------------------ timers

    def _arm_timer(self) -> None:
        due_us = self._core.timers.next_due_us()
        if due_us is None or (self._timer is not None and self._timer_due_us <= due_us):
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer_due_us = due_us
        # Due times are wall-clock times, so wake up regularly in case the clock is set.
        delay_s = (due_us - self._core.log.now_us()) / 1e6
        self._timer = self._loop.call_later(
            min(max(delay_s, 0.0), self._clock_look_s), self._on_timer
        )

    def _on_timer(self) -> None:
        self._timer = None
        self.wake()

    # ------------------------------------------------------------ seals

    def _arm_seal(self, delay_s: float) -> None:
        self._sealed_at_batch = self._node.batches_written
        self._seal = self._loop.call_later(delay_s, self.guarded, self._seal_due)

    def _seal_due(self) -> None:
        """Seal when nothing was written since the delay began; else begin a new delay."""
        self._seal = None
        if self._closed or self._wakeup.is_awake:
            return  # The last iteration of a busy period sets the timer again.
        node = self._node
        was_idle = not node.busy and node.batches_written == self._sealed_at_batch
        if was_idle and node.seal_if_idle():
            return
        if node.needs_seal and node.stopped is None:
            # Idle but not sealed: the segment is full, and the next one may take a while.
            self._arm_seal(_NO_PLACE_DELAY_S if was_idle else self._seal_delay_s)

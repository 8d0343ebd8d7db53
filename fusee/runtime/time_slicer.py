"""Run the engine's background jobs on the application's loop, in slices of time (BG-1, BG-2).

    no run has had a turn for a second    long slices, one after the other
    in a gap between other runs           short slices, one after the other
    while other runs are at work          pauses, each followed by a slice of an eighth of its time,
                                          or of five eighths if they leave no gap and a caller waits

A run of three steps needs about ten passes of the loop, so even a short slice in each pass would
double its latency. A pause also leaves the GIL to the threads that write and replicate the log.
"""

from asyncio import _set_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Callable
lazy import asyncio

from fusee.base.limits import TIME_SLICE_NS
lazy from fusee.base.clock import Clock
lazy from fusee.engine.core import Core

SHORT_SLICE_NS = 100_000
SLICE_NS_MAX = 25_000_000
"""Bounds the slice after a long pass of the loop, and the debt of a job that overran its slice."""
IDLE_NS = 1_000_000_000
PAUSE_S = 0.001
"""The shortest time for which an event loop can sleep."""
SHARES = 8
"""Each job gets 1/SHARES of the time that other work takes, and all together at most as much."""
AWAITED_SHARES = 5
"""The shares while a caller waits. Other runs then take less than twice their usual time."""
SATURATED_NS = 50_000_000
"""Those shares apply only if there was no gap for this long. Gaps give a job enough time."""
HURRIED_NS_MAX = 1_000_000_000
"""They also end after this time, because work that keeps arriving piles up meanwhile."""
AWAITED_IN_A_ROW_MAX = 3
"""After so many slices for awaited jobs, the job that is next in line gets one."""
BACKLOG_JOBS = 4
"""This many jobs never pause. They are then the engine's main work, as after a failover."""
SLICES_IN_A_ROW_MAX = 24
"""A pause follows these. Python does not take the GIL from a loop that keeps polling."""


class TimeSlicer:
    """Gives the jobs of one engine their slices, round-robin. Use it on the application's loop."""

    def __init__(
        self,
        core: Core,
        loop: asyncio.AbstractEventLoop,
        clock: Clock,
        *,
        turns_max: int,
        is_writing: Callable[[], bool],
        guarded: Callable[[Callable[[], None]], None],
    ) -> None:
        """`guarded` calls a function that may run workflow code, and stops the engine on errors."""
        self._core = core
        self._jobs = core.background.jobs
        self._loop = loop
        self._monotonic_ns = clock.monotonic_ns
        self._is_writing = is_writing
        self._guarded = guarded
        self._virtual_piece_ns = TIME_SLICE_NS // turns_max
        """What a piece costs on a simulated clock, which stands still during a callback."""
        self._handle: asyncio.Handle | None = None
        self._is_closed = False
        self._seen_turn = 0
        self._ended_ns = 0
        self._idle_from_ns = clock.monotonic_ns()
        self._gap_ns = self._idle_from_ns - SATURATED_NS
        self._hurried_ns = self._credit_ns = 0
        self._in_a_row = self._awaited_in_a_row = 0
        core.background.attach(self._wake, turns_max)

    def close(self) -> None:
        """Drop all jobs."""
        self._is_closed = True
        self._jobs.clear()
        if self._handle is not None:
            self._handle.cancel()

    def _wake(self) -> None:
        if self._handle is None and not self._is_closed:
            self._credit_ns = self._hurried_ns = self._in_a_row = 0
            self._schedule(pauses=False)

    def _schedule(self, *, pauses: bool) -> None:
        self._seen_turn, self._ended_ns = self._core.watch.number, self._monotonic_ns()
        if pauses:
            self._in_a_row = 0
            self._handle = self._loop.call_later(PAUSE_S, self._guarded, self._run)
        else:
            self._in_a_row += 1
            self._handle = self._loop.call_soon(self._guarded, self._run)

    def _run(self) -> None:
        core, jobs, now_ns = self._core, self._jobs, self._monotonic_ns()
        has_turns = core.watch.number != self._seen_turn or bool(core.ready)
        if has_turns:
            self._idle_from_ns = now_ns + IDLE_NS
        gives_way = (has_turns or self._is_writing()) and len(jobs) < BACKLOG_JOBS
        shares = len(jobs)
        if not gives_way:
            self._gap_ns = now_ns
        if (gives_way or shares > 1) and self._prefer_awaited() and self._may_hurry(now_ns):
            shares = max(shares, AWAITED_SHARES)
        share_ns = min((now_ns - self._ended_ns) * min(shares, SHARES) // SHARES, SLICE_NS_MAX)
        if now_ns >= self._idle_from_ns or len(jobs) >= BACKLOG_JOBS:
            self._credit_ns = max(share_ns, TIME_SLICE_NS)
        elif gives_way:
            self._credit_ns += share_ns or self._virtual_piece_ns
        else:
            self._credit_ns = max(share_ns, SHORT_SLICE_NS)
        try:
            self._spend_credit(now_ns)
        finally:
            _set_running_loop(self._loop)
        self._handle = None
        if jobs:
            is_pause_due = self._in_a_row >= SLICES_IN_A_ROW_MAX and len(jobs) < BACKLOG_JOBS
            self._schedule(pauses=gives_way or is_pause_due)

    def _may_hurry(self, now_ns: int) -> bool:
        if now_ns - self._gap_ns < SATURATED_NS:
            return False
        self._hurried_ns += now_ns - self._ended_ns
        return self._hurried_ns <= HURRIED_NS_MAX

    def _prefer_awaited(self) -> bool:
        """Move the first job that a caller waits for to the front; return whether there is one."""
        jobs = self._jobs
        awaited = next((entry for entry in jobs if entry[1]()), None)
        if awaited is not None and self._awaited_in_a_row < AWAITED_IN_A_ROW_MAX:
            self._awaited_in_a_row += 1
            jobs.remove(awaited)
            jobs.appendleft(awaited)
        else:
            self._awaited_in_a_row = 0
        return awaited is not None

    def _spend_credit(self, now_ns: int) -> None:
        jobs, credit_ns, monotonic_ns = self._jobs, self._credit_ns, self._monotonic_ns
        if credit_ns <= 0:
            return
        self._core.log.now_us()  # All pieces of a slice share one time.
        while jobs and credit_ns > 0:
            if not jobs[0][0]():
                jobs.popleft()
                _set_running_loop(self._loop)  # A turn leaves its run's loop current.
            began_ns, now_ns = now_ns, monotonic_ns()
            credit_ns -= now_ns - began_ns or self._virtual_piece_ns
        jobs.rotate(-1)
        self._credit_ns = max(credit_ns, -SLICE_NS_MAX)

"""Apply the timeouts and heartbeat timeouts of running attempts, and record heartbeat details.

A heartbeat only sets attributes of its `Attempt`, so any thread may send one at any rate. A timer
on the application's loop reads them `CHECKS_PER_TIMEOUT` times in each heartbeat timeout, and the
attempt fails after that many checks in a row have found no heartbeat (HB-1).

Counting checks instead of reading a clock has a purpose. If the process is suspended or its loop is
blocked, the whole pause counts as one check, so the attempts do not all fail afterwards (HB-2).
"""

from collections.abc import Callable
from functools import partial
lazy import asyncio

from fusee.base.errors import HeartbeatTimeout, StepTimeout
from fusee.engine.steps.heartbeats import record_interval_s
from fusee.io.host.wakeup import wake_loop
lazy from fusee.executor.attempt import Attempt
lazy from fusee.executor.reporter import Reporter

CHECKS_PER_TIMEOUT = 6
DECORATOR_GRACE_S = 10.0
INTERVAL_GROWTH = 0.01
"""Two records of an attempt are at least this fraction of its running time apart. The number of
records then grows only with the logarithm of that time."""


class _Watch:
    """The monitor's state of one attempt."""

    __slots__ = ("began_s", "record_at_s", "silent_checks", "timer")

    def __init__(self, now_s: float) -> None:
        self.began_s = now_s
        self.record_at_s = now_s
        """The loop time from which new details may be recorded."""
        self.silent_checks = 0
        self.timer: asyncio.TimerHandle | None = None


class TimeoutMonitor:
    """Watches the attempts that have a timeout or a heartbeat timeout, or have sent details."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        reporter: Reporter,
        *,
        is_running: Callable[[Attempt], bool],
        on_timeout: Callable[[Attempt, StepTimeout | HeartbeatTimeout], None],
    ) -> None:
        self._loop = loop
        self._wake = wake_loop(loop)
        self._is_running = is_running
        self._reporter = reporter
        self._on_timeout = on_timeout
        self._watches: dict[Attempt, _Watch] = {}

    def begin(self, attempt: Attempt) -> None:
        """Start the timeout and the heartbeat timeout of an attempt whose function is starting."""
        if timeout_s := attempt.task.timeout_s:
            attempt.deadline = self._loop.time() + timeout_s
            attempt.timer = self._loop.call_later(timeout_s, self._timed_out, attempt)
        if attempt.task.call.options.heartbeat_s:
            self._watch(attempt)

    def end(self, attempt: Attempt) -> None:
        """End both timeouts of an attempt. Idempotent."""
        if attempt.timer is not None:
            attempt.timer.cancel()
        self._forget(attempt)

    def begin_grace(self, attempt: Attempt, error: StepTimeout | HeartbeatTimeout) -> None:
        """Report a timeout again later, because the step has committed and a decorator goes on."""
        self.end(attempt)
        attempt.has_grace = True
        attempt.timer = self._loop.call_later(DECORATOR_GRACE_S, self._on_timeout, attempt, error)

    def restart_soon(self, attempt: Attempt) -> None:
        """Start both timeouts of a running attempt again. Any thread may call this."""
        self._wake(partial(self._restart, attempt))

    def _restart(self, attempt: Attempt) -> None:
        if self._is_running(attempt):
            self.end(attempt)
            self.begin(attempt)

    def _timed_out(self, attempt: Attempt) -> None:
        task = attempt.task
        text = f"step '{task.name}' ran longer than its timeout of {task.timeout_s:g} s"
        self._on_timeout(attempt, StepTimeout(text))

    def _watch(self, attempt: Attempt) -> None:
        attempt.is_watched = True
        if attempt not in self._watches:
            watch = self._watches[attempt] = _Watch(self._loop.time())
            self._arm(attempt, watch)

    def watch_soon(self, attempt: Attempt) -> None:
        """Begin to watch an attempt that has sent its first details. Any thread may call this."""
        attempt.is_watched = True
        self._wake(partial(self._watch_if_running, attempt))

    def _watch_if_running(self, attempt: Attempt) -> None:
        if self._is_running(attempt):
            self._watch(attempt)

    def _forget(self, attempt: Attempt) -> None:
        watch = self._watches.pop(attempt, None)
        if watch is not None and watch.timer is not None:
            watch.timer.cancel()

    def close(self) -> None:
        """Stop watching the heartbeats of all attempts."""
        for attempt in list(self._watches):
            self._forget(attempt)

    def _arm(self, attempt: Attempt, watch: _Watch) -> None:
        timeout_s = attempt.task.call.options.heartbeat_s
        period_s = timeout_s / CHECKS_PER_TIMEOUT if timeout_s else record_interval_s(None)
        watch.timer = self._loop.call_later(period_s, self._check, attempt, watch)

    def _check(self, attempt: Attempt, watch: _Watch) -> None:
        if not self._is_running(attempt):  # A thread's start may be reported after its end.
            self._forget(attempt)
            return
        timeout_s, now_s = attempt.task.call.options.heartbeat_s, self._loop.time()
        if attempt.has_beaten:
            attempt.has_beaten, watch.silent_checks = False, 0
        else:
            watch.silent_checks += 1
        if timeout_s and watch.silent_checks >= CHECKS_PER_TIMEOUT:
            self._forget(attempt)
            text = f"step '{attempt.task.name}' sent no heartbeat for {timeout_s:g} s"
            self._on_timeout(attempt, HeartbeatTimeout(text))
            return
        self._arm(attempt, watch)
        if now_s >= watch.record_at_s and self._reporter.flush_details(attempt):
            grown_s = (now_s - watch.began_s) * INTERVAL_GROWTH
            watch.record_at_s = now_s + max(record_interval_s(timeout_s), grown_s)

"""Run durable writes inline or in a writer thread, and report them on the owner's thread.

    submit ─┬─ inline ── device.write ── on_done            all in one call
            └─ thread ── device.write ── publish, ring ── (loop) receive ── on_done

    owner    hand over, wait ── turn ── turn ── turn, wait a little ── turn ── ...
    writer          take it, signal ──── write ────────── signal, ring

Only one write is in flight. The next write takes everything appended in the meantime, so a queue
here would only split records that could share a batch. A failed write is not retried. Call all
methods on the owner's thread.

The writer needs the GIL briefly before and after its system call, but a busy owner keeps the GIL
for 5 ms. Releasing it and retaking it at once (sched_yield, or a poll with no timeout, as every
event loop does) makes things worse: the writer is too slow to take it, and each attempt restarts
the 5 ms, so writes starve for seconds. The owner therefore blocks on a lock that the writer
releases, but only when the writer is likely to be ready:

    owner    hand over, wait ── turn ── turn ── turn, wait a little ── turn ── ...
    writer          take it, signal ──── write ────────── signal, ring

`yield_gil`, called after each turn, is the second wait. Until the write is due, it costs one clock
read. bench/submit_switch.py has the figures.
"""

import queue
import threading
from collections.abc import Callable
from functools import partial

from fusee.io.disk.submit_mode import WRITE_NS_INLINE_MAX, SubmitMode
from fusee.io.host.wakeup import Wake, Wakeup
lazy from fusee.base.clock import Clock
lazy from fusee.base.measurements import Measurements
lazy from fusee.log.device import Device

OnDone = Callable[[BaseException | None], None]
"""Receives the error of a write, or None if the write is durable."""


_Write = tuple[str, int, "bytes | memoryview", OnDone]
HUNG_WRITE_NS = 5_000_000_000
"""A disk hangs if one write has been in flight for this long."""
_BEGIN_S_MAX = 0.001
"""How long the owner waits for the writer to start. It needs about 30 us if a CPU is free."""
_YIELD_S = 0.00005
"""How long one yield waits: long enough for a runnable writer to take the GIL."""
_DUE_NUMERATOR, _DUE_DENOMINATOR = 3, 4
"""The owner starts yielding after this fraction of the calibrated flush time."""
_YIELDS_A_FLUSH = 16
"""From then on, it yields this many times per flush time."""


class DeviceSubmitter:
    """Runs the durable writes of one log, one at a time."""

    def __init__(
        self, device: Device, wake: Wake, clock: Clock, *, is_owner_busy: bool = True
    ) -> None:
        """Set `is_owner_busy` if the owner keeps computing, and holding the GIL, after a submit.

        An owner that soon sleeps in its event loop releases the GIL there. Waiting for the writer
        would only delay its network reads.
        """
        self.busy = False
        """Whether the thread has a write in flight. Read only."""
        self.mode = SubmitMode(device.flush_ns)
        self.measurements: Measurements | None = None
        """Records the sizes and durations of writes, if the engine has a health endpoint."""
        self._device = device
        self._is_owner_busy = is_owner_busy
        self._wake = wake
        self._wakeup = Wakeup(wake, self._receive)
        self._writes: queue.SimpleQueue[_Write | None] = queue.SimpleQueue()
        self._clock_ns = clock.monotonic_ns
        self._due_ns = device.flush_ns * _DUE_NUMERATOR // _DUE_DENOMINATOR
        self._yield_every_ns = device.flush_ns // _YIELDS_A_FLUSH
        self._yield_at_ns = 0
        self._handed_over_ns = 0
        # The lock on which the owner waits. Only the owner acquires it, and the writer releases it.
        self._signal = threading.Lock()
        self._signal.acquire()
        self._ended: tuple[OnDone, BaseException | None, int] | None = None
        self._thread: threading.Thread | None = None
        self._is_closed = False

    def report_through(self, run: Callable[[Callable[[], None]], None]) -> None:
        """Wrap the completion callback of each threaded write in `run`, on the owner's loop."""
        self._wakeup = Wakeup(self._wake, partial(run, self._receive))

    def submit(self, file: str, offset: int, data: bytes | memoryview, on_done: OnDone) -> None:
        """Start a durable write. The caller must not change `data` until `on_done` is called.

        After an inline write, `on_done` has already run when this returns.
        """
        assert not self.busy, "one write in flight"
        assert not self._is_closed, "submit after close"
        measurements = self.measurements
        if measurements is not None:
            measurements.written_bytes += len(data)
        start_ns = self._clock_ns()
        if self.mode.uses_thread(start_ns) and self._has_thread():
            self._handed_over_ns = start_ns
            self._hand_over((file, offset, data, on_done))
            return
        try:
            self._device.write(file, offset, data)
        except BaseException as error:
            on_done(error)
            if not isinstance(error, Exception):
                # Ctrl-C must reach the application. `on_done` has already stopped the engine.
                raise
            return
        now_ns = self._clock_ns()
        if measurements is not None and measurements.write_samples_left > 0:
            measurements.sample_write(now_ns - start_ns)
        if now_ns - start_ns > WRITE_NS_INLINE_MAX:
            self.mode.on_slow_inline_write(now_ns)
        on_done(None)

    def is_hung(self) -> bool:
        """Return whether the thread's write is overdue. Any thread may call this.

        An inline write that hangs blocks the owner, which shows in other ways.
        """
        due_ns = self._clock_ns() - HUNG_WRITE_NS
        return self.busy and self._ended is None and self._handed_over_ns <= due_ns

    def yield_gil(self) -> None:
        """Let the writer thread have the GIL if it may need it. Call after each turn."""
        # A finished write waits for the event loop, not for the GIL.
        if self.busy and self._ended is None and self._clock_ns() >= self._yield_at_ns:
            self._signal.acquire(timeout=_YIELD_S)
            self._yield_at_ns = self._clock_ns() + self._yield_every_ns

    def close(self, timeout_s: float = 5.0) -> bool:
        """Wait for the write in flight and stop the thread. Return whether both have ended.

        False means that a write hangs in the kernel, so the device must stay open.
        """
        self._is_closed = True
        thread, self._thread = self._thread, None
        if thread is None:
            return not self.busy
        self._writes.put(None)
        thread.join(timeout_s)
        # The event loop may never run again, so report the last write here.
        self._receive()
        return not thread.is_alive()

    def _has_thread(self) -> bool:
        """Start the writer thread if needed. Return False if the system refuses a new thread."""
        if self._thread is None:
            # Daemon: a disk that hangs must not keep the process from ending.
            thread = threading.Thread(target=self._work, name="fusee-writer", daemon=True)
            try:
                thread.start()
            except RuntimeError:
                return False
            self._thread = thread
        return True

    def _hand_over(self, write: _Write) -> None:
        self.busy = True
        # Consume any signal left over from the previous write.
        self._signal.acquire(blocking=False)
        self._writes.put(write)
        if self._is_owner_busy:
            self._signal.acquire(timeout=_BEGIN_S_MAX)
        self._yield_at_ns = self._clock_ns() + self._due_ns

    def _receive(self) -> None:
        ended, self._ended = self._ended, None
        if ended is not None:
            self.busy = False
            on_done, error, took_ns = ended
            if self.measurements is not None and self.measurements.write_samples_left > 0:
                self.measurements.sample_write(took_ns)
            self.mode.on_thread_write(took_ns)
            on_done(error)

    # ------------------------------------------------------------ the writer thread

    def _work(self) -> None:
        while (write := self._writes.get()) is not None:
            file, offset, data, on_done = write
            failure: BaseException | None = None
            self._open_signal()
            start_ns = self._clock_ns()
            try:
                self._device.write(file, offset, data)
            except BaseException as error:
                failure = error
            self._ended = (on_done, failure, self._clock_ns() - start_ns)
            # Signal first: the wakeup releases the GIL when it writes to the loop's socket.
            self._open_signal()
            self._wakeup.ring()
            # Do not keep the frame or the error alive until the next write.
            del write, data, on_done, failure

    def _open_signal(self) -> None:
        if self._signal.locked():
            self._signal.release()


MakeSubmitter = Callable[["Device", Wake, "Clock"], DeviceSubmitter]
"""Creates the submitter of a log."""

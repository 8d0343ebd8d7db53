"""Move the items that local step functions write into the log.

Functions add items to the buffers of their attempts, on any thread. One callback in each iteration
of the application's loop appends them, and their commit makes room in the buffers (SW-1).
"""

import threading
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections import deque
from collections.abc import Callable
from functools import partial
lazy import asyncio

from fusee.base.errors import StreamLimitExceeded
from fusee.engine.commit_log import Pressure
from fusee.engine.runs.run_state import AttemptState, Forwarded, Relayed
from fusee.engine.streams.writes import too_much, write_items
from fusee.executor.attempt import Attempt, Items, refused_write
from fusee.executor.item_buffer import ItemBuffer
from fusee.io.host.wakeup import wake_loop
lazy from fusee.engine.core import Core
lazy from fusee.executor.reporter import Reporter

RECHECK_S = 0.05
"""How often writers look for room while the run store lags, or after their reign has ended."""
CROWD = 20
PAUSE_S_PER_WRITER, PAUSE_S_MAX = 80e-6, 0.01
"""A round with `CROWD` writers or more is followed by a pause of about three times its cost."""
_CREATION = threading.Lock()


class AttemptItems:
    """The items of one attempt. Implements `attempt.Items` and `sdk.current.FullBuffer`."""

    def __init__(self, attempt: Attempt, appender: ItemAppender) -> None:
        assert type(attempt.task) is AttemptState
        self.attempt = attempt
        self.task = attempt.task
        self.buffer = ItemBuffer(partial(appender.append_soon, self))
        self.wait = self.buffer.wait
        self._appender = appender
        self.task.on_overtaken = partial(appender.append_now, self, may_fail=False)

    def add(self, name: str, payload: bytes) -> AttemptItems | None:
        """See `RunningStep.write_item`."""
        task = self.task
        # An attempt that is forwarded may count again, which only the loop can decide.
        is_lost = task.run.in_flight.get(task.position) is not task
        if (is_lost and type(task.transfer) is not Forwarded) or not self.buffer.add(name, payload):
            raise refused_write(self.attempt, name)
        return self if self.buffer.is_full else None

    def wait_sync(self) -> None:
        """Wait for room. The loop's thread cannot, so it buffers up to the bound of the run."""
        appender = self._appender
        if threading.get_ident() != appender.thread_id:
            self.buffer.wait_sync()
        elif self.buffer.size_bytes > appender.bytes_max:
            raise too_much(self.task.run_key, appender.bytes_max)

    async def commit(self, *, is_async: bool) -> None:
        """See `Items.commit`. A simulated thread cannot wait."""
        buffer, may_block = self.buffer, threading.get_ident() != self._appender.thread_id
        while buffer.size_bytes and not buffer.is_closed and (is_async or may_block):
            if is_async:
                await buffer.wait(1)
            else:
                buffer.wait_sync(1)
        if buffer.is_closed:
            raise refused_write(self.attempt)

    def close(self) -> None:
        """See `Items.close`."""
        self.buffer.close()
        self._appender.append_now(self)


class ItemAppender:
    """Appends the items of one engine's attempts. Any thread may create it."""

    def __init__(
        self,
        reporter: Reporter,
        stop_writer: Callable[[Attempt, Exception | None], None],
        core: Core,
        loop: asyncio.AbstractEventLoop,
        thread_id: int,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._reporter = reporter
        self._stop_writer = stop_writer
        self._core = core
        self._loop = loop
        self._wake = wake_loop(loop)
        self._entropy = entropy
        self.thread_id = thread_id
        self.bytes_max = core.journal_limits.stream_bytes
        self._waiting: deque[AttemptItems] = deque()
        self._is_scheduled = False
        self._appended: deque[tuple[int, int, ItemBuffer, int]] = deque()
        """The batches that take room: reign, ticket, buffer and size."""
        self._timer: asyncio.TimerHandle | None = None

    def open(self, attempt: Attempt) -> Items:
        """Return the items of an attempt, and create them at its first write. Thread-safe."""
        with _CREATION:
            if attempt.items is None:
                attempt.items = AttemptItems(attempt, self)
            return attempt.items

    def append_soon(self, items: AttemptItems) -> None:
        """Have new items appended in the loop's next iteration. Thread-safe."""
        self._waiting.append(items)
        if self._is_scheduled:
            return
        self._is_scheduled = True
        if _get_running_loop() is self._loop:
            self._loop.call_soon(self._append_waiting)
            self._core.wake()  # The pump then flushes them in the same iteration.
        else:
            self._wake(self._append_waiting)

    def append_now(self, items: AttemptItems, *, may_fail: bool = True) -> None:
        """Append the items of one attempt. Without `may_fail`, a bound only drops them."""
        with self._reporter.stopping_on_error():
            self._append(items, may_fail=may_fail)

    def _append_waiting(self) -> None:
        self._is_scheduled = False
        core, waiting = self._core, self._waiting
        writers = len(waiting)
        with self._reporter.stopping_on_error():
            for _ in range(writers):
                self._append(waiting.popleft())
        if writers >= CROWD:
            # A group costs several times what a further item does, so let the items gather.
            self._is_scheduled = True
            pause_s = min(writers * PAUSE_S_PER_WRITER, PAUSE_S_MAX)
            self._loop.call_later(pause_s, self._append_waiting)
        if self._appended:
            core.gate.when(core.log.appended, self._make_room, None)
            if self._timer is None:
                self._timer = self._loop.call_later(RECHECK_S, self._recheck)

    def _append(self, items: AttemptItems, *, may_fail: bool = True) -> None:
        core, task, buffer = self._core, items.task, items.buffer
        while True:
            batch, size_bytes = buffer.take()
            if not batch:
                return
            is_lost = task.run.in_flight.get(task.position) is not task
            if is_lost or (core.gate.shut and type(task.transfer) is not Relayed):
                buffer.discard()
                if type(task.transfer) is Forwarded:  # Its outcome would lack these items (SW-4).
                    task.transfer = None
                    self._stop_writer(items.attempt, None)
                return
            task.writer = task.writer or self._entropy(8).hex()
            if type(task.transfer) is Relayed:
                task.transfer.on_items(batch, partial(buffer.release, size_bytes))
                continue
            try:
                write_items(core, task, batch, size_bytes)
            except StreamLimitExceeded as error:
                buffer.discard()
                if may_fail:
                    self._stop_writer(items.attempt, error.with_traceback(None))
            else:
                self._appended.append((core.log.reign, task.run.last_ticket, buffer, size_bytes))

    def _make_room(self, _: object = None) -> None:
        log, gate, appended = self._core.log, self._core.gate, self._appended
        while appended:
            reign, ticket, buffer, size_bytes = appended[0]
            is_decided = ticket <= gate.committed and log.pressure is Pressure.NONE
            if not (is_decided or gate.shut or reign != log.reign):
                return
            appended.popleft()
            if not is_decided:
                buffer.close()  # The items may be lost, so no later ones may follow them.
            buffer.release(size_bytes)

    def _recheck(self) -> None:
        self._make_room()
        self._timer = self._loop.call_later(RECHECK_S, self._recheck) if self._appended else None

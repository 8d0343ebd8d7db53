"""The event loop that the async functions of a step worker share, and the threads that they use.

One function can harm the others in three ways, and `SharedLoop` handles each (RP-12):

    the function                        the loop
    has a task that calls `sys.exit`    goes on
    blocks the loop                     names that function
    leaves `to_thread` calls behind     names those calls, and gives later functions other threads
"""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from fusee.sdk.current import CURRENT

THREADS_PER_SLOT = min(32, (os.cpu_count() or 1) + 4)
"""As many as asyncio gives to a whole program. They start on demand."""


@dataclass(slots=True, eq=False)
class ThreadCall:
    """A call that an async function makes in a thread. It is a `hung.Watched`."""

    step: object
    key: str
    name: str
    runs_in: int | Awaitable[Any] | None = None
    has_ended: bool = False
    is_abandoned: bool = False


class _Threads(ThreadPoolExecutor):
    """An executor that keeps the unfinished calls of steps in `calls`."""

    def __init__(self, count: int, calls: set[ThreadCall]) -> None:
        super().__init__(count, "fusee-work-thread")
        self._calls = calls

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """See `Executor.submit`."""
        if (step := CURRENT.get(None)) is None:
            return super().submit(fn, *args, **kwargs)
        call, calls = ThreadCall(step, step.key, step.name), self._calls

        def run() -> T:
            call.runs_in = threading.get_ident()
            return fn(*args, **kwargs)

        def end(_: object) -> None:
            call.has_ended = True
            calls.discard(call)

        future = super().submit(run)
        calls.add(call)
        future.add_done_callback(end)
        return future


class SharedLoop:
    """An event loop that knows the step of each of its tasks and threads."""

    def __init__(self, slots: int) -> None:
        self.loop = asyncio.new_event_loop()
        self.thread_calls: set[ThreadCall] = set()
        self._thread_count = slots * THREADS_PER_SLOT
        self._threads = self._use_new_threads()
        self._probed_s: float | None = None
        """When the loop was given a callback that it has not called yet."""
        self._is_stopped = False

    def run(self) -> None:
        """Run the loop in this thread, until `stop`."""
        with asyncio.Runner(loop_factory=lambda: self.loop):
            while not self._is_stopped:
                # asyncio raises these out of the loop, and also gives them to the task's waiter.
                with suppress(SystemExit, KeyboardInterrupt):
                    self.loop.run_forever()

    def stop(self) -> None:
        """End `run`, from any thread."""
        self.loop.call_soon_threadsafe(self._stop)

    def _stop(self) -> None:
        self._is_stopped = True
        self.loop.stop()

    def blocking_step(self, now_s: float, blocked_s_min: float) -> object:
        """Return the step that has blocked the loop for so long, or None. Call it periodically."""
        if (probed_s := self._probed_s) is None:
            self._probed_s = now_s
            self.loop.call_soon_threadsafe(self._answer_probe)
            return None
        task = asyncio.current_task(self.loop) if now_s - probed_s >= blocked_s_min else None
        return None if task is None else task.get_context().get(CURRENT)

    def _answer_probe(self) -> None:
        self._probed_s = None

    def excess_calls(self) -> list[ThreadCall]:
        """Return the abandoned calls that still run, if they outnumber the present threads."""
        calls = [call for call in self.thread_calls.copy() if call.is_abandoned]
        return calls if len(calls) > self._thread_count else []

    def abandon_threads(self, step: object) -> list[ThreadCall]:
        """Return the calls that a function has left in threads. Call it on the loop."""
        calls = [call for call in self.thread_calls.copy() if call.step is step]
        for call in calls:
            call.is_abandoned = True
        if calls:
            self._threads.shutdown(wait=False)  # It still makes the calls that it has accepted.
            self._threads = self._use_new_threads()
        return calls

    def _use_new_threads(self) -> _Threads:
        threads = _Threads(self._thread_count, self.thread_calls)
        self.loop.set_default_executor(threads)
        return threads

"""A thread pool for sync steps, in which a hung step cannot keep the process from exiting.

`concurrent.futures` joins its threads at interpreter exit, so one stuck step would keep a finished
program alive. These threads are daemons, and `close` does not wait for running steps. The result of
such a step was never recorded, so the step will run again.

Only the job's function runs in a pool thread. Everything else runs on the owner's thread.
"""

import queue
import threading
import time
from collections import deque
from collections.abc import Callable
from contextvars import Context
from typing import Any

import msgspec

from fusee.base.limits import SYNC_STEPS_WAITING_MAX
from fusee.io.host.wakeup import Wake, Wakeup

OnResult = Callable[[Any, BaseException | None], None]
"""Receives a function's result, or its exception as the second argument."""


class _Job(msgspec.Struct):
    """One function in the queue or in a thread."""

    function: Callable[[], Any]
    context: Context
    on_done: OnResult
    on_start: Callable[[], None] | None


class StepThreads:
    """A bounded pool of daemon threads that start on demand and take jobs in order."""

    def __init__(self, max_threads: int, wake: Wake) -> None:
        assert max_threads >= 1, max_threads
        self._max_threads = max_threads
        self._wakeup = Wakeup(wake, self._receive)
        self._jobs: queue.SimpleQueue[_Job | None] = queue.SimpleQueue()
        # Events from the threads, in order: a job's start, or its end with its value and error.
        self._events: deque[tuple[_Job, tuple[Any, BaseException | None] | None]] = deque()
        self._threads: list[threading.Thread] = []
        self._unfinished = 0
        self._is_closed = False

    @property
    def unfinished(self) -> int:
        """The number of jobs that are queued or running."""
        return self._unfinished

    @property
    def has_room(self) -> bool:
        """Whether another job may be submitted."""
        return self._unfinished < self._max_threads + SYNC_STEPS_WAITING_MAX

    def cpu_ns(self) -> int:
        """Return the CPU time of all threads but the owner's, because a job may start threads."""
        return time.process_time_ns() - time.thread_time_ns()

    def submit(
        self,
        function: Callable[[], Any],
        context: Context,
        on_done: OnResult,
        on_start: Callable[[], None] | None = None,
    ) -> None:
        """Run a function in a thread, inside a context; report on the owner's thread.

        `on_start` is called once a thread has taken the job, because a step's timeout starts then.
        """
        assert not self._is_closed, "submit after close"
        assert self.has_room, "the caller must check has_room"
        if self._unfinished >= len(self._threads) < self._max_threads:
            self._add_thread()
        self._unfinished += 1
        self._jobs.put(_Job(function, context, on_done, on_start))

    def _add_thread(self) -> None:
        thread = threading.Thread(target=self._work, name="fusee-step", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            if not self._threads:
                raise
            return  # The system refuses more threads, so an existing one will take the job.
        self._threads.append(thread)

    def close(self) -> None:
        """Stop idle threads, drop queued jobs and abandon running ones. Idempotent.

        No `on_done` is called afterwards.
        """
        if self._is_closed:
            return
        self._is_closed = True
        for _ in self._threads:
            self._jobs.put(None)
        if self._unfinished == 0:
            # All are idle, so this takes no time, and leaves no thread behind.
            for thread in self._threads:
                thread.join()
        self._threads.clear()

    def _receive(self) -> None:
        try:
            while self._events:
                self._report(*self._events.popleft())
        finally:
            # If a callback raises, the remaining events must still be delivered.
            if self._events:
                self._wakeup.ring()

    def _report(self, job: _Job, result: tuple[Any, BaseException | None] | None) -> None:
        if result is not None:
            self._unfinished -= 1
        if self._is_closed:
            return
        if result is not None:
            job.on_done(*result)
        elif job.on_start is not None:
            job.on_start()

    # ------------------------------------------------------------ in the threads

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            if not self._is_closed:
                self._run(job)
            # An idle thread must not keep the step's objects alive.
            del job

    def _run(self, job: _Job) -> None:
        if job.on_start is not None:
            self._events.append((job, None))
            self._wakeup.ring()
        try:
            self._events.append((job, (job.context.run(job.function), None)))
        except BaseException as error:
            # This includes SystemExit: the owner decides what it means.
            self._events.append((job, (None, error)))
        self._wakeup.ring()

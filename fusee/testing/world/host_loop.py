"""The event loop of a simulated process: the workflow loop, driven by virtual time.

asyncio code that uses tasks, futures and timers runs on this loop unchanged. Sockets, threads and
subprocesses are rejected with the user's line, as they are in workflow code.

As in asyncio, one iteration runs the callbacks that were ready when it began. It also takes a
little virtual time, so that time advances even if code polls in a busy loop.
"""

import asyncio
from asyncio import _get_running_loop, _set_running_loop  # pyright: ignore[reportPrivateUsage]
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from functools import partial
from types import AsyncGeneratorType, FunctionType
from typing import Any, NoReturn
lazy from concurrent.futures import Executor

from fusee.loop.current_loop import RunningLoop
from fusee.loop.tasks import WorkflowTask
from fusee.loop.workflow_loop import WorkflowLoop
from fusee.sdk.current import CURRENT
from fusee.testing.guard import not_simulated
from fusee.testing.world.threads import off_loop
lazy from fusee.loop.handles import CallbackHandle
lazy from fusee.testing.world.scheduler import Event, Scheduler, Timetable

ITERATION_US = 5
CLOSES_MAX = 20


class _Timers:
    """Implements `fusee.loop.host.LoopHost` with the simulation's scheduler."""

    def __init__(self, scheduler: Timetable) -> None:
        self._scheduler = scheduler
        self._events: dict[int, Event] = {}
        self._started = 0
        self._is_over = False

    def now_us(self) -> int:
        return self._scheduler.now_us

    def start_timer(self, due_us: int, fire: Callable[[], None], name: str) -> int:
        self._started = position = self._started + 1
        if self._is_over:
            # A crashed process starts timers while its objects are freed, in an order that depends
            # on the memory allocator. They must not reach the scheduler, which counts events.
            return position

        def happen() -> None:
            del self._events[position]
            fire()

        self._events[position] = self._scheduler.at(due_us, happen)
        return position

    def note_wakeup(self) -> None:
        pass

    def cancel_timer(self, position: int) -> None:
        event = self._events.pop(position, None)
        if event is not None:
            event.cancel()

    def end(self) -> None:
        self._is_over = True
        for event in self._events.values():
            event.cancel()
        self._events.clear()


class HostLoop(WorkflowLoop):
    """The event loop of one process, or of the scenario and clients outside."""

    runs_workflow_code = False
    simulated_user = "simulation"
    """Replaces `user@host` in the records of operators' actions."""

    def __init__(
        self,
        scheduler: Scheduler,
        on_error: Callable[[dict[str, Any]], None],
        on_iterated: Callable[[], None],
        iteration_us: int = ITERATION_US,
        timetable: Timetable | None = None,
    ) -> None:
        """Create a loop. Its timers use `timetable` if given, and otherwise `scheduler`."""
        self._timetable = timetable or scheduler
        self._timers = _Timers(self._timetable)
        super().__init__(self._timers)
        self.iterations = 0
        self.paused_until_us = 0
        """The loop runs nothing before this time."""
        self.made: list[asyncio.Future[Any]] | None = None
        """If set to a list, collects every new task, and each future that takes a task's error."""
        self._scheduler = scheduler
        self._on_error = on_error
        self._on_iterated = on_iterated
        self._iteration_us = iteration_us
        self._soon: deque[CallbackHandle] = deque()
        self._due: Event | None = None
        self._is_over = False

    def call_soon(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> CallbackHandle:
        """Queue a callback for the next iteration."""
        handle = WorkflowLoop.call_soon(self, callback, *args, context=context)
        if self.made is not None:
            self.made.extend(_handed_to(callback))
        if self.ready:
            self._soon.append(self.ready.pop())
        if self._due is None and not self._is_over:
            self._due = self._scheduler.after(self._iteration_us, self._iterate)
        return handle

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> CallbackHandle:
        """Queue a callback. All simulated threads share one real thread."""
        return self.call_soon(callback, *args, context=context)

    @property
    def has_ready(self) -> bool:
        """Whether another iteration follows at once."""
        return bool(self._soon) or self._due is not None

    def _iterate(self) -> None:
        if self.paused_until_us > self._scheduler.now_us:
            self._due = self._scheduler.at(self.paused_until_us, self._iterate)
        else:
            self._run_ready()

    def _run_ready(self) -> None:
        self._due = None
        self.iterations += 1
        self.ready, self._soon = self._soon, self.ready
        outer = _get_running_loop()
        try:
            self.turn()
        finally:
            _set_running_loop(outer)
        if self.errors:
            for context in self.take_errors():
                self._on_error(context)
        self._on_iterated()
        if self._soon and self._due is None and not self._is_over:
            self._due = self._scheduler.after(self._iteration_us, self._iterate)

    def create_task[T](
        self,
        coro: Coroutine[Any, Any, T],
        *,
        name: object = None,
        context: Context | None = None,
        eager_start: bool | None = None,
    ) -> WorkflowTask[T]:
        """Start a task. Raises RuntimeError if the process has ended."""
        if self._is_over:
            coro.close()
            raise RuntimeError("cannot create a task: the simulated process has ended")
        task = super().create_task(coro, name=name, context=context, eager_start=eager_start)
        if self.made is not None:
            self.made.append(task)
        return task

    def run_in_executor[T](  # type: ignore[override]
        self, executor: Executor | None, func: Callable[..., T], *args: Any
    ) -> asyncio.Future[T]:
        """Call a function in the next iteration, if the present step allows that."""
        step = CURRENT.get(None)
        if executor is not None or step is None or not step.has_simulated_threads:
            not_simulated("a thread")
        future: asyncio.Future[T] = self.create_future()

        def run() -> None:
            if not future.cancelled():
                try:
                    future.set_result(off_loop(partial(func, *args)))
                except Exception as error:
                    future.set_exception(error)

        self.call_soon(run)
        return future

    def refuse_call(self, what: str, remedy: str) -> NoReturn:
        """Reject a call that the simulator does not support."""
        not_simulated(what)

    def halt(self) -> None:
        """Stop with the process, and drop all timers and callbacks.

        This includes the rest of the current iteration, in which the process may have crashed.
        """
        self._is_over = True
        if self._due is not None:
            self._due.cancel()
        self._timers.end()
        self.ready.clear()
        self._soon.clear()

    def discard(self) -> None:
        """Halt, and close all coroutines and async generators in the order of their creation.

        The garbage collector would close them at a time that does not depend on the seed.
        """
        self.halt()
        self._closed = True
        with RunningLoop(self):
            for task in sorted(asyncio.all_tasks(self), key=_when_made):
                # Suppress asyncio's warning about destroyed pending tasks.
                task._log_destroy_pending = False  # type: ignore[attr-defined]  # asyncio's own
                _close(task.get_coro())
            for agen in self.run_asyncgens.take():
                if not agen.ag_running:
                    closing = _closing(agen)
                    with suppress(BaseException):
                        closing.send(None)
                    _close(closing)
                _abandon(agen)
        self.ready = self._soon = deque(maxlen=0)


def _handed_to(callback: Callable[..., object]) -> list[asyncio.Future[Any]]:
    """Return the outer future of a `gather` or `shield`, if this is one of their callbacks.

    They retrieve a task's error, so asyncio no longer reports it for the task. `gather` also
    creates its future without calling the loop.
    """
    if not isinstance(callback, FunctionType) or callback.__module__ != "asyncio.tasks":
        return []
    cells = zip(callback.__code__.co_freevars, callback.__closure__ or (), strict=True)
    return [cell.cell_contents for name, cell in cells if name == "outer" and cell.cell_contents]


def _when_made(task: asyncio.Task[Any]) -> tuple[bool, int]:
    """Return a sort key that orders tasks by creation, with the loop's own tasks first.

    The loop numbers its own tasks. The others belong to the engine, and asyncio numbers their
    names.
    """
    if isinstance(task, WorkflowTask):
        return False, task.number
    count = task.get_name().rpartition("-")[2]
    return True, int(count) if count.isdecimal() else 0


async def _closing(agen: AsyncGeneratorType[Any, Any]) -> None:
    await agen.aclose()


def _abandon(agen: AsyncGeneratorType[Any, Any]) -> None:
    """End a generator that the closing of its consumer has left in the middle of an await."""
    for _ in range(CLOSES_MAX):
        if agen.ag_frame is None:
            return
        with suppress(BaseException):
            agen.asend(None).throw(GeneratorExit())
    _unwilling.append(agen)


def _close(coroutine: Any) -> None:
    """Close a coroutine of a crashed process, ignoring whatever it raises.

    A coroutine that keeps awaiting is kept alive, because it would resume when collected.
    """
    for _ in range(CLOSES_MAX):
        try:
            coroutine.close()
        except RuntimeError:
            continue  # It awaited during cleanup, and must be closed again.
        except BaseException:
            return
        return
    _unwilling.append(coroutine)


_unwilling: list[Any] = []

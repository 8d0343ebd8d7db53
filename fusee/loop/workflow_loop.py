"""The event loop of one run. It has no clock, selector or thread: the engine drives it.

The engine works in a callback of the *host's* loop, which is the application's own event loop:

    set_result(op, outcome)     makes exactly one outcome visible
    loop.run_until_idle()       runs one *turn*: callbacks run in FIFO order until none is ready

The loop removes everything that could differ between the first execution and a replay. Time is
constant within a turn, timers are recorded operations, hashes and task names come from a counter,
and calls that reach outside the run raise `IllegalInWorkflow` (see `fusee.loop.illegal`).

Turns are the engine's hot path, so `turn` inlines `fusee.loop.current_loop.RunningLoop`.
"""

from __future__ import annotations

import math
from _thread import get_ident
from asyncio import Future, _get_running_loop, _set_running_loop  # pyright: ignore[reportPrivateUsage]
from bisect import insort
from collections import Counter, deque
from collections.abc import Callable, Coroutine, Sized
from contextvars import Context, copy_context
from functools import cached_property
from types import AsyncGeneratorType
from typing import Any, cast
from weakref import WeakValueDictionary

from fusee.base.exits import came_by_signal
from fusee.base.run_rules import WRITER
from fusee.loop.asyncgens import CLOSING, AsyncGens
from fusee.loop.current_loop import swap_current_task
from fusee.loop.evict import EVICTED_CALLS_MAX, Evicted, leak, unwind
from fusee.loop.handles import CallbackHandle, TimerHandle
from fusee.loop.illegal import IllegalCalls, refuse
from fusee.loop.semantics import CURRENT
from fusee.loop.tasks import OperationFuture, SuspendedFuture, WorkflowFuture, WorkflowTask, task_of
from fusee.values.failure.recorded import repr_of
lazy from fusee.loop.host import LoopHost
lazy from fusee.loop.races import Referee

_TASKS_PRUNE_FIRST = 16
_ERRORS_MAX = 100
POLLS_MAX = 1_000
"""How often a callback may poll in one turn. Journals depend on this number."""
_LAST_DUE_US = 253_402_300_800_000_000
"""The end of year 9999, where datetime ends. A later timer never fires, and is not recorded."""
_NEVER_READY: deque[CallbackHandle] = deque(maxlen=0)
"""The queue of every closed loop. It drops all callbacks that are added to it."""
_TIMER_NAMES = {
    "_set_result_unless_cancelled": "sleep",
    "_release_waiter": "timeout",
    "Timeout._on_timeout": "timeout",
    "AsCompleted._on_timeout": "timeout",
}


class WorkflowLoop(IllegalCalls):
    """One run's event loop."""

    runs_workflow_code = True
    """False in the simulator's subclass, which runs a whole application instead of a workflow."""
    semantics = CURRENT
    """An older run's loop gets other semantics before its first turn."""
    is_run_cancelled = False
    """Whether the code has received a request to cancel the run."""
    shielded: dict[Future[Any], None] | None = None
    """The unfinished work whose `asyncio.shield` was cancelled since this stopped being None."""
    referee: Referee | None = None
    """Set once the run has signals that could win a race."""
    _paused_polls: tuple[CallbackHandle, ...] = ()

    def __init__(self, host: LoopHost) -> None:
        self.host = host
        self.created = 0
        """The number of tasks and futures created so far, which is also the newest one's number."""
        self.evicting = False
        """True once `evict` has started. Calls on `ctx` must then go to `evicted_call`."""
        self.has_asyncgens = False
        """Whether `run_asyncgens` exists."""
        self._loose: Sized = ()
        self._closing: WorkflowTask[None] | None = None
        """The task that is currently closing an abandoned async generator."""
        self.turn_thread_id = 0
        """The ID of the thread that is running a turn, or 0 between turns.

        Reading this is about six times faster than asking asyncio for the running loop.
        """
        self.ready: deque[CallbackHandle] = deque()
        self.tasks: list[WorkflowTask[Any]] = []
        self._tasks_prune_at = _TASKS_PRUNE_FIRST
        self.errors: list[dict[str, Any]] | tuple[()] = ()
        """Unhandled errors, as asyncio's exception contexts. `take_errors` empties the list."""
        self.evicted_calls_left = EVICTED_CALLS_MAX
        """How many more calls raise `Evicted` before the code counts as an endless loop."""
        self._closed = False
        # Every turn reads these, and a default in the class is slower to read.
        self.on_idle: Callable[[], bool] | None = None
        """Called when no callback is ready. It returns whether it has made one ready."""
        self._polls: Counter[object] | None = None
        """How often each poller has polled in this turn."""
        self.is_resting = False
        """Whether a turn has ended, and nothing has been delivered or queued since."""

    @cached_property
    def own_objects(self) -> WeakValueDictionary[int, object]:
        """The locks, events and queues that the run has created, by their `id`."""
        return WeakValueDictionary()

    @cached_property
    def run_asyncgens(self) -> AsyncGens:
        """The run's unfinished async generators. Created when the first one is iterated."""
        asyncgens = AsyncGens(closes_anonymous=self.semantics.rules.closes_anonymous_generators)
        self.has_asyncgens, self._loose = True, asyncgens.loose
        return asyncgens

    # ---------------------------------------------------------------- turns

    def run_until_idle(self) -> None:
        """Run callbacks until none is ready, then make the host's loop the running one again."""
        host = _get_running_loop()
        if host is self:
            raise RuntimeError("cannot start a turn inside a turn of the same run")
        try:
            self.turn()
        finally:
            _set_running_loop(host)

    def turn(self) -> None:
        """Like `run_until_idle`, but leave this loop as the running one.

        Use it for a batch of turns, and restore the host's loop once at the end.
        """
        ready, self.is_resting = self.ready, False
        if self._polls is not None:
            ready.extend(self._paused_polls)
            self._polls, self._paused_polls = None, ()
        _set_running_loop(self)
        host_task = swap_current_task(self, None)
        self.turn_thread_id = get_ident()
        try:
            while (
                ready
                or (self._loose and self._close_dropped())
                or (self.on_idle is not None and self.on_idle() and ready)
            ):
                handle = ready.popleft()
                callback = handle.callback
                if callback is None:
                    continue
                args = handle.args
                try:
                    # Task wake-ups have one argument, and not unpacking it saves about 0.1 µs.
                    if len(args) == 1:
                        handle.context.run(callback, args[0])
                    else:
                        handle.context.run(callback, *args)
                except KeyboardInterrupt:
                    raise
                except BaseException as error:
                    if isinstance(error, SystemExit) and self._is_exit(error):
                        raise
                    self._callback_failed(callback, error)
        finally:
            self.turn_thread_id, self.is_resting = 0, True
            if host_task is not None:
                swap_current_task(self, host_task)

    def is_running(self) -> bool:
        """Return whether code of this run is executing right now."""
        return _get_running_loop() is self

    # ---------------------------------------------------------------- callbacks

    def call_soon(  # type: ignore[override]  # not an asyncio.Handle, see handles.py
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> CallbackHandle:
        """Queue a callback for this turn, or the next one if no turn is running."""
        handle = CallbackHandle()
        handle.callback = callback
        handle.args = args
        handle.context = copy_context() if context is None else context
        self.ready.append(handle)
        if self.is_resting:
            self.is_resting = False
            if not self.evicting:
                self.host.note_wakeup()
        return handle

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> CallbackHandle:
        """Like `call_soon` within the run. Any other caller gets `IllegalInWorkflow`."""
        if _get_running_loop() is not self:
            refuse("call_soon_threadsafe from outside the run")
        return self.call_soon(callback, *args, context=context)

    def limit_polling(self, poller: object, handle: CallbackHandle) -> None:
        """Count a polling callback, and defer it to the next turn after `POLLS_MAX` polls.

        Within one turn no step ends and no time passes, so such a callback might never stop.
        """
        if self._polls is None:
            self._polls = Counter()
        self._polls[poller] += 1
        if self._polls[poller] > POLLS_MAX and handle in self.ready:
            self.ready.remove(handle)
            self._paused_polls += (handle,)

    def call_later(  # type: ignore[override]
        self,
        delay: float,
        callback: Callable[..., object],
        *args: Any,
        context: Context | None = None,
    ) -> TimerHandle:
        """Run a callback after `delay` seconds. A positive delay starts a durable timer."""
        now_us = self.host.now_us()
        due_us = now_us if delay <= 0 else now_us + self._microseconds(delay)
        return self._start_timer(due_us, callback, args, context)

    def call_at(  # type: ignore[override]
        self,
        when: float,
        callback: Callable[..., object],
        *args: Any,
        context: Context | None = None,
    ) -> TimerHandle:
        """Run a callback when `time()` reaches `when`. A future time starts a durable timer."""
        due_us, now_us = self._microseconds(when), self.host.now_us()
        if due_us <= now_us and when > now_us / 1e6 and self.semantics.rules.keeps_timers_pending:
            # Rounding must not make it due now: a callback that compares `time()` with `when` and
            # starts the timer again, as anyio's deadlines do, would never leave this turn.
            due_us = now_us + 1
        return self._start_timer(due_us, callback, args, context)

    def _microseconds(self, seconds: float) -> int:
        if math.isnan(seconds) or (
            math.isinf(seconds) and not self.semantics.rules.keeps_timers_pending
        ):
            raise ValueError(f"a timer of {seconds} seconds")
        return round(min(max(seconds * 1e6, 1), 2 * _LAST_DUE_US))

    def _start_timer(
        self,
        due_us: int,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        context: Context | None,
    ) -> TimerHandle:
        is_never_due = due_us > _LAST_DUE_US
        if is_never_due and not self.semantics.rules.keeps_timers_pending:
            raise ValueError("a timer past the year 9999")
        when = math.inf if is_never_due else due_us / 1e6
        timer = TimerHandle(
            self, when, callback, args, copy_context() if context is None else context
        )
        if due_us <= self.host.now_us():
            timer.fire()
        elif self.evicting:
            self.evicted_call()
        elif not is_never_due:
            timer.position = self.host.start_timer(due_us, timer.fire, _timer_name(callback))
        return timer

    def drop_timer(self, position: int) -> None:
        """Remove a cancelled timer from the run. An evicted run keeps its timers."""
        if not self.evicting and not self._closed:
            self.host.cancel_timer(position)

    def time(self) -> float:
        """Return the time of the turn in seconds since the epoch."""
        return self.host.now_us() / 1e6

    # ---------------------------------------------------------------- tasks and futures

    def create_future(self) -> WorkflowFuture[Any]:
        """Return a future that hashes by its number in the run."""
        return WorkflowFuture(self)

    def create_task[T](
        self,
        coro: Coroutine[Any, Any, T],
        *,
        name: object = None,
        context: Context | None = None,
        eager_start: bool | None = None,
    ) -> WorkflowTask[T]:
        """Start a task. The run keeps it alive until it is done, even if the caller drops it."""
        if eager_start and not WRITER.rules.accepts_eager_tasks:  # It may have caught this.
            refuse(
                "an eager task", "this run started below format level 9, so leave out eager_start"
            )
        if isinstance(coro, OperationFuture):
            return task_of(coro, self, name, context)
        if self.evicting:
            coro.close()
            if self._closed:
                raise RuntimeError("cannot create a task: the run has ended")
            return cast("WorkflowTask[T]", self.evicted_call())
        tasks = self.tasks
        # Prune when the list has doubled. A done callback would add about 0.45 µs to each task.
        if len(tasks) >= self._tasks_prune_at:
            tasks[:] = [other for other in tasks if not other.done()]
            self._tasks_prune_at = max(_TASKS_PRUNE_FIRST, 2 * len(tasks))
        task = WorkflowTask(coro, self, None if name is None else str(name), context, eager_start)
        if eager_start:  # Its first step may have started tasks, and the list is in their order.
            insort(tasks, task, key=hash)
        else:
            tasks.append(task)
        return task

    def get_task_factory(self) -> None:
        """Return None: tasks are always WorkflowTasks."""

    # ---------------------------------------------------------------- errors

    get_debug: Any = bool  # A builtin, because every new future calls it.
    """Return False: debug mode would slow each future down and change no order."""

    def get_exception_handler(self) -> None:
        """Return None: the engine collects errors with `take_errors`."""

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Pass the error to `call_exception_handler`."""
        self.call_exception_handler(context)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Keep an unhandled error, such as that of a dropped task, for the engine to log."""
        if not self.evicting and not self._closed and len(self.errors) < _ERRORS_MAX:
            self.add_error(context)

    def add_error(self, context: dict[str, Any]) -> None:
        """Add an entry to `errors`, which is a list only while it has one (SP-5)."""
        self.errors = self.errors or []
        self.errors.append(context)

    def take_errors(self) -> list[dict[str, Any]]:
        """Remove and return the unhandled errors, as asyncio's exception contexts."""
        errors, self.errors = self.errors, ()
        return list(errors)

    def drop_done_tasks(self) -> None:
        """Drop finished tasks, and report any exception of theirs that was never retrieved.

        asyncio would report it at garbage collection, which may happen at any time or never.
        """
        tasks = self.tasks.copy()
        self.tasks.clear()
        for task in tasks:
            if not task.done():
                self.tasks.append(task)
            elif getattr(task, "_log_traceback", False):
                message = f"the error of task {task.get_name()} was never retrieved"
                self.call_exception_handler({"message": message, "exception": task.exception()})

    def _is_exit(self, error: SystemExit) -> bool:
        """Return whether a SystemExit must end the process, not only the code that raised it."""
        return not self.runs_workflow_code or came_by_signal(error)

    def _callback_failed(self, callback: Callable[..., object], error: BaseException) -> None:
        if any(getattr(task, "_exception", None) is error for task in self.tasks):
            return  # A task raised it, and keeps it for the code that awaits the task.
        message = f"Exception in callback {repr_of(callback)}"
        self.call_exception_handler({"message": message, "exception": error})

    # ---------------------------------------------------------------- closing

    async def shutdown_asyncgens(self) -> None:
        """Close the run's unfinished async generators, the newest first."""
        for agen in self.run_asyncgens.take():
            await self._close_asyncgen(agen)

    def close_abandoned_asyncgens(self) -> bool:
        """Close the generators that finished code left open. Return whether one is pending."""
        while self._closing is None:
            self.run_asyncgens.queue_unused(
                task.get_coro() for task in self.tasks if not task.done()
            )
            if not self._close_next():
                return False
            self.turn()
        return True

    def closes(self, task: WorkflowTask[Any]) -> bool:
        """Return whether this is the task that closes an abandoned async generator."""
        return task is self._closing

    def _close_dropped(self) -> bool:
        """Start to close the generators whose `async for` was left. Return whether any exist."""
        if self._closing is not None or not self.runs_workflow_code:
            return False
        self.run_asyncgens.queue_dropped()
        return self._close_next()

    def _close_next(self, _closed: object = None) -> bool:
        """Start to close the next async generator. Return whether there is one.

        Its `finally` may call operations, which are recorded like any others. So each generator is
        closed in its own task, and these tasks run one after the other.
        """
        self._closing = None
        following = None if self.evicting else self.run_asyncgens.take_next()
        if following is None:
            return False
        agen, context = following
        context.run(CLOSING.set, True)
        self._closing = self.create_task(self._close_asyncgen(agen), context=context)
        self._closing.add_done_callback(self._close_next, context=context)
        return True

    async def _close_asyncgen(self, agen: AsyncGeneratorType[Any, Any]) -> None:
        try:
            await agen.aclose()
        except Exception as error:
            self.call_exception_handler(
                {
                    "message": f"an error occurred during closing of {agen!r}",
                    "exception": error,
                    "asyncgen": agen,
                }
            )

    def evict(self) -> list[str]:
        """Unwind every task without running compensations; return the names of those that refuse.

        Afterwards the loop is closed, and completing one of its futures has no effect.
        """
        if self._closed:
            return []
        if _get_running_loop() is self:
            raise RuntimeError("cannot evict a run during a turn, only between its turns")
        self.evicting = True
        # Usually the code has returned and left nothing behind.
        refused = unwind(self) if self.tasks or self.ready or self.has_asyncgens else []
        self._closed = True
        self.ready = _NEVER_READY
        if self._polls is not None:
            self._polls, self._paused_polls = None, ()
        if not refused:
            self.tasks.clear()
            return []
        leak(self)
        return [task.get_name() for task in refused]

    def evicted_call(self) -> WorkflowFuture[Any]:
        """Handle a call on `ctx` during eviction, normally by raising `Evicted`.

        Code that keeps catching it and calling again gets a future that never completes instead.
        The caller must then succeed without any effect, so that the code reaches an await.
        """
        if self.count_evicted_call():
            raise Evicted
        return SuspendedFuture(self)

    def count_evicted_call(self) -> bool:
        """Count a call during eviction. Return False once this callback has made too many."""
        self.evicted_calls_left -= 1
        return self.evicted_calls_left > 0

    def close(self) -> None:
        """Close the loop after its last turn. Remaining tasks unwind as in `evict`."""
        if not self._closed:
            self.drop_done_tasks()
        self.evict()

    def is_closed(self) -> bool:
        """Return whether the run has ended or was evicted."""
        return self._closed


def in_workflow_code() -> bool:
    """Return whether the caller is workflow code, which must be deterministic."""
    loop = _get_running_loop()
    return isinstance(loop, WorkflowLoop) and loop.runs_workflow_code


def _timer_name(callback: Callable[..., object]) -> str:
    """Return "sleep", "timeout", or "call_later" for a callback of the user's.

    A timer's callback shows its purpose, but its name changes between versions of Python (3.12
    rewrote `wait_for`). Replay compares the names of operations, so they must not change.
    """
    return _TIMER_NAMES.get(getattr(callback, "__qualname__", ""), "call_later")

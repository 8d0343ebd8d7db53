"""Execute the program of one run, to predict which operations it calls and how it ends."""

from __future__ import annotations

from asyncio import CancelledError
from dataclasses import dataclass
from inspect import iscoroutinefunction
from typing import TYPE_CHECKING, Any

from sim.model.interpreter import Interpreter
from sim.model.semantics.events import Result
from sim.model.semantics.tasks import (
    Discarded,
    Future,
    Gathering,
    Loop,
    Task,
    TaskGroup,
    Timeout,
    first_of,
    shield,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from sim.model.semantics.events import ChildLinked, Finished, Heartbeat, Signalled, Started

TIMERS = ("timer", "wait")
"""The kinds of operation that have no effects, and end at their due time."""
CLEANUP_LEVEL = 5
"""From this format level on, a cancellation reaches handlers and background tasks only after the
main task has ended, and a handler cannot call `continue_as_new`."""
LEFTOVERS_LEVEL = 9
"""From this format level on, a return cancels the tasks that only wait."""
RACES_LEVEL = 9
"""From this format level on, a signal wins a race against a timer that has ended later."""
CATCH_UP = "timer 0"
"""The name of the operation with which a race lets the older signals reach their waits."""
_OWN_CANCEL = Result(error="StepCancelled")
"""The failure of a run whose main task was cancelled although nothing cancelled the run."""


def error_named(name: str) -> Exception:
    """Return an exception of a class with this name. Programs only look at the name."""
    return type(name, (Exception,), {})()


@dataclass
class Continuation:
    """What the code returns to continue as a new run."""

    program: Any


class Operation(Future):
    """One call of the code. It is *pending* until it is delivered or dropped."""

    def __init__(self, host: ModelHost, kind: str, name: str, **details: Any) -> None:
        super().__init__(host.loop)
        if host.loop.is_closed:
            raise Discarded
        self.kind = kind
        self.name = f"{kind} {name}"
        self.details = details
        self.due_us = 0
        self.called_us = 0
        self.has_effects = (
            details["plan"]["kind"] != "read" if kind == "step" else kind not in TIMERS
        )
        self.is_in_handler = host.loop.current.is_in_handler
        self.is_copy = False
        self.is_cancel_requested = False
        self.cancelled_index: int | None = None
        """The index of the turn in which the operation was cancelled."""
        self.position = 0
        self.called_index = 0
        self.failed_attempts = 0
        self.heartbeats: list[Heartbeat] = []
        self.link: ChildLinked | None = None
        self.end: Finished | None = None
        """The recorded outcome, which the code may not have seen yet."""
        self.older_signals: list[Signalled] = []
        """The signals that were unread when the code got the outcome."""
        self._host = host
        self._outcome = Future(host.loop)
        host.pending.append(self)
        host.unrecorded.append(self)

    def cancel(self) -> bool:
        """Wake the awaiting code at once. An operation with effects still gets an outcome."""
        if not super().cancel():
            return False
        self.is_cancel_requested = True
        if not self.has_effects:
            self._host.pending.remove(self)
        if self.kind == "child" and self.details["on_cancel"] != "abandon":
            Operation(self._host, "cancel", self.details["id"], id=self.details["id"], child=self)
        return True

    def signal(self, signal: str, value: str) -> Operation:
        """Send a signal to the child that this operation has started."""
        return Operation(
            self._host, "message", value, id=self.details["id"], value=value, child=self
        )

    @property
    def blocks_close(self) -> bool:
        """Whether the run has to wait for the outcome before it ends."""
        if self.kind == "child":
            return self.cancelled() and self.details["on_cancel"] == "wait"
        if self.kind != "step" or not self.has_effects:
            return False
        return not self.is_cancel_requested or self.details["plan"]["on_cancel"] == "wait"

    async def outcome(self) -> Any:
        """Return the real outcome, also after a cancellation."""
        if not self.cancelled():
            return await self
        if not self.has_effects:
            raise error_named("StepCancelled")
        return await self._outcome

    def deliver(self, result: Result) -> None:
        """Give the outcome to the code."""
        self._host.pending.remove(self)
        error = error_named(result.error) if result.error else None
        self.finish(result.value, error)
        self._outcome.finish(result.value, error)


def _keeps_tasks_going(op: Operation) -> bool:
    is_awaited_child = op.kind == "child" and op.is_awaited
    return op.blocks_close or is_awaited_child or op.kind == "message"


class ModelHost:
    """The model of a run's `Context` and of asyncio."""

    is_second_release = True
    """The turn in which the first release raises its bug is discarded, and leaves no trace."""

    def __init__(
        self,
        started: Started,
        recorded: Callable[[str], Result | None],
        buffered: Callable[[int], tuple[str, str] | None],
        unread: list[Signalled],
        *,
        is_on_worker: bool,
    ) -> None:
        """`recorded` looks up the outcome of a call that completes at once, by its name.

        `buffered` returns the name and the value of the
        signal that a new handler gets after so many unrecorded calls, if there is one. The run
        keeps `unread` up to date.
        """
        self.loop = Loop()
        self.pending: list[Operation] = []
        self.unrecorded: list[Operation] = []
        """The calls that the journal must show next."""
        self.is_continuing = self.is_deferring = False
        self._is_old = started.level < CLEANUP_LEVEL
        self._cancels_leftovers = started.level >= LEFTOVERS_LEVEL
        self._leftovers_are_due = False
        self.is_cancelling_tasks = False
        """Whether the code has returned, and the cleanup of the tasks that it has left goes on."""
        self._has_outbox = is_on_worker  # There, every signal goes through the outbox (OB-12).
        self.patches: list[str] = []
        """The markers that the journal must show next."""
        self.ending: tuple[str, Result] | None = None
        """The status and the result, once the main task, the handlers and the cleanup are done."""
        self.interpreter = Interpreter(self)
        self.handlers: dict[int, Task] = {}
        """The update handlers whose end the journal has not shown yet, by position."""
        self._uncancelled: list[Task] = []
        self._conditions: dict[Future, Callable[[], bool]] = {}
        self._recorded = recorded
        self._buffered = buffered
        self._unread = unread
        self._ranks_races = started.level >= RACES_LEVEL
        self.signal_handlers: dict[str, Callable[[str], Any]] = {}
        self._signal_tasks: list[Task] = []
        self._cancelled_signal_tasks = 0
        self._shielded: list[Future] | None = None
        """The work whose shield was cancelled since the run's cancellation or failure."""
        self._background: list[Task] | None = None
        """The tasks that a cancelled run has yet to cancel."""
        self._main = Task(self.loop, self.interpreter.main(started.program))

    def turn(self) -> None:
        """Run the code until all of it waits."""
        self._run()
        if self._main.is_done and not self.ending:
            self._end()
        if self.ending and self._cancels_leftovers:
            self._cancel_leftovers()

    def _end(self) -> None:
        if self._main.error is not None:
            self._shielded = self._shielded or []
            for cancel in (self._cancel_handlers, self._cancel_signal_tasks):
                cancel()
                self._run()
        if not all(handler.is_done for handler in (*self.handlers.values(), *self._signal_tasks)):
            return
        if self._shielded is None or self._finish_cleanup():
            self.ending = self._ending()
            has_tasks = not all(task.is_done for task in self.loop.tasks)
            self._cancels_leftovers &= has_tasks and self._shielded is None

    def _cancel_leftovers(self) -> None:
        if self._leftovers_are_due or not any(map(_keeps_tasks_going, self.pending)):
            self._leftovers_are_due, self._shielded = True, self._shielded or []
            self.is_cancelling_tasks = not self._finish_cleanup()

    def _finish_cleanup(self) -> bool:
        """Return whether all cleanup has ended. A cancelled run then cancels its other tasks."""
        cancels = self.loop.is_run_cancelled or self._leftovers_are_due
        if cancels and not (self._is_old or self._has_cleanup()):
            if self._background is None:
                self._background = list(self.loop.tasks)
            while self._background and not self._shielded_work():
                task = self._background.pop(0)
                if not task.cancelling and task.cancel():
                    self._run()
        return not self._has_cleanup()

    def _has_cleanup(self) -> bool:
        is_cancelling = any(task.cancelling and not task.is_done for task in self.loop.tasks)
        return is_cancelling or bool(self._shielded_work())

    def _shielded_work(self) -> list[Future]:
        running = (work for work in self._shielded or () if not work.is_done)
        return [work for work in running if not isinstance(work, Operation) or work.has_effects]

    @property
    def is_finishing(self) -> bool:
        """Whether the main task has ended. Update handlers may still keep the run open."""
        return self._main.is_done

    def _run(self) -> None:
        """Run the tasks. Whenever all of them wait, wake the oldest condition that is true."""
        while True:
            self.loop.run()
            true = (waiter for waiter, is_true in self._conditions.items() if is_true())
            if not any(waiter.finish() for waiter in true):
                return

    def accept(self, position: int, update: dict[str, Any]) -> None:
        """Start the handler of an update."""
        handler = self.handlers[position] = Task(self.loop, self.interpreter.handle(update))
        handler.is_in_handler = True
        self._uncancelled.append(handler)

    def _cancel_handlers(self) -> None:
        while self._uncancelled:
            self._uncancelled.pop(0).cancel()

    def has_handler(self, signal: str) -> bool:
        """Return whether a handler would get a signal of this name now."""
        return signal in self.signal_handlers and not (self.ending or self.is_continuing)

    def handle(self, signal: str) -> None:
        """Begin the wait with which the engine gives a signal to its handler."""
        op = Operation(self, "wait", f"{signal} handled", signal=signal)
        op.when_done(lambda: self._call_handler(signal, op.value))

    def _call_handler(self, signal: str, value: str) -> None:
        if (coroutine := self.signal_handlers[signal](value)) is not None:
            self._signal_tasks.append(task := Task(self.loop, coroutine))
            task.is_in_handler = True

    def _cancel_signal_tasks(self) -> None:
        """Cancel each task once. From now on, only handlers that are a plain `def` get signals."""
        handlers = self.signal_handlers.items()
        self.signal_handlers = {name: one for name, one in handlers if not iscoroutinefunction(one)}
        for task in self._signal_tasks[self._cancelled_signal_tasks :]:
            task.cancel()
        self._cancelled_signal_tasks = len(self._signal_tasks)

    def cancel(self, *, is_time_limit: bool) -> None:
        """Deliver the run's cancellation. A time limit also stops handlers that are left."""
        self.loop.is_run_cancelled = True
        self._shielded = self._shielded or []
        has_ended = not self._main.cancel()
        if self._is_old or (has_ended and is_time_limit):
            self._cancel_handlers()
        if has_ended and is_time_limit:
            self._cancel_signal_tasks()

    def _ending(self) -> tuple[str, Result]:
        value, error = self._main.value, self._main.error
        if isinstance(error, CancelledError):
            return (
                ("cancelled", Result()) if self.loop.is_run_cancelled else ("failed", _OWN_CANCEL)
            )
        if error is not None:
            return "failed", Result(error=type(error).__name__)
        if isinstance(value, Continuation):
            return "continued", Result(value.program)
        return "completed", Result(value)

    # ------------------------------------------------------------ called by the interpreter

    def step(self, label: int, plan: dict[str, Any], digest: int) -> Operation:
        """Call a step that behaves as the plan says."""
        return Operation(self, "step", str(label), label=label, plan=plan)

    def sleep(self, time_us: int) -> Operation:
        """Start a durable timer."""
        return Operation(self, "timer", str(time_us))

    def wait_for(self, signal: str, time_us: int) -> Operation:
        """Wait for a signal, with a timeout."""
        return Operation(self, "wait", f"{signal} {time_us}", signal=signal)

    deadline = sleep

    async def race(self, wait: Operation, deadline: Operation) -> None:
        """Wait for the earlier of a signal and a deadline, by their arrival."""
        is_over = deadline.is_done
        await first_of([wait, deadline])
        if not (is_over and self._ranks_races) or wait.is_done:
            return
        taken = [op.value for op in self.unrecorded if op.name.endswith(" buffered")]
        awaited = [op.details.get("signal") for op in self.pending]
        older = (one for one in deadline.older_signals if one in self._unread)
        if any(one.name in awaited and one.value not in taken for one in older):
            catch_up = self.sleep(0)
            catch_up.older_signals = deadline.older_signals
            try:
                await first_of([wait, catch_up])
            finally:
                catch_up.cancel()

    def on_signal(self, signal: str, handler: Callable[[str], Any]) -> None:
        """Register a handler, and give the buffered signals to their handlers."""
        self.signal_handlers[signal] = handler
        while (found := self._buffered(len(self.unrecorded))) and found[0] in self.signal_handlers:
            name, value = found
            op = Operation(self, "wait", f"{name} buffered", signal=name, is_immediate=True)
            op.deliver(Result(value))
            self._call_handler(name, value)

    def tell(self, workflow_id: str, signal: str, value: str) -> Operation:
        """Send a signal to another run. Without an outbox, its outcome is known in this turn."""
        op = Operation(self, "message", value, id=workflow_id, value=value, child=None)
        if not self._has_outbox and (result := self._recorded(op.name)) is not None:
            op.details["is_immediate"] = True
            op.deliver(result)
        return op

    def cancel_run(self, workflow_id: str) -> Operation:
        """Ask another run to cancel."""
        self._has_outbox = True
        return Operation(self, "cancel", workflow_id, id=workflow_id, child=None)

    def child(self, options: dict[str, Any]) -> Operation:
        """Start a child."""
        self._has_outbox = True
        return Operation(self, "child", str(options["program"][0]["n"]), **options)

    def completion(self, label: int, time_us: int, heartbeat_us: int) -> Operation:
        """Hand out a token, and wait until a client uses it."""
        return Operation(self, "completion", str(label), heartbeat_us=heartbeat_us)

    async def condition(self, is_true: Callable[[], bool], time_us: int) -> None:
        """Wait until a predicate is true, with a timeout."""
        if is_true():
            return
        timer, waiter = self.sleep(time_us), Future(self.loop)
        timer.when_done(lambda: timer.cancelled() or waiter.finish(error=TimeoutError()))
        self._conditions[waiter] = is_true
        try:
            await waiter
        finally:
            del self._conditions[waiter]
            timer.cancel()

    def patched(self, name: str) -> bool:
        """Return whether to take the new branch. The moment of the deploy decides that."""
        is_patched = self._recorded(f"patch {name}") is not None
        if is_patched:
            self.patches.append(name)
        return is_patched

    def continue_as_new(self, program: Any) -> Continuation:
        """Return the value that ends the run and starts the next one."""
        is_misplaced = self.loop.current.is_in_handler
        if is_misplaced and not self._is_old:
            raise error_named("CodeError")
        steps = (op for op in self.pending if op.kind == "step" and op.has_effects)
        if any(not (op.is_cancel_requested or op.is_in_handler) for op in steps):
            raise error_named("PendingAtContinue")
        if is_misplaced:
            raise error_named("CodeError")
        self.is_continuing = True
        return Continuation(program)

    def defer_updates(self) -> None:
        """Leave all further updates to the next run."""
        self.is_deferring = True

    def task_group(self) -> TaskGroup:
        """Return an `asyncio.TaskGroup`."""
        return TaskGroup(self.loop)

    def timeout(self, time_us: int) -> Timeout:
        """Return an `asyncio.timeout`."""
        return Timeout(self.sleep(time_us))

    def create_task(self, coroutine: Coroutine[Any, Any, Any]) -> Task:
        """Start a task."""
        return Task(self.loop, coroutine)

    def first_of(self, tasks: list[Task]) -> Any:
        """Wait until one of the tasks is done."""
        return first_of(tasks)

    def gather(self, coroutines: list[Any], *, return_exceptions: bool) -> Gathering:
        """Return an `asyncio.gather` of a task for each coroutine."""
        tasks = [Task(self.loop, coroutine) for coroutine in coroutines]
        return Gathering(tasks, return_exceptions=return_exceptions)

    def shield(self, future: Future) -> Future:
        """Return an `asyncio.shield`."""
        outer = shield(future)

        def note() -> None:
            if self._shielded is not None and outer.cancelled():
                self._shielded.append(future)

        if outer is not future:
            outer.when_done(note)
        return outer

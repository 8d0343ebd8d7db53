"""Run step functions: async ones on the application's loop, sync ones in threads or processes.

The runner takes a `StepTask` from the engine and reports how it ended. Immediately before each
call it checks that this replica may still act (E-2). A function that the host cancels (Ctrl-C,
shutdown) has no outcome, and runs again after a restart (DR-3).

At most `async_steps` async functions, `sync_threads` threads and `step_processes` worker processes
run at a time. Further attempts wait in one first-in, first-out queue for each kind. They also wait
while the replica may not act, and sync ones while the node's thread is late (ST-10). A waiting
attempt has not begun: a cancellation removes it, and closing starts none.

An attempt with limits first waits in the `Limiter`, and joins its queue once it has their permits.
It returns them when its function has really ended, which may be long after a timeout (LM-1).

An attempt of an at-most-once step leaves its queue for `BeginningAttempts`, until its begin is
committed.

An attempt of a pool waits in `RemoteAttempts` instead of a queue, and a step worker calls its
function. It never counts as running here, so closing and moves do not wait for it.
"""

import asyncio
import functools
import inspect
from _thread import get_ident
from collections import deque
from collections.abc import Callable, Collection
from contextvars import Context as VarContext
from typing import Any

from fusee.base.errors import (
    HeartbeatTimeout,
    StepCancelled,
    StepTimeout,
)
from fusee.base.exits import ends_process
from fusee.engine.commit_log import Pressure
from fusee.executor.attempt import (
    Attempt,
    Items,
    MayNotAct,
    StillInDoubt,
    is_caused_by_shutdown,
    may_be_incidental,
)
from fusee.executor.eager_task import CallbackTask, EagerTask, enter, leave
from fusee.executor.kept_slots import KeptSlots
from fusee.executor.limiter import Limiter, TableFactory
from fusee.executor.reporter import Reporter
from fusee.executor.timeouts import TimeoutMonitor
from fusee.io.host.wakeup import wake_loop
from fusee.sdk.current import CURRENT, CancelReason
lazy from fusee.api.requests import Caller
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.permits import PermitTable
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.executor.at_most_once import BeginningAttempts
lazy from fusee.executor.database_slots import DatabaseSlots, Slots
lazy from fusee.executor.items import ItemAppender
lazy from fusee.executor.lag_admission import LagAdmission, MeasureLag
lazy from fusee.executor.namespace import NamespaceWait
lazy from fusee.executor.pools import RemoteAttempts
lazy from fusee.executor.process_pool import ProcessPool, ProcessSettings
lazy from fusee.io.host.environment import Environment, Threads
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.sdk.step import StepSpec

_JSON_CLASSES = frozenset({type(None), bool, int, float, str, list, dict})
"""Results of these classes are spared the slow test for an awaitable."""
_STOP_STEPS = Pressure.STOP_STEPS
"""A global is quicker to look up than an enum member."""


class StepRunner:
    """Implements `engine.step_task.StepExecutor` on the application's event loop."""

    caller: Caller
    """Takes requests to the primary or the server."""
    measure_lag: MeasureLag | None = None
    """In a group, it measures how late the node's thread is."""
    _beginning: BeginningAttempts | None = None
    """Made for the first at-most-once step."""
    _threads_reserved = 0
    """How many threads its attempts have been promised."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        threads: Threads,
        environment: Environment,
        *,
        async_steps: int,
        sync_steps: int,
        process_steps: int | None,
        process_settings: ProcessSettings,
        on_interrupt: Callable[[BaseException], None],
        on_bug: Callable[[BaseException], None],
    ) -> None:
        self._loop = loop
        self._threads = threads
        self._environment = environment
        self._async_max, self._sync_max = async_steps, sync_steps
        self._on_interrupt = on_interrupt
        self._on_bug = on_bug
        self._function_of: Callable[[StepSpec], Callable[..., Any]] = environment.function_of
        self._interceptors: InterceptorChain | None = None
        self._monotonic_ns = environment.clock.monotonic_ns
        self._waiting_async: deque[Attempt] = deque()
        self._waiting_sync: deque[Attempt] = deque()
        self._waiting_process: deque[Attempt] = deque()
        self._queues = (self._waiting_async, self._waiting_sync, self._waiting_process)
        self._delayed: deque[Attempt] = deque()
        """Attempts that have their permits, and wait for the crash-loop guard (CL-4)."""
        self._all_queues = [*self._queues, self._delayed]
        self._namespace: NamespaceWait | None = None
        """Made for the first transactional step."""
        self._databases: dict[int, DatabaseSlots] = {}
        self._slots: dict[bool, Slots] = {}
        """By whether their steps are async. Made with the first database of each kind."""
        self._in_threads: set[Attempt] = set()
        self._admission: LagAdmission | None = None
        self._processes: ProcessPool | None = None
        """Made for the first step that needs it."""
        self._processes_max, self._process_settings = process_steps, process_settings
        self._remote: RemoteAttempts | None = None
        """Made for the first step of a pool."""
        self._attempts: dict[StepTask, Attempt] = {}  # In the order in which they began.
        self.in_flight = self._attempts.keys()
        """A live view of the attempts whose function has started and not ended."""
        self._async_running = 0
        self._idle: asyncio.Future[None] | None = None
        self._shell = EagerTask(loop)
        self._appender: ItemAppender | None = None
        """Made for the first write to a stream."""
        self._thread_id = get_ident()
        self._limiter = Limiter(loop, self._monotonic_ns, self._permitted)
        self.permits = self._limiter.table
        self._is_start_scheduled = False
        self.has_overruns = False
        self._kept_slots = KeptSlots(loop, self._find_overruns)
        self.closing = False
        self._prepare_context: Callable[[Attempt], object] = CURRENT.set
        """Sets the context variables of an attempt; called in its context, before its function."""
        self.trace_headers: Callable[[], dict[str, str]] = dict
        """Returns the trace context of the current attempt, for a function in another process."""

    def bind(self, core: Core) -> None:
        """Connect the runner to the engine that it reports to."""
        self.diagnostics = core.diagnostics
        self._core = core
        self._log = core.log
        self._reporter = Reporter(core, self._on_bug)
        self._timeouts = TimeoutMonitor(
            self._loop,
            self._reporter,
            is_running=self._is_running,
            on_timeout=self._expire,
        )

    def connect(self, caller: Caller) -> None:
        """Take the way to the primary or the server, before the first attempt starts."""
        self.caller = caller

    def observe_attempts(
        self, observe: Callable[[Attempt], None], trace: Callable[[], dict[str, str]] | None = None
    ) -> None:
        """Call `observe` in the context of each attempt that begins; `trace` reads what it sets."""
        earlier = self._prepare_context

        def prepare(attempt: Attempt) -> None:
            earlier(attempt)
            observe(attempt)

        self._prepare_context, self.trace_headers = prepare, trace or self.trace_headers

    def intercept(self, chain: InterceptorChain) -> None:
        """Call each function inside the blocks of these interceptors."""
        self._interceptors, inner = chain, self._function_of
        self._function_of = lambda spec: chain.around_step(inner(spec), is_async=spec.is_async)

    def has_interceptors(self) -> bool:
        """Return whether interceptors run around each function."""
        return self._interceptors is not None

    def replace_permits[T: PermitTable[StepTask]](self, create: TableFactory[T]) -> T:
        """Use another table of permits from the start: a worker's is on its server (SV-11)."""
        self.permits = table = self._limiter.replace_table(create)
        self._core.replace_permits(table)
        return table

    def admit_by_lag(self, measure: MeasureLag) -> None:
        """From now on start sync steps only while the node's thread is on time (ST-10)."""
        self.measure_lag = measure
        clock, cpu_ns = self._environment.clock, self._threads.cpu_ns
        self._admission = LagAdmission(measure, cpu_ns, self._loop, clock, self.start_waiting)

    @property
    def running(self) -> list[Attempt]:
        """Attempts whose function has started and not ended."""
        return list(self._attempts.values())

    @property
    def queued(self) -> list[Attempt]:
        """Attempts that have their permits, and wait to begin here or belong to a pool."""
        remote = [attempt for attempt in self._remote or () if attempt.has_permits]
        held = (database.held for database in self._databases.values())
        return [one for waiting in (*self._queues, self._delayed, *held, remote) for one in waiting]

    def count_active(self) -> int:
        """Return how many attempts run here, or wait only for a thread, a process or a slot."""
        return len(self._attempts) + sum(map(len, self._queues))

    # ------------------------------------------------------------ StepExecutor

    def start(self, task: StepTask) -> None:
        """Run an attempt as soon as there is room."""
        attempt = Attempt(task, self)
        spec = attempt.spec
        is_once = task.call.options.at_most_once or False
        if (is_once or task.begun is not None) and self._fails_once(attempt):
            pass
        elif task.call.options.pool and self._environment.has_pools:
            self.open_pools().start(attempt)
        elif task.is_restart and not (spec.is_transactional or self._reporter.restart(attempt)):
            pass  # It has failed. A transactional step marks its streams itself (SW-7).
        elif spec.is_transactional:
            task.is_transactional = True
            attempt.is_in_doubt = task.call.may_have_committed
            if task.cancel_requested:
                attempt.request_stop("cancelled")
            if not (self._namespace or self._open_namespace()).delays(attempt):
                self._resume(attempt)
        elif task.call.options.limits:
            self._limiter.request(attempt)
        elif is_once:
            self._queue_permitted(attempt)
        elif spec.is_async:
            if (
                self._waiting_async
                or self._async_running >= self._async_max
                or self._log.pressure is _STOP_STEPS
            ):
                self._waiting_async.append(attempt)
            else:
                self._begin_async(attempt)
        else:
            waiting = self._queue_of(attempt)
            if waiting or not self._admit(attempt, waiting):
                waiting.append(attempt)
            else:
                self._begin(attempt, waiting)

    def _open_namespace(self) -> NamespaceWait:
        self._namespace = NamespaceWait(
            self._core, self.caller, self._loop, self._resume, self._reporter.fail
        )
        self._all_queues.append(self._namespace.waiting)
        return self._namespace

    def _resume(self, attempt: Attempt) -> None:
        if attempt.task.call.options.limits:
            self._limiter.request(attempt)
        else:
            self._queue_permitted(attempt)

    def _database_of(self, attempt: Attempt) -> DatabaseSlots:
        spec = attempt.spec
        if (database := self._databases.get(spec.database)) is None:
            size = self._async_max if spec.is_async else self._sync_max
            resize = functools.partial(self._resize, is_async=spec.is_async)
            queue = self._waiting_async if spec.is_async else self._waiting_sync
            slots = self._slots.setdefault(spec.is_async, Slots(size, queue, resize))
            database = self._databases[spec.database] = DatabaseSlots(slots)
            self._all_queues.append(database.held)
        return database

    def _resize(self, size: int, *, is_async: bool) -> None:
        if is_async:
            self._async_max = size
        else:
            self._sync_max = size
        self._start_soon()

    def review_wait_soon(self, attempt: Attempt) -> None:
        """Note that an attempt has begun or ceased to wait for its database. Thread-safe."""
        wake_loop(self._loop)(lambda: self._database_of(attempt).update(attempt))

    def cancel(self, task: StepTask) -> None:
        """Ask the function of an attempt to stop. Its result is still reported."""
        if task in self._attempts:
            attempt = self._attempts[task]
            self._request_stop(attempt, attempt.reason_for_cancel(), kills=True)
            return
        if task.pool and self._remote is not None:
            self._remote.cancel(task)
            return
        queued = self._limiter.withdraw(task) or self._take_queued(task)
        if queued is not None:
            queued.request_stop("cancelled")
            self._reporter.fail(
                queued, StepCancelled(f"step '{task.name}' was cancelled before it ran")
            )

    def _take_queued(self, task: StepTask) -> Attempt | None:
        """Remove and return the attempt of a task if it is in one of the queues."""
        for waiting in self._all_queues:
            for attempt in waiting:
                if attempt.task is task:
                    waiting.remove(attempt)
                    self._limiter.release(attempt)
                    return attempt
        return None

    def withdraw(self, tasks: Collection[StepTask], *, is_moving: bool = False) -> list[StepTask]:
        """Remove and return those of `tasks` that wait for room. Nothing is reported for them.

        If their run `is_moving`, this includes those that step workers run, for its next owner.
        """
        withdrawn = self._remote.withdraw(tasks, with_running=is_moving) if self._remote else []
        tasks = [task for task in tasks if not task.pool]
        withdrawn += [task for task in tasks if self._limiter.withdraw(task) is not None]
        wanted = set(tasks).difference(self._attempts, withdrawn)
        removed: list[Attempt] = []
        for waiting in self._all_queues if wanted else ():
            removed += (attempt for attempt in waiting if attempt.task in wanted)
            kept = [attempt for attempt in waiting if attempt.task not in wanted]
            waiting.clear()
            waiting.extend(kept)
        for attempt in removed:
            self._limiter.release(attempt)
        return withdrawn + [attempt.task for attempt in removed]

    def keep_slot(self, run_key: str, queue: str, free: Callable[[], None]) -> None:
        """See `StepExecutor.keep_slot`."""
        if not self.closing:
            self._kept_slots.keep(run_key, queue, free)

    def _find_overruns(self) -> list[Attempt]:
        """Return the attempts that have ended, and whose functions still run."""
        running = [*self._attempts.values(), *(self._remote.running if self._remote else ())]
        overruns = [attempt for attempt in running if attempt.is_lost]
        self.has_overruns = bool(overruns)
        return overruns

    def _permitted(self, attempt: Attempt) -> None:
        """Queue an attempt that has got its permits. It begins in a later callback."""
        attempt.has_permits = True
        if attempt.task.pool and self._remote is not None:
            self._remote.on_permitted(attempt)
            return
        guard = self._core.crash_guard
        if guard is not None:
            self._delayed.append(attempt)
            if guard.delays(attempt.task, functools.partial(self._end_delay, attempt)):
                return
            self._delayed.pop()
        self._queue_permitted(attempt)

    def _end_delay(self, attempt: Attempt) -> None:
        if attempt in self._delayed:  # It may have been cancelled or withdrawn.
            self._delayed.remove(attempt)
            self._queue_permitted(attempt)

    def _queue_permitted(self, attempt: Attempt) -> None:
        self._queue_of(attempt).append(attempt)
        self._start_soon()

    def _start_soon(self) -> None:
        """Start the waiting attempts in a later callback; one callback serves many calls."""
        if not self._is_start_scheduled:
            self._is_start_scheduled = True
            self._loop.call_soon(self._start_scheduled)

    def _start_scheduled(self) -> None:
        self._is_start_scheduled = False
        self.start_waiting()

    def _request_stop(self, attempt: Attempt, reason: CancelReason, *, kills: bool) -> None:
        """Ask a function to stop. With `kills`, a worker process that does not is killed."""
        attempt.request_stop(reason)
        if self._beginning is not None:
            self._beginning.drop(attempt)
        if self._processes is not None:
            self._processes.stop(attempt, kills=kills)

    @property
    def has_waiting(self) -> bool:
        """Whether an attempt waits for room or for the right to act."""
        return any(self._queues)

    def start_waiting(self) -> None:
        """Start the waiting attempts that may begin now."""
        for waiting in self._queues:
            while waiting and self.may_act():
                attempt = waiting[0]
                database = self._database_of(attempt) if attempt.spec.is_transactional else None
                if database is not None and database.holds(attempt):
                    waiting.popleft()
                    continue
                if not self._admit(attempt, waiting):
                    break
                if attempt.task.call.options.at_most_once:
                    self._record_begin(waiting.popleft())
                    continue
                self._begin(waiting.popleft(), waiting)
                if database is not None and attempt.task in self._attempts:
                    database.began(attempt)

    def announce_closing(self) -> None:
        """Let the running functions see `current_step().closing`. No others may start (DR-10)."""
        for attempt in self._attempts.values():
            attempt.announce_closing()
            if self._processes is not None:
                self._processes.announce_closing(attempt)

    def stop(self) -> None:
        """Cut off every function, and start none any more."""
        self.closing = True
        self._shell.release()
        if self._namespace is not None:
            self._namespace.close()
        self.cut_off()
        for attempt in self.running:
            if attempt.items is not None:
                attempt.items.close()  # A thread may be waiting for room.
        self._timeouts.close()
        self._limiter.close()
        self._kept_slots.close()

    def cut_off(self) -> None:
        """Ask every function to stop. Only one that ends without having noticed still counts."""
        self._limiter.withdraw_all()
        if self._remote is not None:
            self._remote.cut_off()
        for attempt in self.queued:
            self._limiter.release(attempt)
        for waiting in self._all_queues:
            waiting.clear()
        for attempt in list(self._attempts.values()):
            self._reporter.flush_details(attempt)  # The next call of the step can resume from them.
            self._request_stop(attempt, "shutdown", kills=False)

    def is_undisturbed(self, task: StepTask) -> bool:
        """Return whether the function of a task is running, and has not been asked to stop."""
        return task in self._attempts and not self._attempts[task].is_stop_requested

    def interrupt(self, tasks: Collection[StepTask]) -> list[Attempt]:
        """Like `cut_off`, for those of `tasks` whose functions run. Return their attempts."""
        attempts = [self._attempts[task] for task in tasks if task in self._attempts]
        for attempt in attempts:
            self._reporter.flush_details(attempt)
            self._request_stop(attempt, "shutdown", kills=False)
        return attempts

    def close(self) -> None:
        """Kill the worker processes, after `stop`. Idempotent."""
        if self._processes is not None:
            self._processes.close()

    async def idle(self, timeout_s: float) -> bool:
        """Wait until no function runs, at most `timeout_s`; return whether none does."""
        if not self._attempts:
            return True
        if self._idle is None:
            self._idle = self._loop.create_future()
        done, _ = await asyncio.wait((self._idle,), timeout=max(0.0, timeout_s))
        return bool(done)

    def _is_running(self, attempt: Attempt) -> bool:
        if attempt.task.pool and self._remote is not None:
            return self._remote.is_running(attempt)
        return attempt.task in self._attempts and not self.closing

    def _left(self, attempt: Attempt) -> None:
        """Clean up after the function of an attempt has ended."""
        self._attempts.pop(attempt.task, None)
        if self._databases and attempt.spec.is_transactional:
            self._database_of(attempt).ended(attempt)
        if attempt.timer is not None or attempt.is_watched or attempt.has_permits:
            self._function_ended(attempt)
        if self._waiting_async or self._waiting_sync or self._waiting_process:
            self._start_soon()
        if self._idle is not None and not self._attempts:
            self._idle.set_result(None)
            self._idle = None

    # ------------------------------------------------------------ heartbeats and streams

    def watch_soon(self, attempt: Attempt) -> None:
        """Begin to watch the heartbeats of an attempt. Thread-safe."""
        self._timeouts.watch_soon(attempt)

    def restart_timeouts_soon(self, attempt: Attempt) -> None:
        """Start the timeouts of an attempt again, because its doubt has ended. Thread-safe."""
        self._timeouts.restart_soon(attempt)

    def open_items(self, attempt: Attempt) -> Items:
        """Return the items of an attempt, and create them at its first write. Thread-safe."""
        if self._appender is None:  # Two threads may each make one, which does no harm.
            entropy = self._environment.entropy
            self._appender = ItemAppender(
                self._reporter, self._stop_writer, self._core, self._loop, self._thread_id, entropy
            )
        return self._appender.open(attempt)

    def _stop_writer(self, attempt: Attempt, error: Exception | None) -> None:
        """Stop a function whose items were dropped. With `error`, fail its step."""
        attempt.task.is_partial = True
        if error is not None:
            self._reporter.fail(attempt, error, is_final=True)
        if attempt.task in self._attempts and not attempt.is_stop_requested:
            reason: CancelReason = "shutdown" if error is None else "cancelled"
            self._request_stop(attempt, reason, kills=error is not None)

    # ------------------------------------------------------------ at most once

    def _fails_once(self, attempt: Attempt) -> bool:
        if self._beginning is None:
            self._beginning = BeginningAttempts(
                self._core, self._loop, self._reporter, self._begin_recorded, self._end_uncalled
            )
        is_remote = bool(attempt.task.call.options.pool) and self._environment.has_pools
        return self._beginning.fails(attempt, is_remote=is_remote)

    def _record_begin(self, attempt: Attempt) -> None:
        assert self._beginning is not None, "made when the attempt started"
        self._attempts[attempt.task] = attempt
        self._reserve(attempt, 1)
        self._beginning.add(attempt)

    def _reserve(self, attempt: Attempt, change: int) -> None:
        """Count an attempt whose function does not run yet against the bound of its kind."""
        queue = self._queue_of(attempt)
        if queue is self._waiting_async:
            self._async_running += change
        elif queue is self._waiting_process:
            self.open_processes().reserved += change
        else:
            self._threads_reserved += change
            self._in_threads.add(attempt)

    def _begin_recorded(self, attempt: Attempt) -> None:
        self._reserve(attempt, -1)
        if not attempt.spec.is_async:
            self._begin(attempt, self._queue_of(attempt))
            return
        del self._attempts[attempt.task]  # It is added again if its function waits.
        self._begin_async(attempt)
        self._start_soon()
        if self._idle is not None and not self._attempts:
            self._idle.set_result(None)
            self._idle = None

    def _end_uncalled(self, attempt: Attempt) -> None:
        self._reserve(attempt, -1)
        end = self._thread_done if attempt in self._in_threads else self._done
        end(attempt, None, StepCancelled(f"step '{attempt.name}' was cancelled before it ran"))

    def withdraw_begin(self, attempt: Attempt) -> None:
        """Record that the function of an attempt has not been called, if that matters (AO-3)."""
        if self._beginning is not None:
            self._beginning.withdraw(attempt)

    # ------------------------------------------------------------ attempts of pools

    def open_pools(self) -> RemoteAttempts:
        """Return the attempts that belong to pools."""
        if self._remote is None:
            self._remote = RemoteAttempts(
                self._core,
                self.caller,
                self._loop,
                self._environment,
                self._reporter,
                self._limiter,
                self._timeouts,
                self._begin_span,
            )
        return self._remote

    def _begin_span(self, attempt: Attempt) -> dict[str, str]:
        """Begin to observe an attempt of a pool, and return its trace context."""
        if self._core.meter is not None and self._core.meter.step_samples_left:
            attempt.timed_since_ns = self._core.meter.begin_step_sample()
        variables = attempt.task.call.variables.copy()
        variables.run(self._prepare_context, attempt)
        return variables.run(self.trace_headers) or attempt.task.started.trace_context

    def end_session(self) -> None:
        """Leave the attempts of pools to their runs' next owners: this worker has lost its runs."""
        for attempt in self._beginning or ():  # The gate has forgotten them.
            self._request_stop(attempt, "shutdown", kills=False)
        if self._remote is not None:
            self._remote.end_session()

    # ------------------------------------------------------------ starting

    def _queue_of(self, attempt: Attempt) -> deque[Attempt]:
        """Return where an attempt waits. That also tells how its function is run."""
        spec = attempt.spec
        if spec.is_async:
            return self._waiting_async
        if spec.in_process and self._processes_max != 0:
            return self._waiting_process
        return self._waiting_sync

    def _admit(self, attempt: Attempt, queue: deque[Attempt]) -> bool:
        """Return whether an attempt may begin now; if so, the caller must begin it."""
        if self._log.pressure is _STOP_STEPS or self._core.draining:
            return False
        if queue is self._waiting_async:
            return self._async_running < self._async_max
        if queue is self._waiting_process:
            return self._processes is None or self._processes.has_room
        if self._threads.unfinished + self._threads_reserved >= self._sync_max:
            return False
        if self._admission is None:
            return True
        # A thread whose outcome is not wanted may hang for ever; it must not hold up all others.
        is_alone = all(other.is_lost for other in self._in_threads)
        return self._admission.admit(attempt.spec.name, is_alone=is_alone)

    def may_act(self) -> bool:
        """Return whether no other process can have taken this one's runs yet (E-2). Thread-safe."""
        return self._monotonic_ns() < self._log.may_act_until_ns

    def _begin(self, attempt: Attempt, queue: deque[Attempt]) -> None:
        if queue is self._waiting_async:
            self._begin_async(attempt)
            return
        attempt.started_us = self._log.recent_us
        self._attempts[attempt.task] = attempt
        if self._core.meter is not None and self._core.meter.step_samples_left:
            attempt.timed_since_ns = self._core.meter.begin_step_sample()
        on_start = None
        if queue is self._waiting_process:
            self._begin_process(attempt, functools.partial(self._function_starts, attempt))
            return
        if attempt.has_permits:
            self.permits.started(attempt.task)  # The thread may report its start after its end.
        if attempt.task.timeout_s or attempt.task.call.options.heartbeat_s:
            on_start = functools.partial(self._timeouts.begin, attempt)
        self._begin_thread(attempt, on_start)

    def _begin_async(self, attempt: Attempt) -> None:
        """Run an async function up to its first wait; often that is its end."""
        task = attempt.task
        attempt.started_us = self._log.recent_us
        # Use a copy, so that the next attempt does not see what this one sets, and the operation
        # keeps no reference to the attempt.
        loop, shell, variables = self._loop, self._shell, task.call.variables.copy()
        variables.run(self._prepare_context, attempt)
        if task.timeout_s or task.call.options.heartbeat_s or attempt.has_permits:
            self._function_starts(attempt)
        if self._core.meter is not None and self._core.meter.step_samples_left:
            attempt.timed_since_ns = self._core.meter.begin_step_sample()
        enter(loop, shell.task)
        try:
            # Checked in this frame, so that nothing comes between the check and the call.
            if self._monotonic_ns() >= self._log.may_act_until_ns:
                raise MayNotAct
            coroutine = attempt.call(self._function_of(attempt.spec))
            awaited = variables.run(coroutine.send, None)
        except StopIteration as done:
            leave(loop, shell.task)
            if shell.task.cancelling():
                self._shell = EagerTask(loop)
            if attempt.timer is not None or attempt.is_watched or attempt.has_permits:
                self._function_ended(attempt)
            self._reporter.returned(attempt, done.value)
        except BaseException as error:
            leave(loop, shell.task)
            if shell.task.cancelling():
                self._shell = EagerTask(loop)
            if attempt.timer is not None or attempt.is_watched or attempt.has_permits:
                self._function_ended(attempt)
            self._raised(attempt, error)
        else:
            leave(loop, shell.task)
            self._waits(attempt, coroutine, awaited, variables)

    def _waits(self, attempt: Attempt, coroutine: Any, awaited: Any, variables: VarContext) -> None:
        """Turn a function that has suspended into a task."""
        self._async_running += 1
        self._attempts[attempt.task] = attempt
        # `cancel` cannot find an attempt before it suspends, and the function may end its own run.
        if attempt.task.cancel_requested:
            attempt.is_stop_requested = attempt.task.was_interrupted = True
        on_end = functools.partial(self._async_done, attempt)
        if type(awaited) is CallbackTask:
            attempt.asyncio_task = awaited
            awaited.carry(coroutine, variables, on_end)
            return
        shell, self._shell = self._shell, EagerTask(self._loop)
        attempt.asyncio_task = shell.task
        shell.carry(coroutine, awaited, variables, on_end)

    def _async_done(self, attempt: Attempt, value: Any, error: BaseException | None) -> None:
        self._async_running -= 1
        self._done(attempt, value, error)

    def _begin_thread(self, attempt: Attempt, on_start: Callable[[], None] | None) -> None:
        self._in_threads.add(attempt)
        variables = attempt.task.call.variables.copy()
        variables.run(self._prepare_context, attempt)
        self._threads.submit(
            functools.partial(self._call, attempt),
            variables,
            functools.partial(self._thread_done, attempt),
            on_start,
        )

    def open_processes(self) -> ProcessPool:
        """Return the step processes, which the pools that this engine serves use too."""
        if self._processes is None:
            self._processes = ProcessPool(
                self._loop, self._processes_max, self._interceptors, self._process_settings
            )
            self._processes.on_room.append(self._on_process_room)
        return self._processes

    def _on_process_room(self) -> None:
        if self._waiting_process:
            self._start_soon()

    def _begin_process(self, attempt: Attempt, on_start: Callable[[], None] | None) -> None:
        # The worker gets no context variables, but this call also starts the attempt's span.
        attempt.task.call.variables.copy().run(self._prepare_context, attempt)
        on_done = functools.partial(self._done, attempt)
        may_call = functools.partial(self._may_call, attempt)
        self.open_processes().submit(attempt, on_done, on_start, may_call)

    def _may_call(self, attempt: Attempt) -> bool:
        """Whether a sync function may be called now; asked in its thread."""
        return not (self.closing or attempt.is_lost) and self.may_act()

    def _call(self, attempt: Attempt) -> Any:
        """Call a sync function; in its thread."""
        if not self._may_call(attempt):
            raise MayNotAct
        return attempt.call(self._function_of(attempt.spec))

    def _wait_to_act(self, attempt: Attempt) -> None:
        """Put an attempt first in its queue: the right to act expired before its call (E-2)."""
        if attempt.is_lost:
            return
        self.withdraw_begin(attempt)
        if attempt.task.call.options.limits:
            self._limiter.request(attempt)  # It has returned its permits.
        else:
            self._queue_of(attempt).appendleft(attempt)

    def _function_starts(self, attempt: Attempt) -> None:
        if attempt.has_permits:
            self.permits.started(attempt.task)
        self._timeouts.begin(attempt)

    def _function_ended(self, attempt: Attempt) -> None:
        self._timeouts.end(attempt)
        self._limiter.release(attempt)

    def _thread_done(self, attempt: Attempt, value: Any, error: BaseException | None) -> None:
        self._in_threads.discard(attempt)
        if attempt.is_stop_requested:
            self._kept_slots.forget_thread(attempt)
        if self._admission is not None:
            self._admission.ended(attempt.spec.name, others_wait=bool(self._waiting_sync))
        if error is None and type(value) not in _JSON_CLASSES and inspect.isawaitable(value):
            if attempt.is_lost or self.closing:
                # It timed out or the engine is closing, so do not start the awaitable.
                close: Any = getattr(value, "close", None)
                if close is not None:
                    close()
                self._left(attempt)
                return
            self._async_running += 1
            attempt.asyncio_task = asyncio.Task(
                self._await(attempt, value),
                loop=self._loop,
                context=attempt.task.call.variables.copy(),
            )
            return
        self._done(attempt, value, error)

    @property
    def encoding(self) -> Attempt | None:
        """The attempt whose result is being encoded on the application's loop."""
        return self._reporter.encoding

    def _done(self, attempt: Attempt, value: Any, error: BaseException | None) -> None:
        """Report the end of a function that has suspended, or has run in a thread or process."""
        self._left(attempt)
        if attempt.saw_stop and self._drop_partial(attempt, error):
            return
        if error is None:
            self._reporter.returned(attempt, value)
        else:
            self._raised(attempt, error)

    async def _await(self, attempt: Attempt, awaitable: Any) -> None:
        """Await the awaitable that a sync function returned, and use its result."""
        self._prepare_context(attempt)
        try:
            value = await awaitable
        except BaseException as error:
            self._async_done(attempt, None, error)
        else:
            self._async_done(attempt, value, None)

    # ------------------------------------------------------------ ending

    def _drop_partial(self, attempt: Attempt, error: BaseException | None) -> bool:
        """Abandon an attempt whose function saw a request to stop; return whether it was abandoned.

        Its result counts only if the workflow's own code asked. After a deposition, a handover or a
        close the function runs again, so that a partial value never becomes the result (DR-3,
        LD-6).
        """
        attempt.task.is_partial = True
        counts = attempt.task.cancel_requested and not isinstance(error, StillInDoubt)
        if counts or ends_process(error):
            return False
        if not (attempt.is_stop_requested or attempt.is_lost):
            self._reporter.log_discarded(attempt, "its function has seen `closing`")
        self._reporter.abandon(attempt)
        return True

    def _raised(self, attempt: Attempt, error: BaseException) -> None:
        if isinstance(error, asyncio.CancelledError):
            self._cancelled(attempt)
        elif isinstance(error, MayNotAct):
            self._wait_to_act(attempt)
        elif ends_process(error):
            # The process is being taken down: not an outcome.
            self._reporter.abandon(attempt)
            self._on_interrupt(error)
            raise error  # Out of the application's loop, from wherever the step ran.
        elif self._is_due_to_shutdown(attempt, error):
            why = f"the close may have caused its {type(error).__name__}"
            self._reporter.log_discarded(attempt, why)
            self._reporter.abandon(attempt)
        else:
            self._reporter.fail(attempt, error)

    def _is_due_to_shutdown(self, attempt: Attempt, error: BaseException) -> bool:
        """Return whether an error is not the step's outcome, which runs again (DR-3, DR-11)."""
        if not self._core.closing:
            return is_caused_by_shutdown(error) and not self._loop.is_running()
        task = attempt.task
        may_repeat = not (task.cancel_requested or task.begun)
        return is_caused_by_shutdown(error) or (may_repeat and may_be_incidental(error))

    def _cancelled(self, attempt: Attempt) -> None:
        """Handle a `CancelledError`, caused by the workflow's code, the host or the function
        itself.
        """
        name = attempt.task.name
        attempt.task.is_partial = True
        if attempt.task.cancel_requested:
            error = StepCancelled(f"step '{name}' was cancelled while it ran")
            self._reporter.fail(attempt, error, is_final=True)
        elif self.closing or (
            attempt.asyncio_task is not None and attempt.asyncio_task.cancelling() > 0
        ):
            self._reporter.abandon(attempt)
        else:
            text = f"step '{name}' raised CancelledError though nobody cancelled it"
            self._reporter.fail(attempt, StepCancelled(text, spontaneous=True))

    def _expire(self, attempt: Attempt, error: StepTimeout | HeartbeatTimeout) -> None:
        """End an attempt at one of its timeouts. Any later result of its function is dropped.

        A transactional step that may have committed goes on until it knows (DB-13). It sets
        `is_in_doubt` or `committed` before it reads `overdue`, so one of the two threads sees the
        other's write.
        """
        attempt.overdue = error
        if attempt.is_in_doubt and attempt.committed is None and not attempt.is_lost:
            self._timeouts.end(attempt)
            return
        if attempt.may_change_result and not (attempt.is_lost or attempt.has_grace):
            self._timeouts.begin_grace(attempt, error)
            self._reporter.warn_of_decorator(attempt, error)
            return
        is_cancelled = attempt.is_stop_requested and attempt.asyncio_task is not None
        self._timeouts.end(attempt)
        attempt.task.is_partial = True
        if not attempt.is_lost or not is_cancelled:  # An abandoned step outlives its run.
            self._request_stop(attempt, "timeout", kills=True)
        if attempt in self._in_threads:
            self._kept_slots.watch_thread(attempt)
        if not attempt.is_lost:
            self.has_overruns = True
            self._reporter.timed_out(attempt, error)
        if attempt.task.pool and self._remote is not None:
            self._remote.on_expired(attempt)

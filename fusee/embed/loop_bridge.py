"""Connect synchronous callers to the event loop of an engine.

`LoopBridge` runs a coroutine on that loop and blocks until it ends. If the application has no loop,
`EngineThread` supplies one and keeps the engine open on it.
"""

import asyncio
import atexit
import errno
import functools
import importlib
import sys
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import copy_context
from typing import Any, Protocol

from fusee.base.errors import DirectoryLocked, EngineError, EngineStopped, ForkedEngine
from fusee.base.logging import logger
from fusee.io.host import fork
from fusee.io.host.wakeup import Wakeup
from fusee.loop.host_support import new_thread_loop
from fusee.loop.illegal import refuse
from fusee.loop.workflow_loop import in_workflow_code

LOGGER = logger("fusee")
NOT_OPEN = (
    "the engine is not open: use `async with Engine.open(...)`, or in synchronous code"
    " `with Engine.open(...)` or `engine.sync.open()`"
)
LOOP_CHECK_S = 0.5
"""How often a blocked caller checks that the loop has not been closed under its call."""
LOCK_RETRY_S = 0.1
THREAD_END_S = 5.0
"""How long to wait for the loop's thread, which a step that ignores cancellation can keep alive."""


class Openable(Protocol):
    """The part of `Engine` that opens and closes it."""

    async def __aenter__(self) -> object: ...

    async def close(self, drain: float | None = None) -> None:
        """Close the engine."""
        ...


def is_in_use(error: BaseException) -> bool:
    """Return whether opening failed because the directory or a port is still in use."""
    is_port_taken = isinstance(error, OSError) and error.errno == errno.EADDRINUSE
    return is_port_taken or isinstance(error, DirectoryLocked)


class _Call[R]:
    """One blocking call. A plain lock costs far less than two chained futures and their waiter."""

    def __init__(self, function: Callable[[], Awaitable[R]]) -> None:
        self._function, self._context = function, copy_context()
        self._task: asyncio.Task[None] | None = None
        self._value: tuple[R] | None = None
        self._error: BaseException | None = None
        self._is_cancelled = False
        self.ended = threading.Lock()
        self.ended.acquire()

    def begin(self) -> None:
        if not self._is_cancelled:
            loop, context = asyncio.get_running_loop(), self._context
            self._task = asyncio.Task(self._run(), loop=loop, context=context, eager_start=True)

    async def _run(self) -> None:
        try:
            self._value = (await self._function(),)
        except Exception as error:
            self._error = error
        except (KeyboardInterrupt, SystemExit) as error:
            self._error = error
            raise
        finally:
            self.ended.release()

    def cancel(self) -> None:
        self._is_cancelled = True
        if self._task is not None:
            self._task.cancel()

    def result(self) -> R:
        if self._error is not None:
            try:
                raise self._error
            finally:
                self._error = None  # Its traceback refers to this call.
        if self._value is None:
            raise EngineStopped("the engine's event loop ended during the call")
        return self._value[0]


class LoopBridge:
    """Lets any thread without a running event loop call one engine."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._generation = fork.generation
        self._thread: EngineThread | None = None
        self._opening = threading.Lock()
        self._calls: deque[_Call[Any]]
        self._wakeup: Wakeup

    def attach(self, loop: asyncio.AbstractEventLoop | None) -> None:
        """Record the loop on which the engine opens, or None if it could not be opened."""
        if loop is not None:
            self._calls, self._wakeup = (
                deque(),
                Wakeup(loop.call_soon_threadsafe, self._begin_calls),
            )
        self._loop, self._generation = loop, fork.generation

    def _begin_calls(self) -> None:
        while self._calls:
            self._calls.popleft().begin()

    def open(self, engine: Openable, lock_timeout_s: float) -> None:
        """Open the engine on a thread of its own, unless it is open there already."""
        self._check_caller()
        with self._opening:
            if self._thread is None or self._thread.is_closed:
                thread = EngineThread(engine, lock_timeout_s)
                thread.open()
                self._thread = thread

    def close(self, engine: Openable, drain_s: float | None) -> None:
        """Close the engine and wait for that. Does nothing in a forked child."""
        if self._loop is None or self._generation != fork.generation:
            return
        self._check_caller()
        if self._thread is not None:
            self._thread.close(drain_s)
        else:
            with suppress(EngineStopped):  # The application has already ended its loop.
                self.call(lambda: engine.close(drain_s))

    def call[T](self, function: Callable[[], Awaitable[T]]) -> T:
        """Call and await a function on the engine's loop, in a copy of the caller's context.

        An exception that interrupts the wait, such as `KeyboardInterrupt`, cancels the call.
        """
        self._check_caller()
        loop = self._loop
        if loop is None:
            raise EngineError(NOT_OPEN)
        if not loop.is_running():
            raise EngineStopped("the engine is closed, or its event loop is not running")
        self._calls.append(call := _Call(function))
        try:
            self._wakeup.ring()
            while not (call.ended.acquire(timeout=LOOP_CHECK_S) or loop.is_closed()):
                pass
        except RuntimeError:  # The loop was closed a moment ago.
            raise EngineStopped("the engine is closed") from None
        except BaseException:
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(call.cancel)
            raise
        return call.result()

    def _check_caller(self) -> None:
        """Raise where blocking would hang: in a forked child, and on a running event loop."""
        if self._loop is not None and self._generation != fork.generation:
            raise ForkedEngine(
                "this engine was opened before os.fork() and belongs to the parent process; open it"
                " in the worker instead (gunicorn: without --preload; uWSGI: with --lazy-apps)"
            )
        running = asyncio._get_running_loop()  # pyright: ignore[reportPrivateUsage]
        if running is None:
            return
        if in_workflow_code():
            refuse("a call of an engine", "move it into ctx.step(...), or use ctx.external(id)")
        if self._loop is None:
            advice = "use `async with Engine.open(...)` and await the engine's methods"
        elif running is self._loop:
            advice = "await the engine's own method, as in `await engine.start(...)`"
        else:
            advice = "call it in a thread, as in `await asyncio.to_thread(engine.sync.start, ...)`"
        raise RuntimeError(f"a synchronous call would block the running event loop; {advice}")


class EngineThread:
    """A daemon thread with an event loop, on which one engine is opened and closed."""

    def __init__(self, engine: Openable, lock_timeout_s: float) -> None:
        self._engine = engine
        self._lock_timeout_s = lock_timeout_s
        self._drain_s: float | None = None
        self._error: BaseException | None = None
        self._close_requested = asyncio.Event()
        self._settled = threading.Event()
        """Set when opening has succeeded or failed."""
        self._closed = threading.Event()
        self._loop = new_thread_loop()
        self._task = self._loop.create_task(self._serve(), name="fusee-engine")
        self._task.add_done_callback(self._on_done)
        self._thread = threading.Thread(target=self._run, name="fusee-engine", daemon=True)

    @property
    def is_closed(self) -> bool:
        """Whether the engine has been closed, or could not be opened."""
        return self._closed.is_set()

    def open(self) -> None:
        """Start the thread, wait until the engine is open, and raise what opening raises."""
        _install_exit_hook()
        self._thread.start()
        self._wait_for(self._settled)
        if self._error is not None:
            self._thread.join(THREAD_END_S)
            raise self._error

    def close(self, drain_s: float | None = None) -> None:
        """Close the engine, and wait until it has released its directory. Idempotent."""
        self._drain_s = drain_s
        self._call_soon(self._close_requested.set)
        self._wait_for(self._closed)
        self._thread.join(THREAD_END_S)
        if self._error is not None:
            error, self._error = self._error, None
            raise error

    def _wait_for(self, event: threading.Event) -> None:
        """Wait for an event. Ctrl-C cancels the opening or the drain, and is raised afterwards."""
        try:
            event.wait()
        except BaseException:
            self._call_soon(self._task.cancel)
            self._closed.wait(THREAD_END_S)
            raise

    def _call_soon(self, function: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # The loop is closed, and so is the engine.
            self._loop.call_soon_threadsafe(function)

    # ------------------------------------------------------------ in the thread

    def _run(self) -> None:
        _open_threads.add(self)
        try:
            # On its way out the runner cancels the task, which then closes the engine.
            with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
                runner.run(asyncio.wait((self._task,)))
        except (SystemExit, KeyboardInterrupt) as error:
            LOGGER.critical("a step raised %r, which has closed the engine", error)
        finally:
            self._on_done(self._task)

    async def _serve(self) -> None:
        try:
            await self._enter()
            self._settled.set()
            try:
                await self._close_requested.wait()
            finally:
                await self._engine.close(self._drain_s)
        except Exception as error:
            self._error = error

    async def _enter(self) -> None:
        deadline = self._loop.time() + self._lock_timeout_s
        while True:
            try:
                # In a task of its own, because a stop cancels the task that has entered.
                await asyncio.ensure_future(self._engine.__aenter__())
                return
            except Exception as error:
                if not is_in_use(error) or self._loop.time() >= deadline:
                    raise
            await asyncio.sleep(LOCK_RETRY_S)

    def _on_done(self, task: asyncio.Task[None]) -> None:
        _open_threads.discard(self)
        self._closed.set()
        self._settled.set()


_POOL_MODULES = ("concurrent.futures.thread", "concurrent.futures.process")
_open_threads: set[EngineThread] = set()
fork.call_in_child(_open_threads.clear)


@functools.cache
def _install_exit_hook() -> None:
    """Arrange to close the engines that are still open when the program ends.

    `atexit` would be too late: by then Python has shut down its thread pools, so a draining step
    that calls `asyncio.to_thread` or resolves a host name would fail, and that failure would be
    recorded. The pools use the same earlier hook. Hooks run in reverse order, hence the imports.
    """
    for name in _POOL_MODULES:
        importlib.import_module(name)
    getattr(threading, "_register_atexit", atexit.register)(_on_main_thread_exit)


def _on_main_thread_exit() -> None:
    """Close the open engines: now, or after the last non-daemon thread, which may still use them.

    A new thread waits for the others. This hook must not, because they may in turn be waiting for
    the main thread or for a later hook.
    """
    if not (_open_threads and _application_threads()):
        _close_all()
        return
    shut_down_pools = _take_pool_hooks()

    def finish(*, waits: bool) -> None:
        while waits and (threads := _application_threads()):
            threads[0].join()
        _close_all()
        for shut_down in shut_down_pools:
            shut_down()

    if shut_down_pools:
        with suppress(RuntimeError):  # The system has no thread to spare.
            wait = functools.partial(finish, waits=True)
            threading.Thread(target=wait, name="fusee-exit", daemon=False).start()
            return
    finish(waits=False)


def _application_threads() -> list[threading.Thread]:
    """Return the other live non-daemon threads, except those that only a pool's shutdown ends."""
    thread_pools, process_pools = (sys.modules[name] for name in _POOL_MODULES)
    return [
        thread
        for thread in threading.enumerate()
        if thread.is_alive()
        and not thread.daemon
        and thread not in (threading.main_thread(), threading.current_thread())
        and thread not in getattr(thread_pools, "_threads_queues", ())
        and thread not in getattr(process_pools, "_threads_wakeups", ())
    ]


def _take_pool_hooks() -> list[Callable[[], object]]:
    """Disable the exit hooks of the standard pools, and return them in the order to call them.

    Steps need the pools for as long as an engine is open. Python has no public way to postpone
    their shutdown. If its private list of hooks has an unknown form, the result is empty.
    """
    wanted = [getattr(sys.modules[name], "_python_exit", None) for name in _POOL_MODULES]
    hooks: list[Callable[[], object]] = getattr(threading, "_threading_atexits", [])
    taken: list[Callable[[], object]] = []
    for index, hook in enumerate(hooks):
        # A hook is a `functools.partial` or a closure, depending on the version of Python.
        cells = getattr(hook, "__closure__", None) or ()
        wrapped = [getattr(hook, "func", hook), *(cell.cell_contents for cell in cells)]
        if any(one is function for one in wrapped for function in wanted):
            taken.insert(0, hook)
            hooks[index] = lambda: None
    return taken


def _close_all() -> None:
    for thread in tuple(_open_threads):
        try:
            thread.close()
        except Exception as error:
            LOGGER.error("closing the engine at exit failed: %r", error)

"""The event loop of the scenario, which may call synchronous code such as Django's ORM.

`asyncio.to_thread` and asgiref's `sync_to_async` ask the loop to run a function in a thread. Here
the function runs in the simulator's own thread, as one event and without a running loop. A seed
therefore stays reproducible, and the function uses the database connection of the test.
"""

from collections.abc import Callable, Coroutine
from concurrent.futures import Executor, ProcessPoolExecutor
from contextvars import Context, copy_context
from typing import Any
lazy import asyncio

from fusee.sdk.current import CURRENT
from fusee.testing.guard import not_simulated
from fusee.testing.world.host_loop import ITERATION_US, HostLoop
from fusee.testing.world.threads import off_loop
lazy from fusee.loop.handles import CallbackHandle
lazy from fusee.testing.world.scheduler import Scheduler


class OutsideLoop(HostLoop):
    """The loop of the code that runs outside all simulated processes."""

    def __init__(
        self,
        scheduler: Scheduler,
        on_error: Callable[[dict[str, Any]], None],
        run_until_done: Callable[[asyncio.Task[Any]], None],
    ) -> None:
        super().__init__(scheduler, on_error, lambda: None)
        self._run_until_done = run_until_done
        self._jobs = 0
        """How many functions of `run_in_executor` are on the stack."""

    @property
    def is_in_job(self) -> bool:
        """Whether the caller, who has no running loop, is a function of `run_in_executor`."""
        return self._jobs > 0 and CURRENT.get(None) is None

    def run_in_executor[T](  # type: ignore[override]
        self, executor: Executor | None, func: Callable[..., T], *args: Any
    ) -> asyncio.Future[T]:
        """Call a function soon, as a thread would. The executor is not used."""
        if isinstance(executor, ProcessPoolExecutor):
            not_simulated("a subprocess")
        future: asyncio.Future[T] = self.create_future()

        def run() -> None:
            if future.cancelled() or self._is_over:
                return
            self._jobs += 1
            try:
                value = off_loop(lambda: Context().run(func, *args))
            except Exception as error:
                if not future.cancelled():
                    future.set_exception(error)
            else:
                if not future.cancelled():
                    future.set_result(value)
            finally:
                self._jobs -= 1

        self._scheduler.after(ITERATION_US, run)
        return future

    def block_on[T](self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Inside a job, let the simulation go on until a coroutine has ended; return its task."""
        task = self.create_task(coroutine, context=copy_context())
        try:
            Context().run(self._run_until_done, task)
        except BaseException as error:
            self._scheduler.interrupt(error)  # It is the test's error, even if the job catches it.
            raise
        return task

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> CallbackHandle:
        """Queue a callback, or run the task that asgiref's `async_to_sync` asks for.

        That function then blocks its thread until the task has ended, so the task must end here.
        asgiref remembers this loop even after the simulation, and uses another if this one raises.
        """
        if callback != self.create_task:
            return super().call_soon_threadsafe(callback, *args, context=context)
        if not self.is_in_job:
            raise RuntimeError("only the scenario's own functions can start a task on its loop")
        return self.call_soon(self.block_on(*args).result)

"""Make anyio's cancel scopes safe for replay. Code outside of runs sees no change.

anyio runs on a run's loop as on any other, with four exceptions:

- A scope keeps its child scopes in a set that iterates by address, so each process would cancel
  their tasks in another order. In a run, the set keeps the order of insertion.
- A cancelled scope polls with `call_soon` until its tasks have left it. If a task cannot leave
  before a step ends, the turn would never end. In a run, the polling pauses until the next turn.
- `to_thread.run_sync` starts its own thread, whose answer can never reach the run. It is refused.
- A lock or a semaphore forgets a waiter only if it was cancelled. After the eviction of a waiter,
  `release` would raise in whoever has the lock, so it first forgets such waiters too.

Fusee does not import anyio. The patches are applied when the application does.
"""

import sys
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections import deque
from collections.abc import Callable, Sequence
from functools import wraps
from importlib.machinery import ModuleSpec, PathFinder
from itertools import takewhile
from typing import Any

from fusee.loop.evict import Evicted
from fusee.loop.ordered_set import OrderedSet
from fusee.loop.workflow_loop import WorkflowLoop

_BACKEND = "anyio._backends._asyncio"


def install_anyio_support() -> None:
    """Patch anyio's asyncio backend now, or when it is imported. Call this once."""
    if (backend := sys.modules.get(_BACKEND)) is not None:
        _patch(backend)
    # anyio imports its backend at the first use, which may be in the middle of a turn.
    sys.meta_path.insert(0, _BackendFinder())


class _BackendFinder:
    """An import hook that patches the backend as soon as its module has been executed."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name == _BACKEND else None
        if spec is not None:
            loader: Any = spec.loader
            execute = loader.exec_module

            def execute_and_patch(module: Any) -> None:
                execute(module)
                if module.__name__ == _BACKEND:  # A zip file has one loader for many modules.
                    _patch(module)

            loader.exec_module = execute_and_patch
        return spec


def _patch(backend: Any) -> None:
    if not hasattr(backend, "AsyncIOBackend"):
        return  # anyio 3 has another design, and is not supported in workflow code.
    _order_child_scopes(backend.CancelScope)
    _limit_polling(backend.CancelScope)
    _refuse_threads(backend.AsyncIOBackend)
    if hasattr(backend, "Lock"):  # Early versions build both on events, and forget every waiter.
        _forget_evicted(backend.Lock, lambda waiter: waiter[1])
        _forget_evicted(backend.Semaphore, lambda waiter: waiter)


def _run_loop() -> WorkflowLoop | None:
    loop = _get_running_loop()
    return loop if isinstance(loop, WorkflowLoop) else None


def _order_child_scopes(scope_class: Any) -> None:
    initialize = scope_class.__init__

    @wraps(initialize)
    def initialize_in_order(scope: Any, *args: Any, **kwargs: Any) -> None:
        initialize(scope, *args, **kwargs)
        if _run_loop() is not None:
            scope._child_scopes = OrderedSet[Any]()

    scope_class.__init__ = initialize_in_order


def _limit_polling(scope_class: Any) -> None:
    deliver = scope_class._deliver_cancellation

    @wraps(deliver)
    def deliver_within_limit(scope: Any, *origin: Any) -> Any:
        polls_again = deliver(scope, *origin)
        if polls_again and origin == (scope,):
            loop = _run_loop()
            if loop is not None and loop.runs_workflow_code and loop.semantics.rules.guards_anyio:
                loop.limit_polling(scope, scope._cancel_handle)
        return polls_again

    scope_class._deliver_cancellation = deliver_within_limit


def _refuse_threads(backend_class: Any) -> None:
    run_in_thread = backend_class.run_sync_in_worker_thread.__func__

    @wraps(run_in_thread)
    async def run_unless_in_run(cls: Any, *args: Any, **kwargs: Any) -> Any:
        loop = _run_loop()
        if loop is not None and loop.semantics.rules.guards_anyio:
            loop.refuse_call("a thread", "move it into ctx.step(...)")
        return await run_in_thread(cls, *args, **kwargs)

    backend_class.run_sync_in_worker_thread = classmethod(run_unless_in_run)


def _forget_evicted(lock_class: Any, future_of: Callable[[Any], Any]) -> None:
    release = lock_class.release

    @wraps(release)
    def release_to_live_waiter(lock: Any) -> None:
        waiters: deque[Any] = lock._waiters
        for waiter in list(takewhile(lambda one: future_of(one).done(), waiters)):
            if isinstance(future_of(waiter)._exception, Evicted):
                waiters.remove(waiter)
        release(lock)

    lock_class.release = release_to_live_waiter

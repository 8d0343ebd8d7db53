"""`ctx.condition`: wait until a predicate over the workflow's own state is true.

That state changes only while the run's code executes, so the loop checks the predicates each time
that it has no callback left. It wakes one waiter at a time, the oldest first, and that waiter runs
before any other code can make its predicate false again (UP-7). A replay runs the same turns and
therefore wakes the same waiters, so only the timer of a timeout is recorded.
"""

import inspect
import sys
import weakref
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from types import CodeType

from fusee.base.exits import pass_on_exit
from fusee.sdk.source import is_users_code, place_text
from fusee.values.failure.recorded import repr_of
lazy from fusee.loop.tasks import WorkflowFuture
lazy from fusee.sdk.activation import Activation

SITES_MAX = 10
_IN_PREDICATE = "the predicate of ctx.condition: a predicate reads, it changes nothing"
_TIMED_OUT = "the condition did not become true in time"
_NO_THREAD = -1
"""A value of `WorkflowLoop.turn_thread_id` that means "within a turn", but that makes every
operation check whether it may be called."""


class Conditions:
    """The conditions that the tasks of one loaded run wait for."""

    def __init__(self, activation: Activation) -> None:
        self._activation: Activation = weakref.proxy(activation)  # It refers to this object.
        self._waiting: dict[WorkflowFuture[None], Callable[[], bool]] = {}
        self._places: dict[WorkflowFuture[None], tuple[CodeType, int]] = {}
        """Where each waiter waits, if that is in the user's code."""

    def close(self) -> None:
        """Drop all waiters, because the run's code has left memory."""
        self._waiting.clear()
        self._places.clear()

    def sites(self) -> tuple[str, ...]:
        """Return the distinct places of the oldest waiters."""
        return tuple(map(place_text, list(dict.fromkeys(self._places.values()))[:SITES_MAX]))

    async def wait(self, predicate: Callable[[], object], timeout_us: int | None) -> None:
        """Return once `predicate` is true. Raises `TimeoutError`, or the predicate's exception."""
        if not callable(predicate) or inspect.iscoroutinefunction(predicate):
            given = "an async def" if callable(predicate) else type(predicate).__name__
            raise TypeError(
                "ctx.condition takes a plain function without arguments, such as `lambda: not"
                f" items`, but got {given}"
            )
        if self._evaluate(predicate):
            if (items := self._activation.items) is not None:
                items.pass_condition()
            return
        if timeout_us == 0:
            raise TimeoutError(_TIMED_OUT)
        activation = self._activation
        loop, timer = activation.loop, None
        future = loop.create_future()
        if timeout_us is not None:
            due_us = activation.machine.until_us(timeout_us)
            timer = activation.start_timer(due_us, partial(_time_out, future), "condition")
        # The predicate sees the context variables of its task, whichever task ran last.
        variables = copy_context()
        self._waiting[future] = lambda: variables.run(self._evaluate, predicate)
        if place := _place_of(predicate):
            self._places[future] = place
        loop.on_idle = self._wake_one
        try:
            await future
        finally:
            self._waiting.pop(future, None)
            self._places.pop(future, None)
            if timer is not None:
                loop.drop_timer(timer)

    def _wake_one(self) -> bool:
        """Wake the oldest waiter whose predicate is true or raises. Return whether there is one."""
        activation = self._activation
        if activation.loop.evicting or activation.machine.mismatch is not None:
            return False
        for future, is_true in self._waiting.items():
            if future.done():
                continue
            try:
                if not is_true():
                    continue
            except BaseException as error:
                pass_on_exit(error)
                is_stop = isinstance(error, StopIteration)  # A future cannot hold one.
                future.set_exception(RuntimeError(repr_of(error)) if is_stop else error)
            else:
                future.set_result(None)
            return True
        return bool(activation.loop.ready)

    def _evaluate(self, predicate: Callable[[], object]) -> bool:
        """Call a predicate, during which operations raise `ReadOnlyViolation`."""
        loop, queries = self._activation.loop, self._activation.queries
        thread_id, loop.turn_thread_id = loop.turn_thread_id, _NO_THREAD
        queries.answering, queries.reader = True, _IN_PREDICATE
        try:
            value = predicate()
            if inspect.iscoroutine(value):  # It would count as true.
                value.close()
                raise TypeError(
                    "the predicate of ctx.condition returned a coroutine; await that directly, or"
                    " test a variable, as in `lambda: is_paid`"
                )
            return bool(value)
        finally:
            loop.turn_thread_id = thread_id
            # Unlike a query, a predicate is called again on replay, so it cannot spoil the run.
            queries.answering = queries.spoiled = False


def _place_of(predicate: Callable[[], object]) -> tuple[CodeType, int] | None:
    """Return the line that awaits `ctx.condition`, or for a task of its own, the predicate's."""
    awaiter = sys._getframe(3)  # pyright: ignore[reportPrivateUsage]
    if is_users_code(awaiter.f_code):
        return awaiter.f_code, awaiter.f_lineno
    code = getattr(predicate, "__code__", None)
    return (code, code.co_firstlineno) if code is not None and is_users_code(code) else None


def _time_out(future: WorkflowFuture[None]) -> None:
    if not future.done():
        future.set_exception(TimeoutError(_TIMED_OUT))

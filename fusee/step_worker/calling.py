"""Call the function of an attempt on a step worker, and turn its end into an outcome."""

import asyncio
import inspect
import threading
from collections.abc import Awaitable
from functools import partial
from typing import Any

from fusee.base.errors import PayloadError, StepCancelled
from fusee.sdk.current import CURRENT
from fusee.step_worker.arguments import decode_arguments
from fusee.step_worker.job import Job, raised, returned, unrecorded
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.sdk.step import StepSpec


def enter(job: Job, *, is_traced: bool) -> None:
    """Make an attempt the current step of this context, with the trace of its run."""
    CURRENT.set(job)
    if is_traced and job.call.trace:
        from opentelemetry import context, propagate

        context.attach(propagate.extract(job.call.trace))


def call_function(
    job: Job, spec: StepSpec, interceptors: InterceptorChain | None
) -> bytes | Awaitable[Any]:
    """Return the outcome of a function, or the awaitable that it has returned."""
    try:
        args, kwargs = decode_arguments(job.call, spec)
        function = spec.fn
        if interceptors is not None:
            function = interceptors.around_step(function, is_async=spec.is_async)
        job.runs_in = threading.get_ident()
        value = function(*args, **kwargs)
    except BaseException as error:
        return raised(job, error)
    if inspect.isawaitable(value):
        job.runs_in = value
        return value
    return outcome_with(job, spec, value, None)


async def await_function(job: Job, awaitable: Awaitable[Any]) -> tuple[Any, BaseException | None]:
    """Return the value or the error of an awaitable. A request to stop cancels the present task."""
    task, is_cancelled = asyncio.current_task(), False
    assert task is not None

    def cancel() -> None:
        nonlocal is_cancelled
        if not is_cancelled:  # A request from another thread may come both ways.
            is_cancelled = True
            job.saw_stop |= task.cancel()

    job.interrupt = partial(task.get_loop().call_soon_threadsafe, cancel)
    if job.is_stop_requested:
        cancel()
    try:
        return await awaitable, None
    except asyncio.CancelledError:
        how = "was cancelled while it ran" if job.saw_stop else "raised CancelledError itself"
        return None, StepCancelled(f"step '{job.call.step}' {how}", not job.saw_stop)
    except BaseException as error:
        return None, error


def outcome_with(job: Job, spec: StepSpec, value: Any, error: BaseException | None) -> bytes:
    """Return the outcome of a function that has returned a value, or raised an error."""
    if error is not None:
        return raised(job, error)
    try:
        return returned(job, spec.result.encode(value))
    except PayloadError as refusal:
        return unrecorded(job, refusal)

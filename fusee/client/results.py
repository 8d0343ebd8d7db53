"""Wait for the result of a run, decode it, and log the failures that no caller waits for."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from fusee.base.diagnostics.entry import Finding
from fusee.base.durations import seconds
from fusee.base.errors import (
    DecodeError,
    WorkflowCancelled,
    WorkflowFailed,
    WorkflowTerminated,
)
from fusee.engine.runs.control import timed_out
from fusee.record.kinds import Closed, Status
from fusee.values.codec.js_tags import JS_MARK
from fusee.values.failure.encode import decode_failure
from fusee.values.failure.recorded import summary_of
lazy from fusee.api.plain_values import plain_if_tagged
lazy from fusee.engine.core import Core
lazy from fusee.sdk.retry import Duration
lazy from fusee.values.codec.payload import Codec

UNOBSERVED_S = 1.0
"""How long a caller has to ask for the result of a failed run before the failure is logged."""
UNOBSERVED_MAX = 1_000
_COMPLETED = Status.COMPLETED


async def within[T](
    waiting: Coroutine[Any, Any, T], timeout: Duration | None, workflow_id: str
) -> T:
    """Await the end of a run. Raises TimeoutError after `timeout`."""
    if timeout is None:
        return await waiting
    timeout_s = seconds(timeout)
    try:
        async with asyncio.timeout(timeout_s):
            return await waiting
    except TimeoutError:
        text = (
            f"run {workflow_id!r} did not end within {timeout_s:g} s; the run continues, and"
            " describe() shows what it is waiting for"
        )
        raise TimeoutError(text) from None


def outcome_of(key: str, closed: Closed, codec: Codec) -> Any:
    """Return the result of a run that has ended, or raise the error that says how it ended."""
    if closed.status == _COMPLETED:
        try:
            return codec.decode_stored(closed.payload)
        except DecodeError:
            if JS_MARK not in closed.payload:
                raise
        return codec.decode_stored(plain_if_tagged(closed.payload))  # It is from TypeScript.
    why = f": {closed.reason}" if closed.reason else ""
    match Status(closed.status):
        case Status.FAILED:
            error = decode_failure(closed.payload)
            raise WorkflowFailed(f"run {key} failed: {summary_of(error)}") from error
        case Status.TERMINATED:
            raise WorkflowTerminated(f"run {key} was terminated{why}", closed.reason)
        case Status.CANCELLED:
            raise WorkflowCancelled(f"run {key} was cancelled{why}", closed.reason)
        case Status.TIMED_OUT:
            raise timed_out(key, closed)
        case _:
            raise AssertionError(f"run {key} ended as {closed.status}")


class UnobservedFailures:
    """Logs the failure of a run unless a caller asks for its result within a second.

    The delay is needed because a run may fail before the caller of `start` can ask for the result.
    The same holds for a run that continues another.
    """

    def __init__(self, core: Core, loop: asyncio.AbstractEventLoop) -> None:
        self._core = core
        self._loop = loop
        self._failures: dict[str, str] = {}
        """A description of the failure, by run key."""
        self._timer: asyncio.TimerHandle | None = None
        core.observe_failures(self._note)

    def _note(self, failure: tuple[str, str]) -> None:
        run_key, how = failure
        self._failures[run_key] = how
        if len(self._failures) >= UNOBSERVED_MAX:
            self.log_all()
        elif self._timer is None:
            self._timer = self._loop.call_later(UNOBSERVED_S, self.log_all)

    def observe(self, run_key: str) -> None:
        """A caller has received the result of a run, so do not log its failure."""
        self._failures.pop(run_key, None)

    def log_all(self) -> None:
        """Log the failures that no caller has asked for."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        failures, self._failures = self._failures, {}
        for key, how in failures.items():
            text = f"run {key} failed, and no caller is waiting for its result: the code {how}"
            self._core.write_log([Finding("unobserved-failure", text, run_key=key)])


class ResultWaiters:
    """Lets all callers on a backup that wait for the same run share one forwarded call."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._waits: dict[tuple[str, int], _SharedWait] = {}

    async def wait(
        self, workflow_id: str, ordinal: int, ask: Callable[[], Coroutine[Any, Any, Closed]]
    ) -> Closed:
        """Return the record that closed a run. Only the first waiter's `ask` is called."""
        key = workflow_id, ordinal
        shared = self._waits.get(key)
        if shared is None:
            shared = self._waits[key] = _SharedWait(self._loop.create_task(ask()))
        shared.waiters += 1
        try:
            return await asyncio.shield(shared.task)
        finally:
            shared.waiters -= 1
            if not shared.waiters:
                shared.task.cancel()
                if self._waits.get(key) is shared:
                    del self._waits[key]


class _SharedWait:
    """The shared task that waits for one run, and the number of its waiters."""

    __slots__ = ("task", "waiters")

    def __init__(self, task: asyncio.Task[Closed]) -> None:
        self.task = task
        self.waiters = 0

"""The bulk calls of one web application, which go on after the requests that began them.

They exist only in this process. A client that has lost its call repeats it with the same request
ID, here or on another replica, and no run gets it twice (BK-2).
"""

import asyncio
from collections.abc import Hashable
from contextlib import suppress
from typing import Any

import msgspec

from fusee.admin.error_mapping import refusal_of
from fusee.admin.messages import Refusal, RefusalKind
from fusee.api.requests import Caller, Request, ShowRequest, SignalRequest
from fusee.base.checksum import hash128
from fusee.base.errors import FuseeError, Overloaded
from fusee.client import bulk
from fusee.engine.reports.list_types import BulkResult, ListRequest
from fusee.engine.reports.unread_signal import signal_warning

JOBS_MAX = 64
RUNS_MAX = 1_000_000
"""How many runs all jobs may have selected together. Each takes about 200 bytes."""


class BulkJob:
    """A selection of runs, and the call on them once it has begun."""

    def __init__(self, selection: bulk.Selection, kept_runs: int = 0) -> None:
        self.selection = selection
        """After the call's end, only the first `kept_runs` remain."""
        self.digest = _digest_of(selection)
        """It is the same in each process that selects the same runs."""
        self.template: Request[Any] | None = None
        """The request that each run gets, once the call has begun."""
        self._kept_runs = kept_runs
        self.result = BulkResult(len(selection.runs))
        """The outcomes so far."""
        self.error: Exception | None = None
        """What has interrupted the call."""
        self.warning: str | None = None
        """For a signal, why the first run has left it unread. That shows a typo early."""
        self._task: asyncio.Task[None] | None = None

    @property
    def has_begun(self) -> bool:
        """Whether `begin` was called."""
        return self._task is not None

    @property
    def has_outcomes(self) -> bool:
        """Whether the outcome of any run is known."""
        return self.result != BulkResult(self.result.total)

    @property
    def is_running(self) -> bool:
        """Whether the call has begun, and has neither finished nor been interrupted."""
        return self._task is not None and not self._task.done()

    @property
    def is_finished(self) -> bool:
        """Whether the call has reached every run."""
        return self._task is not None and self._task.done() and not self.is_interrupted

    @property
    def is_interrupted(self) -> bool:
        """Whether an error, `stop` or the end of the event loop has ended the call."""
        return self.error is not None or (self._task is not None and self._task.cancelled())

    def begin(self, caller: Caller, template: Request[Any]) -> None:
        """Begin the call, for the actor of the present context."""
        self.template = template
        call = bulk.BulkCall(caller, template, self.selection, refusal_of=_refusal_of)
        self._task = asyncio.create_task(self._run(call, caller, template), name="fusee-bulk")

    async def _run(self, call: bulk.BulkCall, caller: Caller, template: Request[Any]) -> None:
        try:
            if isinstance(template, SignalRequest) and (first := call.next_run) is not None:
                await call.step()
                self.result = call.result
                with suppress(FuseeError):  # The signal is durable anyway.
                    asked = ShowRequest(first.id, None, signal_id=template.identity)
                    info, _ = await caller.call(asked)
                    self.warning = signal_warning(info, template.identity, template.name)
            await call.run(self._note)
        except Exception as error:
            self.error = error
        finally:
            self.result = call.result
            self.selection = bulk.Selection(self.selection.runs[: self._kept_runs])

    def _note(self, result: BulkResult) -> None:
        self.result = result

    def stop(self) -> None:
        """Send no further requests. Those in flight may still take effect."""
        if self._task is not None:
            self._task.cancel()

    async def wait(self, timeout_s: float) -> None:
        """Wait until the call has ended, or for this long."""
        if self._task is not None and not self._task.done():
            await asyncio.wait([self._task], timeout=timeout_s)


class BulkJobs:
    """The newest jobs, by a key of the caller's choice. Use it on one event loop."""

    def __init__(self, kept_runs: int = 0) -> None:
        """Each job remembers up to `kept_runs` of its runs after its end."""
        self._kept_runs = kept_runs
        self._jobs: dict[Hashable, BulkJob] = {}
        self._selecting = asyncio.Lock()

    def find(self, key: Hashable) -> BulkJob | None:
        """Return a job, if it is still known."""
        return self._jobs.get(key)

    async def select(
        self,
        key: Hashable,
        caller: Caller,
        template: Request[Any],
        runs: ListRequest | bulk.Selection,
    ) -> BulkJob:
        """Return a new job for a query or a selection, or the running one that has this key.

        Raises `BadQuery`, and `Overloaded` if running jobs leave no room.
        """
        async with self._selecting:
            if (job := self._jobs.get(key)) is not None and job.is_running:
                return job
            if isinstance(runs, ListRequest):
                runs = await bulk.select(caller, template, runs.query, runs.keys, RUNS_MAX)
            if (job := self._jobs.get(key)) is not None and job.is_running:
                return job  # Its confirmation has come meanwhile.
            self._jobs.pop(key, None)
            self._make_room(len(runs.runs))
            job = self._jobs[key] = BulkJob(runs, self._kept_runs)
            return job

    def forget(self, key: Hashable) -> None:
        """Drop a job that has ended."""
        self._jobs.pop(key, None)

    def _make_room(self, run_count: int) -> None:
        jobs = self._jobs
        while len(jobs) >= JOBS_MAX or (
            run_count + sum(len(job.selection.runs) for job in jobs.values()) > RUNS_MAX
        ):
            oldest = next((key for key, job in jobs.items() if not job.is_running), None)
            if oldest is None:
                raise Overloaded("too many bulk calls are running; try again when one has ended")
            del jobs[oldest]


def _digest_of(selection: bulk.Selection) -> str:
    return hash128(msgspec.msgpack.encode(selection.runs)).hex()


def _refusal_of(error: Exception) -> Refusal:
    # The target of `fusee ui` raises the base class for a refusal whose class it does not know.
    is_refusal = type(error) is FuseeError
    return Refusal(RefusalKind.INVALID, str(error)) if is_refusal else refusal_of(error)

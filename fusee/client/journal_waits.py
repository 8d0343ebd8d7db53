"""Let a call wait while the long journal of its run is read and decoded in the background.

The calls for one ID keep their order: once one of them waits, the later ones wait behind it (BG-6).
Waiting changes nothing, and each handler afterwards looks its run up as usual.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any
lazy import asyncio

from fusee.api import requests
from fusee.base.errors import Overloaded, RunStoreDamaged
from fusee.base.limits import WAITING_CALLS_MAX
from fusee.engine.runs.run_state import RunState
from fusee.engine.turns.long_replay import decoder_if_long
lazy from fusee.engine.core import Core

type Resume = Callable[[None], None]

READS_JOURNAL = frozenset(
    (
        *(requests.SignalRequest, requests.QueryRequest, requests.ControlRequest),
        *(requests.UpdateRequest, requests.UpdateResultRequest, requests.ResultRequest),
        *(requests.ShowRequest, requests.NewestRequest, requests.DeleteRequest),
        *(requests.ResetRequest, requests.RetryRequest, requests.StoredTurnsRequest),
        requests.DismissRequest,
    )
)
"""The requests that always wait for their journal."""
_WAKES_RUN = (requests.SignalRequest, requests.UpdateRequest)
"""These share one decoding of a stored journal with the replay that follows them."""


class JournalWaits:
    """The calls of one engine that wait for a journal. Use it on the application's loop."""

    def __init__(
        self,
        core: Core,
        loop: asyncio.AbstractEventLoop,
        wait: Callable[[Callable[[Resume], None]], Awaitable[object]],
        guarded: Callable[[Callable[[], None]], None],
        check_usable: Callable[[], None],
    ) -> None:
        """The functions are those of the `LocalDispatcher`."""
        self._core = core
        self._loop = loop
        self._wait = wait
        self._guarded = guarded
        self._check_usable = check_usable
        self.counts: dict[str, int] = {}
        """By ID, how many calls have begun to wait and have not reached their handler."""
        self._waiting: dict[str, list[tuple[Any, Resume]]] = {}

    def must_wait(self, request: Any, reads_journal: bool) -> bool:
        """Return whether a request must go through `execute`."""
        core = self._core
        if self.counts and getattr(request, "workflow_id", None) in self.counts:
            return True
        prefetcher = core.background.prefetcher
        if not reads_journal or prefetcher is None or core.draining:
            return False
        run, ordinal = core.table.remembered(request.workflow_id), getattr(request, "ordinal", None)
        if run is None or ordinal not in (None, run.ordinal):
            self._check_usable()  # Only the engine's own thread and process may read the store.
            if prefetcher.missing(request.workflow_id, ordinal):
                return True
            if run is not None or type(request) not in _WAKES_RUN:
                return False
            with suppress(RunStoreDamaged):  # The handler meets the damage again.
                run = core.table.latest(request.workflow_id)
        if type(run) is not RunState:
            return False
        return _needs_history(request, run) and decoder_if_long(core, run) is not None

    async def execute(self, handler: Callable[[Any], Awaitable[Any]], request: Any) -> Any:
        """Wait for the journal and for the earlier calls of the ID, and then call the handler."""
        self._check_usable()
        workflow_id, counts = request.workflow_id, self.counts
        if (count := counts.get(workflow_id, 0)) >= WAITING_CALLS_MAX:
            raise Overloaded(f"{count} calls already wait for this run's journal; try again later")
        counts[workflow_id] = count + 1
        try:
            await self._wait(partial(self._join, request))
        finally:
            counts[workflow_id] -= 1
            if not counts[workflow_id]:
                del counts[workflow_id]
        self._check_usable()
        return await handler(request)

    def _join(self, request: Any, resume: Resume) -> None:
        workflow_id, background = request.workflow_id, self._core.background
        waiting = self._waiting.setdefault(workflow_id, [])
        waiting.append((request, resume))
        if len(waiting) > 1:
            return
        prefetcher, ordinal = background.prefetcher, getattr(request, "ordinal", None)
        if prefetcher is not None and (ordinals := prefetcher.missing(workflow_id, ordinal)):
            prefetcher.read(workflow_id, ordinals, partial(self._decode, workflow_id))
        else:  # Not at once: the call would overtake those that have just been resumed.
            self._loop.call_soon(self._guarded, partial(self._decode, workflow_id))

    def _decode(self, workflow_id: str) -> None:
        """Decode the journal of the ID's open run if a call needs that, and resume the calls."""
        core, run = self._core, None
        if not core.draining:
            with suppress(RunStoreDamaged):  # Each handler meets the damage again.
                run = core.table.latest_open(workflow_id)
        waiting = self._waiting[workflow_id]
        if run is None or not any(_needs_history(request, run) for request, _ in waiting):
            self._resume(workflow_id)
            return
        decoder = run.decoder = run.decoder or decoder_if_long(core, run)

        def job() -> bool:
            if decoder is not None and run.decoder is decoder and decoder.advance():
                return True
            self._resume(workflow_id)
            self._loop.call_soon(_drop_unused_decoder, run)  # After the handlers have begun.
            return False

        core.background.add(job, is_awaited=lambda: True)

    def _resume(self, workflow_id: str) -> None:
        for _, resume in self._waiting.pop(workflow_id):
            resume(None)


def _needs_history(request: object, run: RunState) -> bool:
    """Return whether a handler would decode a run's journal for a part of its state."""
    if run.program is not None or not run.is_open or (run.decoder and run.decoder.is_done):
        return False
    if type(request) in (requests.SignalRequest, requests.StartRequest):
        return run.signals is None
    if type(request) in (requests.UpdateRequest, requests.UpdateResultRequest):
        return run.updates is None
    return type(request) is requests.ControlRequest and run.control is None


def _drop_unused_decoder(run: RunState) -> None:
    if not run.queued or run.held is not None:
        run.decoder = None

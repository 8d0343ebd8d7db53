"""Describe, list and count runs, and wait for their results."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from types import MethodType

from msgspec.structs import astuple, replace

from fusee.api import requests
from fusee.base.errors import FuseeError, RunHeld, RunNotFound
from fusee.base.ids import Ticket
from fusee.client.results import within
from fusee.engine.commands.query import view_of
from fusee.engine.encryption.policy import check_readable, without_data
from fusee.engine.reports import describe
from fusee.engine.reports.list_types import ListRequest, RunCount, RunPage
from fusee.engine.reports.real_times import in_real_time
from fusee.engine.runs.lifecycle import is_loading
from fusee.engine.runs.lookup import not_found
from fusee.engine.runs.run_index import IndexMiss
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.turns.long_replay import decoder_if_long
from fusee.journal.history import History, build_history
from fusee.record.kinds import AnyRecord, Closed, Status
lazy from fusee.client.audit import with_deletion, with_dismissals
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.reports import unread_signal
lazy from fusee.engine.reports.journal_entries import fill_journal
lazy from fusee.engine.reports.page_types import JournalPage, Overview, StatusCounts

REPLAY_POLLS_MAX, REPLAY_POLL_S = 200, 0.005
"""An answer waits this long for a replay, to report a hold or what the code waits for."""
_PROMPT_POLLS = 8
"""A short replay ends within a few turns of the event loop, so the first polls do not sleep."""
_CONTINUED, _FAILED, _TERMINATED = Status.CONTINUED, Status.FAILED, Status.TERMINATED


async def wait_for_replay(is_replaying: Callable[[], bool]) -> None:
    """Wait while a condition holds, but no longer than an answer may wait for a replay."""
    for poll in range(_PROMPT_POLLS + REPLAY_POLLS_MAX):
        if not is_replaying():
            return
        await asyncio.sleep(0 if poll < _PROMPT_POLLS else REPLAY_POLL_S)


async def missing_run(
    local: LocalDispatcher, workflow_id: str, ordinal: int | None, *, hides_data: bool = True
) -> FuseeError:
    """Return the error for a run that is not there, once that fact is durable."""
    error = not_found(local.core.table, workflow_id, ordinal)
    await local.committed(local.core.log.appended)
    if error.gone:
        error = await with_deletion(local, workflow_id, error, hides_data=hides_data)
    await local.confirmed()
    return error


async def read_run[T](
    local: LocalDispatcher,
    workflow_id: str,
    ordinal: int | None,
    read: Callable[[RunState | FinishedRun], T],
    *,
    hides_data: bool = True,
) -> T:
    """Return what `read` finds in a run, once that is committed and confirmed."""
    local.check_usable()
    found = local.core.table.find(workflow_id, ordinal)
    if found is None:
        raise await missing_run(local, workflow_id, ordinal, hides_data=hides_data)
    value = read(found)
    await local.committed(ticket_of(found))
    await local.confirmed()
    return value


def ticket_of(found: RunState | FinishedRun) -> Ticket:
    """Return the ticket that an answer about a run must wait for."""
    return Ticket(0) if isinstance(found, FinishedRun) else found.last_ticket


async def newest(local: LocalDispatcher, request: requests.NewestRequest) -> int:
    """Return the ordinal of the newest run of an ID."""
    return await read_run(local, request.workflow_id, None, lambda found: found.ordinal)


async def show(
    local: LocalDispatcher, request: requests.ShowRequest, *, awaits_replay: bool = True
) -> tuple[describe.RunInfo, list[describe.JournalEntry]]:
    """Describe a run, and list its operations if the caller wants them."""
    if request.signal_id is not None and (brief := await _signal_state(local, request)):
        return brief, []
    local.check_usable()
    core, workflow_id, hides_data = local.core, request.workflow_id, request.hides_data
    found = core.table.find(workflow_id, request.ordinal)
    if found is None:
        raise await missing_run(local, workflow_id, request.ordinal, hides_data=hides_data)
    history, turns = await _decode(local, without_data(found) if hides_data else found)
    if core.corrections.entries:
        turns = in_real_time(turns, core.corrections)
        history = build_history(turns)
    shown, ticket = without_data(found) if hides_data else found, ticket_of(found)
    info = describe.describe_history(shown, history, turns, core.journal_limits, core.corrections)
    if awaits_replay and isinstance(found, RunState) and _may_have_cancelled(found, history, info):
        await wait_for_replay(partial(is_loading, found))
        return await show(local, request, awaits_replay=False)
    entries: list[describe.JournalEntry] = []
    if request.with_journal:
        pieces = fill_journal(entries, turns, full_inputs=request.full_inputs)
        if history.is_long:
            await local.in_slices(workflow_id, partial(next, pieces, False))
        else:
            all(pieces)
    info = await _with_later_runs(local, info)
    if request.with_journal:
        info = await _with_dismissals(local, info, hides_data=hides_data)
    await local.committed(core.log.appended if info.later_runs else ticket)
    await local.confirmed()
    return info, entries


def _may_have_cancelled(run: RunState, history: History, info: describe.RunInfo) -> bool:
    """Return whether a replay is about to show if a sleep or a wait is still pending."""
    return is_loading(run) and any(
        one.kind in ("sleep", "wait") and one.position > history.last_pending[0]
        for one in info.pending
    )


async def _decode(
    local: LocalDispatcher, run: RunState | FinishedRun
) -> tuple[History, list[list[AnyRecord]]]:
    """Return the history and the turns that a run has when this returns (BG-4)."""
    whole = run if isinstance(run, RunState) else view_of(local.core, run)
    decoder = decoder_if_long(local.core, whole, is_report=True)
    if decoder is None:
        turns = records_of(run)
        return build_history(turns), turns
    await local.in_slices(run.workflow_id, decoder.advance)
    return decoder.finish(), decoder.turns


async def _with_later_runs(local: LocalDispatcher, info: describe.RunInfo) -> describe.RunInfo:
    """Add the later runs. A worker's look-ups might expire again during a second decoding."""
    while True:
        try:
            return describe.with_later_runs(info, local.core.table)
        except IndexMiss as raised:
            miss = raised.with_traceback(None)
        await local.wait_for_index(miss)


async def _with_dismissals(
    local: LocalDispatcher, info: describe.RunInfo, *, hides_data: bool
) -> describe.RunInfo:
    """Add the dismissals of a failed run. That reads a whole trail, so `describe()` does not."""
    if info.status is not describe.RunStatus.FAILED:
        return info
    return await with_dismissals(local, info, hides_data=hides_data)


async def _signal_state(
    local: LocalDispatcher, request: requests.ShowRequest
) -> describe.RunInfo | None:
    """Describe what has become of a signal, once the run's code has had its turn."""
    workflow_id, signal_id = request.workflow_id, request.signal_id or ""
    table = local.core.table
    await wait_for_replay(
        lambda: unread_signal.is_undecided(table.remembered(workflow_id), signal_id)
    )
    read = partial(
        unread_signal.describe_signal,
        signal_id=signal_id,
        corrections=local.core.corrections,
        hides_data=request.hides_data,
    )
    return await read_run(local, workflow_id, request.ordinal, read)


async def journal_page(local: LocalDispatcher, request: requests.JournalPageRequest) -> JournalPage:
    """Describe a run with one page of its operations. Indexing a long journal yields the loop."""
    workflow_id, ordinal, first, limit, hides_data = astuple(request)
    core, journals = local.core, local.open_journals()
    while True:
        local.check_usable()
        run = journals.find(core.table, workflow_id, ordinal, hides_data=hides_data)
        if run is None:
            raise await missing_run(local, workflow_id, ordinal, hides_data=hides_data)
        if journals.advance(run, hides_data=hides_data, corrections=core.corrections):
            break
        await asyncio.sleep(0)
    limits, now_us = core.journal_limits, core.log.now_us()
    page = journals.page(core.table, run, first, limit, limits, now_us, hides_data=hides_data)
    page = replace(page, info=await _with_dismissals(local, page.info, hides_data=hides_data))
    await local.committed(core.log.appended if page.info.later_runs else run.last_ticket)
    await local.confirmed()
    return page


async def list_runs(local: LocalDispatcher, request: requests.ListRunsRequest) -> RunPage:
    """Return one page of a list of runs."""
    return await local.ask_store(lambda search: search.find(ListRequest(*astuple(request))))


async def count_runs(local: LocalDispatcher, request: requests.CountRunsRequest) -> RunCount:
    """Count the runs of a query."""
    wanted = ListRequest(request.query, keys=request.keys)
    return await local.ask_store(lambda search: search.count(wanted))


async def status_counts(
    local: LocalDispatcher, request: requests.StatusCountsRequest
) -> StatusCounts:
    """Count the runs of a query by status, state and hold."""
    return await local.ask_store(lambda search: search.count_statuses(*astuple(request)))


async def overview(local: LocalDispatcher, request: requests.OverviewRequest) -> Overview:
    """Return the open problems and the activity of workflows."""
    found = await local.ask_store(lambda search: search.overview(request.period, request.first))
    return replace(found, diagnostics=local.core.diagnostics.recent())


async def result(local: LocalDispatcher, request: requests.ResultRequest) -> tuple[int, Closed]:
    """Wait for the end of a run, or of the last of those that continue it (CN-4)."""
    local.check_usable()
    if request.is_next:
        return await _result_of_next_within(local, request)
    table, workflow_id, asked = local.core.table, request.workflow_id, request.ordinal
    found = table.find(workflow_id, asked) or table.follow(workflow_id, asked)
    if found and found.closed_status not in (None, _CONTINUED) and not request.is_exact:
        found = table.follow(workflow_id, found.ordinal)  # It may have been reset.
    if found is None:
        raise await missing_run(local, workflow_id, asked, hides_data=False)
    ordinal = asked or found.ordinal
    if request.timeout_s is not None:
        del found
        unlimited = result(local, requests.ResultRequest(workflow_id, ordinal))
        return await within(unlimited, request.timeout_s, workflow_id)
    while True:
        key = found.workflow_id, found.ordinal
        if found.closed_status is None:
            if local.core.fails_held_waits:
                await _raise_if_held(local, found)
            del found  # A waiter must not keep a run in memory (PK-5).
            future: asyncio.Future[RunState] = local.loop.create_future()
            take = MethodType(local.bound_answer, future)  # One object; `partial` makes four.
            table.awaited.setdefault(key, []).append(take)
            local.waiters.add(future)
            try:
                found = await future
            except BaseException:
                table.stop_waiting(key, take)
                raise
            finally:
                local.waiters.discard(future)
            if found.closed_status is None:
                continue  # It is held.
        elif isinstance(found, RunState):
            await local.committed(found.last_ticket)
        may_be_reset = found.closed_status is _TERMINATED and not request.is_exact
        if found.closed_status is not _CONTINUED and not may_be_reset:
            break
        following = table.follow(*key)
        if following is None:  # It was deleted while the waiters were being woken.
            raise not_found(table, *key)
        if following.ordinal == found.ordinal:
            break
        local.check_usable()  # A call between two waits misses a stop or a failover.
        found, following = following, None
    if found.closed_status is _FAILED:
        local.unobserved.observe(f"{found.workflow_id}/{found.ordinal}")
    closed = found.closed()
    if local.core.encryption.encrypts:
        check_readable(found, [closed])
    return ordinal, closed


async def _raise_if_held(local: LocalDispatcher, run: RunState | FinishedRun) -> None:
    if isinstance(run, RunState) and (held := run.held) is not None:
        await local.committed(run.last_ticket)
        raise RunHeld(held.text, held.reason)


async def _result_of_next_within(
    local: LocalDispatcher, request: requests.ResultRequest
) -> tuple[int, Closed]:
    ending = _result_of_next(local, request.workflow_id, request.ordinal)
    if request.timeout_s is None:
        return await ending
    return await within(ending, request.timeout_s, request.workflow_id)


async def _result_of_next(
    local: LocalDispatcher, workflow_id: str, ordinal: int | None
) -> tuple[int, Closed]:
    """Wait for the end of a chain, and then for that of the chain which follows it (QU-10)."""
    with suppress(RunNotFound):  # The next run may outlive this one.
        await result(local, requests.ResultRequest(workflow_id, ordinal))
    table = local.core.table
    if (last := table.follow(workflow_id, ordinal)) is not None:
        ordinal = last.ordinal
    elif ordinal is None or table.chain_after(workflow_id, ordinal) is None:
        raise await missing_run(local, workflow_id, ordinal, hides_data=False)
    return await result(local, requests.ResultRequest(workflow_id, ordinal + 1))

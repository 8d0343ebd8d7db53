"""A bulk call sends one request to each of many runs, for Python, HTTP, the UI and the command.

It lists its runs once, before it changes any, so it never reaches a run that begins to match later
(BK-1). The engine keeps no state for it. Each request takes effect once, so the call can be
repeated with the same ID after an interruption (BK-2).

Before it acts on an open run, it checks that the run still matches, with the same value of `now` as
for the list. The command checks runs just before their requests, and other callers check 500 at a
time. A signal or a control call follows a run that continues as new, also during a long listing. It
never acts on a later run of the ID that was started separately, nor on the reset or the retry of a
run that its query has selected.
"""

import asyncio
import time
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Coroutine,
    Iterable,
    Mapping,
    Sequence,
)
from typing import Any, NamedTuple

from msgspec.structs import replace

from fusee.admin.error_mapping import refusal_of
from fusee.admin.messages import Refusal, RefusalKind
from fusee.api import requests
from fusee.base.checksum import hash128
from fusee.base.diagnostics.policy import check_code
from fusee.base.durations import instant_us
from fusee.base.errors import BadQuery, KeyMissing, UpgradeRequired
from fusee.base.limits import MIB, PAGE_RUNS_MAX, QUERY_BYTES_MAX, TIME_SLICE_NS
from fusee.base.logging import logger
from fusee.client.actor import attributed
from fusee.engine.reports.describe import RunListRow, RunStatus
from fusee.engine.reports.list_types import BulkFailure, BulkResult
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Compare,
    Condition,
    Instant,
    Not,
    Order,
    QueryField,
    Search,
    as_of,
    narrowed,
    text_of,
)
from fusee.search.parser import parse

type Action = Callable[["RunRef"], Coroutine[Any, Any, BulkFailure | None]]
type Gather = Callable[[Action, Sequence["RunRef"]], Awaitable[list[Any]]]
"""Applies an action to some runs, and returns the results or errors in the order of the runs.

The list may end after an error."""

LOGGER = logger("fusee")
RELISTED_FACTOR_MAX = 10
"""The second list of a call ends when it is this many times as long as the first (BK-6)."""
CHECKED_RUNS_MAX = 500
"""How many runs one query checks again."""
REQUESTS_MAX = 100
"""How many requests are in flight, and can share a commit."""
BEGUN_MIN = 10
"""How many requests begin in one pass of the loop, however busy that is."""
SIGNAL_BYTES_MAX = MIB
"""The total size of the signals in flight, unless a single one is larger."""
FAILURES_LISTED_MAX = 1_000
NO_CONDITION = 'the query has no condition; for all runs write "run > 0"'

_TIMED_OUT = "status = 'timed_out'"
_FOLLOWS_CHAINS = (requests.ControlRequest, requests.SignalRequest)
"""These reach the open run of a chain through any of its runs (CN-4)."""
_FIXED_FIELDS = ("id", "workflow", "status")
"""Every open run of a chain has the same values in these."""
_NEEDS_NEWEST = (requests.RetryRequest, requests.ResetRequest)
_OF_ONE_RUN = (
    *(RefusalKind.NOT_FOUND, RefusalKind.FINISHED, RefusalKind.STILL_RUNNING, RefusalKind.INVALID),
    *(RefusalKind.BACKLOGGED, RefusalKind.TOO_LARGE, RefusalKind.OVERLOADED),
    RefusalKind.STORAGE_FULL,
)
"""After one of these refusals, the call goes on with the other runs."""


class RunRef(NamedTuple):
    """A selected run. An ordinal of None means the newest run of the ID."""

    id: str
    ordinal: int | None
    may_change: bool = False
    """Whether it may cease to match its query, so that it must be checked again."""

    def __str__(self) -> str:
        return self.id if self.ordinal is None else f"{self.id}/{self.ordinal}"


class Selection(NamedTuple):
    """The runs of a bulk call, and the condition that they matched."""

    runs: Sequence[RunRef]
    where: Condition | None = None
    keys: dict[str, int] | None = None
    """The attributes in `where`. The query stays valid when the last run with one is deleted."""
    superseded: int = 0
    """How many runs were left out of a retry or a reset, because their ID has a later run."""


# ---------------------------------------------------------------- requests

# Each function returns a template: a request whose run is still to be filled in.


def control(verb: requests.ControlVerb, reason: str, request_id: str) -> requests.ControlRequest:
    """Return the template of a cancel, a terminate, a pause or a resume."""
    return requests.ControlRequest("", None, verb, reason, _id_of(verb, request_id), is_retry=True)


def signal(name: str, payload: bytes, request_id: str) -> requests.SignalRequest:
    """Return the template of a signal."""
    return requests.SignalRequest("", None, name, payload, _id_of(name, request_id).hex())


def retry(request_id: str, accepted_code: str = "") -> requests.RetryRequest:
    """Return the template of a retry."""
    return requests.RetryRequest("", 1, _id_of("retry", request_id), 1, accepted_code=accepted_code)


def delete() -> requests.DeleteRequest:
    """Return the template of a deletion."""
    return requests.DeleteRequest("", None)


def dismiss(*, is_dismissed: bool) -> requests.DismissRequest:
    """Return the template of a dismissal, or of its opposite."""
    return requests.DismissRequest("", 1, is_dismissed)


def _id_of(what: str, request_id: str) -> bytes:
    return hash128(f"bulk\0{what}\0{request_id}".encode())


# ---------------------------------------------------------------- selecting


async def select(
    caller: requests.Caller,
    template: requests.Request[Any],
    query: str,
    keys: Mapping[str, int] | None = None,
    runs_max: int | None = None,
) -> Selection:
    """List the runs of a query that can take a request, in the query's order. Raises `BadQuery`."""
    search = parse(query)
    if search.where is None:  # It usually comes from an unset variable.
        raise BadQuery(NO_CONDITION)
    # The engine refuses these requests once a run has ended, so the scope needs no check (BK-4).
    is_fixed = isinstance(template, _FOLLOWS_CHAINS) and _lasts_while_open(search.where)
    scope = parse(_scope_of(template, query)).where
    # Fix the value of `now`, or runs would age out of `started > now - 1h` while they wait.
    search = as_of(narrowed(search, [scope] if scope else []), time.time_ns() // 1000)
    kinds, words = dict(keys or {}), query.lower()
    runs: list[RunRef] = []
    superseded = 0
    if isinstance(template, _FOLLOWS_CHAINS):
        rows = _open_rows(caller, search, dict(kinds))
    else:
        rows = _rows(caller, text_of(search), dict(kinds))
    async for row in rows:
        kinds |= {n: int(one.kind) for n, one in row.attributes.items() if n.lower() in words}
        if row.has_later_run and isinstance(template, _NEEDS_NEWEST):
            superseded += 1  # A failed run stays failed after its retry.
        elif row.workflow != SCHEDULE_WORKFLOW:
            may_change = row.status is RunStatus.RUNNING and not is_fixed
            runs.append(RunRef(row.id, row.ordinal, may_change))
        if runs_max is not None and len(runs) > runs_max:
            raise BadQuery(f"more than {runs_max:,} runs match; narrow the query, or use Python")
    if isinstance(template, _FOLLOWS_CHAINS):
        runs = _newest_of_each(runs)
    if opened := [run for run in runs if run.may_change]:
        # A query that is too long to check again must fail before anything has changed.
        parse(_check_query(search.where, [max(opened, key=_quoted_bytes)]))
    return Selection(runs, search.where, kinds, superseded)


def _scope_of(template: requests.Request[Any], query: str) -> str:
    """Return the condition for the runs that can take a request."""
    if isinstance(template, _FOLLOWS_CHAINS):
        return "status = 'running'"
    if isinstance(template, requests.DeleteRequest):
        return "NOT status = 'running'"
    if isinstance(template, requests.DismissRequest):
        return f"status = 'failed' AND run.dismissed = {str(not template.is_dismissed).lower()}"
    if not isinstance(template, requests.RetryRequest):
        return ""
    if template.accepted_code:
        return f"held = 'diagnostic:{check_code(template.accepted_code)}'"
    # A time limit may end runs on purpose, so the query must ask for those runs.
    timed_out = f" OR {_TIMED_OUT}" if "'timed_out'" in query.lower() else ""
    return f"status = 'failed' OR held IS NOT NULL{timed_out}"


def _lasts_while_open(condition: Condition) -> bool:
    """Return whether a condition that holds for an open run holds until the end of its chain."""
    if isinstance(condition, All | AnyOf):
        return all(map(_lasts_while_open, condition.conditions))
    if isinstance(condition, Not):
        return _lasts_while_open(condition.condition)
    return condition.field.name in _FIXED_FIELDS


def _newest_of_each(runs: Sequence[RunRef]) -> list[RunRef]:
    """Keep the newest run of each ID. A run that continues as new may be on two pages of a list."""
    newest: dict[str, int] = {}
    for run in runs:
        newest[run.id] = max(newest.get(run.id, 0), run.ordinal or 0)
    return [run for run in runs if newest[run.id] == (run.ordinal or 0)]


def selection_of(runs: Iterable[RunRef]) -> Selection:
    """Return the selection of runs that the caller has named."""
    return Selection(list(dict.fromkeys(runs)))


async def _rows(
    caller: requests.Caller, query: str, keys: dict[str, int], cursor: str | None = None
) -> AsyncIterator[RunListRow]:
    while True:
        page = await caller.call(requests.ListRunsRequest(query, PAGE_RUNS_MAX, cursor, keys))
        for row in page.rows:
            yield row
        if (cursor := page.cursor) is None:
            return


async def _open_rows(
    caller: requests.Caller, search: Search, keys: dict[str, int]
) -> AsyncIterator[RunListRow]:
    """Yield the open runs of a query, and then those that have moved to an earlier page (BK-6)."""
    page = await caller.call(requests.ListRunsRequest(text_of(search), PAGE_RUNS_MAX, None, keys))
    for row in page.rows:
        yield row
    if page.cursor is None:
        return
    listed = {row.id for row in page.rows}
    async for row in _rows(caller, text_of(search), keys, page.cursor):
        listed.add(row.id)
        yield row
    started = QueryField("started")
    order = search.order or Order(started, descending=True)
    if order.field.name == started.name:
        if not order.descending:
            return
        is_later = Compare(started, ">=", Instant(instant_us(page.rows[0].started_at)))
        search = narrowed(search, [is_later, Compare(QueryField("run"), ">", 1)])
    read = 0
    async for row in _rows(caller, text_of(Search(search.where, Order(started))), keys):
        if row.id not in listed:
            yield row
        if (read := read + 1) > RELISTED_FACTOR_MAX * len(listed):
            LOGGER.diagnose_or_refuse(
                "incomplete-bulk-call",
                "runs start or continue as new faster than a bulk call can list them, so the call"
                " may miss some of them. Repeat it, with the same ID if it is a signal",
                error=ValueError,
            )
            return


def _check_query(where: Condition | None, runs: Sequence[RunRef]) -> str:
    """Return the query for those of these IDs whose open run still matches."""
    ids = Among(QueryField("id"), tuple(run.id for run in runs))
    return text_of(narrowed(Search(where), [ids, Compare(QueryField("status"), "=", "running")]))


def _quoted_bytes(run: RunRef) -> int:
    return len(run.id.encode()) + run.id.count("'") + len("'', ")


# ---------------------------------------------------------------- acting


class BulkCall:
    """Sends a request to each run of a selection, and counts the outcomes.

    Args:
        caller: Executes the requests.
        template: The request, without its run.
        selection: The runs.
        gather: Takes the place of the event loop's tasks. The call then checks the runs of each
            step just before their requests.
        refusal_of: Says what an error of `caller` means.
    """

    def __init__(
        self,
        caller: requests.Caller,
        template: requests.Request[Any],
        selection: Selection,
        *,
        gather: Gather | None = None,
        refusal_of: Callable[[Exception], Refusal] = refusal_of,
    ) -> None:
        self._caller = caller
        if selection.where is not None and isinstance(template, _FOLLOWS_CHAINS):
            template = replace(template, stops_at_reset=True)
        self._template = attributed(template)
        self._selection = selection
        self._refusal_of = refusal_of
        size_bytes = len(template.payload) if isinstance(template, requests.SignalRequest) else 0
        self._width = min(REQUESTS_MAX, SIGNAL_BYTES_MAX // (size_bytes + 1) or 1)
        self._gather = gather
        self._begun_max = BEGUN_MIN
        self._position = 0
        self._checked_to = 0
        self._matching: dict[str, int] = {}
        """By ID, the open runs that matched at the last check."""
        self._done = self._unchanged = self._skipped = self._failed = 0
        self._failures: list[BulkFailure] = []
        self.superseded = selection.superseded
        """How many runs were not retried or reset, because their ID has a later run."""

    @property
    def position(self) -> int:
        """How many runs come before `next_run`."""
        return self._position

    @property
    def next_run(self) -> RunRef | None:
        """The first run that `step` acts on, or at which it has failed; None at the end."""
        runs = self._selection.runs
        return runs[self._position] if self._position < len(runs) else None

    @property
    def result(self) -> BulkResult:
        """The outcomes so far."""
        counts = self._done, self._unchanged, self._skipped, self._failed
        return BulkResult(len(self._selection.runs), *counts, list(self._failures))

    async def run(self, progress: Callable[[BulkResult], object] | None = None) -> BulkResult:
        """Act on the remaining runs, and report to `progress` after each step."""
        while self.next_run is not None:
            await self.step()
            if progress is not None:
                progress(self.result)
        return self.result

    async def step(self, runs_max: int = REQUESTS_MAX) -> None:
        """Act on the next runs, and count their refusals. Raises any error that is no refusal."""
        width = min(self._width, runs_max)
        if self._position == self._checked_to:
            await self._check(CHECKED_RUNS_MAX if self._gather is None else width)
        end = min(self._position + width, self._checked_to)
        runs = self._selection.runs[self._position : end]
        if self._gather is not None:
            outcomes = await self._gather(self._act, runs)
        elif len(runs) == 1:
            outcomes = [await self._act(runs[0])]
        else:
            outcomes = await self._act_on_all(runs)
        failures = [outcome for outcome in outcomes if isinstance(outcome, BulkFailure)]
        self._failed += len(failures)
        self._failures += failures[: FAILURES_LISTED_MAX - len(self._failures)]
        for outcome in outcomes:
            if isinstance(outcome, BaseException):
                raise outcome
            self._position += 1

    async def _act_on_all(self, runs: Sequence[RunRef]) -> list[Any]:
        """Begin as many requests in each pass of the loop as fit into a time slice (BK-5)."""
        loop = asyncio.get_running_loop()
        tasks: list[asyncio.Task[BulkFailure | None]] = []
        try:
            while some := runs[len(tasks) : len(tasks) + self._begun_max]:
                tasks += (loop.create_task(self._act(run)) for run in some)
                began_s = loop.time()
                await asyncio.sleep(0)
                took_ns = max(1, round((loop.time() - began_s) * 1e9))
                fitting = min(len(some) * TIME_SLICE_NS // took_ns, 2 * self._begun_max)
                self._begun_max = max(BEGUN_MIN, min(fitting, REQUESTS_MAX))
            return await asyncio.gather(*tasks, return_exceptions=True)
        finally:
            for task in tasks:
                task.cancel()

    async def _check(self, runs_max: int) -> None:
        """Find out which of the next runs still match. A run that has ended cannot change."""
        where, keys = self._selection.where, self._selection.keys or {}
        room_bytes = QUERY_BYTES_MAX - len(_check_query(where, []).encode()) + len(", ")
        opened: list[RunRef] = []
        for run in self._selection.runs[self._position : self._position + runs_max]:
            if run.may_change:
                room_bytes -= _quoted_bytes(run)
                if room_bytes < 0 and opened:
                    break
                opened.append(run)
            self._checked_to += 1
        if opened:
            rows = _rows(self._caller, _check_query(where, opened), keys)
            self._matching = {row.id: row.ordinal async for row in rows}

    async def _act(self, run: RunRef) -> BulkFailure | None:
        """Send the request to one run, and count the outcome unless it is a failure."""
        if run.may_change and self._matching.get(run.id, 0) < (run.ordinal or 0):
            self._skipped += 1
            return None
        try:
            if await self._is_schedule(run):
                return BulkFailure(run.id, run.ordinal, "it is a schedule, so it was left alone")
            result = await self._caller.call(await self._request_for(run))
        except Exception as error:
            return await self._refused(run, error)
        if result is True:
            text = "it has got another value of this signal under the same request ID"
            return BulkFailure(run.id, run.ordinal, text)
        if getattr(result, "has_changed", True) and getattr(result, "was_there", True):
            self._done += 1
        else:
            self._unchanged += 1
        return None

    async def _is_schedule(self, run: RunRef) -> bool:
        if self._selection.where is not None or not run.id.startswith(SCHEDULE_ID_PREFIX):
            return False
        request = requests.ShowRequest(run.id, run.ordinal, hides_data=True)
        return (await self._caller.call(request))[0].workflow == SCHEDULE_WORKFLOW

    async def _request_for(self, run: RunRef) -> requests.Request[Any]:
        template, ordinal = self._template, run.ordinal
        if ordinal is None and isinstance(template, _NEEDS_NEWEST):
            ordinal = await self._caller.call(requests.NewestRequest(run.id))
        member = {"member": ordinal} if isinstance(template, requests.RetryRequest) else {}
        return replace(template, workflow_id=run.id, ordinal=ordinal, **member)

    async def _refused(self, run: RunRef, error: Exception) -> BulkFailure | None:
        """Return the failure of one run, or None if it is skipped. Raises if no run can succeed."""
        refusal = self._refusal_of(error)
        lacks_its_key = isinstance(error, KeyMissing) and bool(error.key_id)
        if isinstance(error, UpgradeRequired) or not (refusal.kind in _OF_ONE_RUN or lacks_its_key):
            raise error
        is_gone = refusal.kind == RefusalKind.NOT_FOUND and self._selection.where is not None
        if is_gone or refusal.kind == RefusalKind.FINISHED or await self._is_superseded(run):
            self._skipped += 1
            return None
        return BulkFailure(run.id, run.ordinal, refusal.text)

    async def _is_superseded(self, run: RunRef) -> bool:
        if run.ordinal is None or not isinstance(self._template, _NEEDS_NEWEST):
            return False
        try:
            is_superseded = await self._caller.call(requests.NewestRequest(run.id)) > run.ordinal
        except Exception as error:
            if self._refusal_of(error).kind not in _OF_ONE_RUN:
                raise
            return False
        self.superseded += is_superseded
        return is_superseded

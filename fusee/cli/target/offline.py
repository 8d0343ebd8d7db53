"""Execute a command's requests on a directory that no process has open."""

import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, cast
lazy from pathlib import Path

from msgspec.structs import astuple, replace

from fusee.admin.messages import AskRun, AskTree, RunReply, TreeReply
from fusee.api import requests
from fusee.base.errors import FuseeError, RunNotFound
from fusee.engine.reports.describe import JournalEntry, RunInfo, RunStatus, describe
from fusee.engine.reports.journal_entries import journal
from fusee.engine.reports.list_types import ListRequest
from fusee.engine.reports.tree import grow
from fusee.engine.runs.hidden_runs import read_corrections
from fusee.engine.runs.lookup import not_found
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.journal.history import build_history
from fusee.offline.directory import read_superblock
from fusee.offline.runs import OfflineDirectory, OfflineRuns
from fusee.store.search.executor import SearchExecutor
lazy from fusee.cli.target.temporary_engine import with_engine
lazy from fusee.client.streams import find_items, opened
lazy from fusee.engine import audit_trail
lazy from fusee.engine.reports.journal_reader import JournalReader
lazy from fusee.engine.reports.page_types import ItemPage, JournalPage
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.engine.streams.read import MissingRun
lazy from fusee.record.encryption.cipher import Cipher


class OfflineCaller:
    """Answers from the files what they can answer, and opens a temporary engine for the rest.

    It reads the directory once, and again after any engine has opened it. The files do not show
    which runs are held. Use it from one thread.
    """

    def __init__(self, directory: Path, cipher: Cipher | None) -> None:
        self.directory = directory
        self._cipher = cipher
        self._files = OfflineDirectory(directory, cipher)
        self._version: tuple[bytes, int] | None = None
        self._journals: JournalReader | None = None
        self._signalled: tuple[requests.ShowRequest, object] | None = None
        """The question that follows a signal, and its answer, which spares a second read."""
        self.reports: tuple[str, ...] = ()
        """Warnings for the operator about the files that were last read."""

    def call[R](self, request: requests.Request[R]) -> R:
        """Execute a request that needs no workflow code. Raises the errors of an engine."""
        signalled, self._signalled = self._signalled, None
        if signalled is not None and signalled[0] == request:
            return cast("R", signalled[1])
        read = self._reader_of(request)
        return self.call_engine(request) if read is None else cast("R", self._read(read))

    def call_engine[R](self, request: requests.Request[R]) -> R:
        """Execute a request that the files cannot answer."""

        async def send(engine: requests.Caller) -> R:
            result = await engine.call(request)
            if isinstance(request, requests.SignalRequest):
                show = requests.ShowRequest(request.workflow_id, None, signal_id=request.identity)
                with suppress(FuseeError):  # The signal is durable anyway.
                    self._signalled = show, await engine.call(show)
            return result

        return with_engine(self.directory, self._cipher, send)

    def show(self, message: AskRun) -> RunReply:
        """Describe a run and its operations. Raises `RunNotFound`."""

        def read(runs: OfflineRuns) -> RunReply:
            run = _find(runs.table, message.id, message.ordinal)
            corrections = read_corrections(runs.table)
            info = describe(run, table=runs.table, corrections=corrections)
            info = _with_dismissals(runs.table, info)
            has_result = message.with_result and info.status == RunStatus.COMPLETED
            closed = build_history(records_of(run)).closed if has_result else None
            result = None if closed is None else closed.payload
            entries = journal(run, full_inputs=message.full_inputs, corrections=corrections)
            return RunReply(info, entries, result)

        return self._read(read)

    def tree(self, message: AskTree) -> TreeReply:
        """Return the tree of runs linked to a run. Raises `RunNotFound`."""

        def read(runs: OfflineRuns) -> TreeReply:
            table = runs.table
            described = partial(describe, corrections=read_corrections(table))
            growing = grow(described(_find(table, message.id, message.ordinal)))
            try:
                wanted = next(growing)
                while True:
                    run = table.find(*wanted)
                    wanted = growing.send(None if run is None else described(run))
            except StopIteration as grown:
                return TreeReply(grown.value)

        return self._read(read)

    def _reader_of(self, request: requests.Request[Any]) -> Callable[[OfflineRuns], object] | None:
        """Return the function that answers a request from the files, if there is one."""
        match request:
            case requests.ListRunsRequest():
                return lambda runs: _search(runs).find(
                    ListRequest(*astuple(request)), {}, _now_us(runs)
                )
            case requests.CountRunsRequest(query, keys):
                return lambda runs: _search(runs).count(
                    ListRequest(query, keys=keys), {}, _now_us(runs)
                )
            case requests.StatusCountsRequest(query, up_to):
                return lambda runs: _search(runs).count_statuses(query, up_to, {}, _now_us(runs))
            case requests.OverviewRequest(period, first):
                return lambda runs: replace(
                    _search(runs).overview(period, first, {}, _now_us(runs)),
                    knows_holds=False,
                )
            case requests.ShowRequest() as show:
                return lambda runs: _describe(runs.table, show)
            case requests.JournalPageRequest() as page:
                return lambda runs: self._page(runs.table, page, _now_us(runs))
            case requests.ReadItemsRequest() as reading:
                return lambda runs: _read_items(runs.table, reading)
            case _:
                return None

    def _read[R](self, read: Callable[[OfflineRuns], R]) -> R:
        superblock = read_superblock(self.directory)
        version = superblock.group_id, superblock.boot_count
        if version != self._version:
            self._files = OfflineDirectory(self.directory, self._cipher)
            self._version, self._journals = version, None

        def read_and_report(runs: OfflineRuns) -> R:
            self.reports = runs.reports
            return read(runs)

        return self._files.ask(read_and_report)

    def _page(
        self, table: RunTable, request: requests.JournalPageRequest, now_us: int
    ) -> JournalPage:
        if self._journals is None:
            self._journals = JournalReader()
        journals = self._journals
        run = journals.find(table, request.workflow_id, request.ordinal, hides_data=False)
        if run is None:
            raise _not_found(table, request.workflow_id, request.ordinal)
        while not journals.advance(run, hides_data=False, corrections=read_corrections(table)):
            pass
        first, limit = request.first, request.limit
        page = journals.page(table, run, first, limit, None, now_us, hides_data=False)
        return replace(page, info=_with_dismissals(table, page.info))


def _search(runs: OfflineRuns) -> SearchExecutor:
    executor = SearchExecutor(runs.store.connection)
    executor.corrections = read_corrections(runs.table)
    return executor


def _now_us(runs: OfflineRuns) -> int:
    """Return the group time that an engine would have now."""
    return time.time_ns() // 1000 + read_corrections(runs.table).offset_us


def _find(table: RunTable, workflow_id: str, ordinal: int | None) -> RunState | FinishedRun:
    run = table.find(workflow_id, ordinal)
    if run is None:
        raise _not_found(table, workflow_id, ordinal)
    return run


def _not_found(table: RunTable, workflow_id: str, ordinal: int | None) -> RunNotFound:
    """Return the error for a run that is not there, with who has deleted it."""
    error = not_found(table, workflow_id, ordinal)
    if not error.gone:
        return error
    run = f"{workflow_id}/{error.gone}"
    (entries,) = audit_trail.find_entries(
        table, "run", [audit_trail.subject_of("run", run)]
    ).values()
    events = audit_trail.events_of(entries, table.codec.cipher, read_corrections(table))
    return audit_trail.with_deletion(error, run, events)


def _with_dismissals(table: RunTable, info: RunInfo) -> RunInfo:
    """Add to the description of a failed run who has dismissed it."""
    if info.status is not RunStatus.FAILED:
        return info
    subject = audit_trail.subject_of("dismissal", f"{info.id}/{info.ordinal}")
    entries = audit_trail.find_entries(table, "dismissal", [subject])[subject]
    events = audit_trail.events_of(entries, table.codec.cipher, read_corrections(table))
    return audit_trail.with_dismissals(info, events)


def _read_items(table: RunTable, request: requests.ReadItemsRequest) -> ItemPage:
    """Answer without a wait, because nothing writes to the directory."""
    try:
        return opened(find_items(table, request), table, request)
    except MissingRun as missing:
        raise _not_found(table, request.workflow_id, missing.ordinal) from None


def _describe(table: RunTable, request: requests.ShowRequest) -> tuple[RunInfo, list[JournalEntry]]:
    run = _find(table, request.workflow_id, request.ordinal)
    corrections = read_corrections(table)
    entries: list[JournalEntry] = []
    if request.with_journal:
        entries = journal(run, full_inputs=request.full_inputs, corrections=corrections)
    return describe(run, table=table, corrections=corrections), entries

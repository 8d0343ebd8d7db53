"""Answer the web UI's requests from the files of a directory that no process has open."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from msgspec.structs import astuple

from fusee.api.requests import JournalPageRequest, ListRunsRequest, StatusCountsRequest
from fusee.base.errors import EngineStopped
from fusee.engine.lookup import not_found
from fusee.engine.reports.journal_reader import JournalReader
from fusee.engine.reports.list_types import ListRequest
from fusee.offline.directory import read_superblock
from fusee.offline.runs import OfflineDirectory
from fusee.store.search.executor import SearchExecutor

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.api.requests import Request
    from fusee.engine.reports.page_types import JournalPage
    from fusee.offline.runs import OfflineRuns
    from fusee.record.encryption.cipher import Cipher


class ClosedDirectory:
    """Reads a directory once, and again after an engine has opened it. Use it from one thread."""

    def __init__(self, path: Path, cipher: Cipher | None) -> None:
        self._path = path
        self._cipher = cipher
        self._files = OfflineDirectory(path, cipher)
        self._journals = JournalReader()
        self._version: tuple[bytes, int] | None = None

    def answer(self, request: Request[Any]) -> Any:
        """Return the result of a request. Raises `EngineStopped` if it needs an engine."""
        # Inside `OfflineDirectory.ask`, this error would be taken for damage to the store.
        if not isinstance(request, ListRunsRequest | StatusCountsRequest | JournalPageRequest):
            raise EngineStopped(
                f"no process has {self._path} open, and this needs a running engine"
            )
        superblock = read_superblock(self._path)
        version = superblock.group_id, superblock.boot_count
        if version != self._version:
            self._files, self._version = OfflineDirectory(self._path, self._cipher), version
            self._journals.clear()
        return self._files.ask(lambda runs: self._answer(runs, request))

    def _answer(
        self, runs: OfflineRuns, request: ListRunsRequest | StatusCountsRequest | JournalPageRequest
    ) -> Any:
        search, now_us = SearchExecutor(runs.store.connection), time.time_ns() // 1000
        match request:
            case ListRunsRequest():
                return search.find(ListRequest(*astuple(request)), {}, now_us)
            case StatusCountsRequest():
                return search.count_statuses(request.query, request.up_to, {}, now_us)
            case JournalPageRequest():
                return self._page(runs, request, now_us)

    def _page(self, runs: OfflineRuns, request: JournalPageRequest, now_us: int) -> JournalPage:
        journals, table = self._journals, runs.table
        run = journals.find(table, request.workflow_id, request.ordinal, hides_data=False)
        if run is None:
            raise not_found(table, request.workflow_id, request.ordinal)
        while not journals.advance(run, hides_data=False):
            pass
        return journals.page(run, request.first, request.limit, None, now_us, hides_data=False)

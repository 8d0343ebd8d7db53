"""Answer the questions of `fusee runs` from the files, when no process has the directory open."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Generic, TypeVar

import msgspec

from fusee.admin.messages import (
    RunReply,
    TreeReply,
)
from fusee.cli.key_option import command_cipher
from fusee.engine.lookup import not_found
from fusee.engine.reports.describe import RunStatus, describe, journal
from fusee.engine.reports.list_types import ListRequest, RunCount, RunPage
from fusee.engine.reports.tree import grow
from fusee.engine.run_state import records_of
from fusee.journal.history import build_history
from fusee.offline.runs import OfflineDirectory, OfflineRuns
from fusee.store.search.executor import SearchExecutor

if TYPE_CHECKING:
    from fusee.engine.run_state import FinishedRun, RunState
    from fusee.engine.run_table import RunTable

A = TypeVar("A")


class FromFiles(msgspec.Struct, Generic[A], frozen=True):
    """An answer that was read from the files, with warnings about them for the operator."""

    answer: A
    reports: tuple[str, ...]


class OfflineSearch:
    """Lists and counts the runs of a closed directory.

    Only a running engine knows which runs are held.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = OfflineDirectory(directory)
        self.reports: tuple[str, ...] = ()
        """Warnings for the operator about the files."""

    def find(self, wanted: ListRequest) -> RunPage:
        """Return one page of a list. Raises `BadQuery`."""
        return self._ask(lambda finder: finder.find(wanted, {}, time.time_ns() // 1000))

    def count(self, query: str) -> RunCount:
        """Count runs. Raises `BadQuery`."""
        return self._ask(
            lambda finder: finder.count(ListRequest(query), {}, time.time_ns() // 1000)
        )

    def _ask(self, ask: Callable[[SearchExecutor], A]) -> A:
        def find(found: OfflineRuns) -> A:
            self.reports = found.reports
            return ask(SearchExecutor(found.store.connection))

        return self._directory.ask(find)


def show_files(
    directory: Path, workflow_id: str, ordinal: int | None, *, full_inputs: bool
) -> FromFiles[RunReply]:
    """Describe a run of a closed directory. Raises `RunNotFound`."""

    def show(table: RunTable, run: RunState | FinishedRun) -> RunReply:
        info = describe(run)
        is_completed = info.status == RunStatus.COMPLETED
        closed = build_history(records_of(run)).closed if is_completed else None
        result = None if closed is None else closed.payload
        return RunReply(info, journal(run, full_inputs=full_inputs), result)

    return _read_run(directory, workflow_id, ordinal, show)


def tree_files(directory: Path, workflow_id: str, ordinal: int | None) -> FromFiles[TreeReply]:
    """Return the tree of runs linked to a run of a closed directory. Raises `RunNotFound`."""
    return _read_run(directory, workflow_id, ordinal, _build_tree)


def _read_run(
    directory: Path,
    workflow_id: str,
    ordinal: int | None,
    read: Callable[[RunTable, RunState | FinishedRun], A],
) -> FromFiles[A]:
    def ask(found: OfflineRuns) -> FromFiles[A]:
        table = found.table
        run = table.find(workflow_id, ordinal)
        if run is None:
            raise not_found(table, workflow_id, ordinal)
        return FromFiles(read(table, run), found.reports)

    return OfflineDirectory(directory, command_cipher()).ask(ask)


def _build_tree(table: RunTable, root: RunState | FinishedRun) -> TreeReply:
    growing = grow(describe(root))
    try:
        wanted = next(growing)
        while True:
            run = table.find(*wanted)
            wanted = growing.send(None if run is None else describe(run))
    except StopIteration as grown:
        return TreeReply(grown.value)

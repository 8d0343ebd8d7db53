"""Compare a store's answers with the expected state after its last batch."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.checksum import shard_of
from fusee.base.format_levels import FormatLevel
from fusee.base.limits import SHARD_COUNT
from fusee.engine.runs.run_index import Due
from fusee.store.reader import Reader
from sim.store.run_log import request_of

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from sim.store.run_log import ExpectedRun, RunLog

ALL = 1 << 30
LATEST_US = 1 << 62


def untrue(index: Reader, log: RunLog) -> Iterator[str]:
    """Yield a sentence for each wrong answer of a store that has applied a whole log."""
    runs = log.runs
    page = index.page(0, ALL)
    if {(run.workflow_id, run.ordinal) for _, run in page} != set(runs):
        yield f"the store has {len(page)} runs, there are {len(runs)}"
        return
    begun = [runs[run.workflow_id, run.ordinal].started for _, run in page]
    if begun != sorted(begun):
        yield "runs are not numbered as they began"
    for (name, ordinal), known in runs.items():
        run = index.find(name, ordinal)
        if run is None or run.journal != known.journal:
            yield f"run {name}/{ordinal} has another journal"
        elif (run.closed_status is None) is bool(known.closed_us):
            yield f"run {name}/{ordinal} is taken for {run.closed_status}"
        if (row := index.row(name, ordinal)) and row.is_superseded != known.is_superseded:
            yield f"run {name}/{ordinal} has is_superseded={row.is_superseded}"
        yield from _untrue_of_items(index, name, ordinal, known)
        if index.ordinal_of(name, request_of(name, ordinal)) != ordinal:
            yield f"the request of run {name}/{ordinal} is not known"
    for name, ordinal in log.ordinals.items():
        if index.last_ordinal(name) != ordinal:
            yield f"the last ordinal of {name} is {index.last_ordinal(name)}, not {ordinal}"
    yield from _untrue_of_open_runs(index, log)


def _untrue_of_items(index: Reader, name: str, ordinal: int, known: ExpectedRun) -> Iterator[str]:
    items = index.items
    totals = items and items.totals(name, ordinal)
    if (totals.count if totals else 0) != known.entry_count:
        yield f"run {name}/{ordinal} has {known.entry_count} entries, and not {totals}"
    elif items is not None:
        for skipped, (before, _) in enumerate(known.item_groups):
            if list(items.groups(name, ordinal, before)) != known.item_groups[skipped:]:
                yield f"run {name}/{ordinal} has other items after the first {before}"


def _untrue_of_open_runs(index: Reader, log: RunLog) -> Iterator[str]:
    is_open = {key: known for key, known in log.runs.items() if not known.closed_us}
    if index.open_count != len(is_open):
        yield f"{index.open_count} runs are said to be open, {len(is_open)} are"
    awake = {(name, ordinal) for _, name, ordinal in index.awake(0, ALL)}
    sending = {key for key, known in log.runs.items() if known.is_sending}
    if awake != sending | {key for key, known in is_open.items() if not known.is_parked}:
        yield "other runs are awake"
    due = sorted(
        Due(known.due_us, shard_of(key[0], SHARD_COUNT), *key)
        for key, known in is_open.items()
        if known.due_us
    )
    if index.due(None, LATEST_US, ALL) != due:
        yield "other runs are due"


def unfindable(connection: sqlite3.Connection, log: RunLog) -> Iterator[str]:
    """Yield a sentence if lists would find other runs than those that have said so."""
    wanted = sorted(
        (*key, name, value.kind, value.value)
        for key, known in log.runs.items()
        for name, value in known.attributes.items()
    )
    asked = (
        "SELECT id, ordinal, key, kind, value FROM attributes LEFT JOIN runs USING (number)"
        " ORDER BY id, ordinal, key"
    )
    found = connection.execute(asked).fetchall()
    if found != wanted:
        yield f"runs are found by {found}, and have {wanted}"


def leftovers(connection: sqlite3.Connection) -> Iterator[str]:
    """Yield a sentence if something is left of runs that are gone."""
    for table in ("chunks", "streams", "item_pieces"):
        asked = f"SELECT count(*) FROM {table} WHERE number NOT IN (SELECT number FROM runs)"
        (count,) = connection.execute(asked).fetchone()
        if count:
            yield f"{count} rows of {table} belong to no run"


def saved_bytes(connection: sqlite3.Connection) -> int:
    """Return how many bytes of the journals compression has saved."""
    asked = (
        "SELECT total(journal_bytes - length(head)) - (SELECT total(length(data)) FROM chunks)"
        " FROM runs"
    )
    return int(connection.execute(asked).fetchone()[0])


def too_new(connection: sqlite3.Connection, log: RunLog) -> Iterator[str]:
    """Yield a sentence if a release of the log's format level could not read the store."""
    if log.format_level < FormatLevel.COMPRESSED_CHUNKS and saved_bytes(connection) > 0:
        yield f"chunks are compressed at format level {log.format_level} (RS-40)"

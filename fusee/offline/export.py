"""Write a sample of a directory's runs as a new directory, for replay tests.

Runs are grouped by workflow, version and the position that they reached. The sample takes the
newest run of each group, then the second newest, and so on. Workflows take turns, so that one with
many positions does not crowd out the others.
"""

import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from heapq import heappush, heappushpop
from itertools import chain, islice, zip_longest
from typing import NamedTuple
lazy from pathlib import Path

import msgspec

from fusee.engine.encryption.policy import unreadable_error
from fusee.engine.encryption.stored_keys import item_groups, key_ids_of
from fusee.engine.runs.inherited_signals import lacks_signals
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.runs.run_table import CLOCK_ID, ENCRYPTION_MARKER, RunTable
from fusee.log.superblock import Origin
from fusee.offline.clone import copy_store
from fusee.offline.runs import OfflineDirectory, OfflineRuns
from fusee.record.encryption.turns import UnreadableTurn
from fusee.record.group import encode_records, group_head
from fusee.record.kinds import Drawn, Scheduled
lazy from fusee.record.encryption.cipher import Cipher


class ExportResult(msgspec.Struct, frozen=True):
    """A summary of an exported sample.

    `workflows` counts the runs by workflow name and version. `commit_op` is the batch of the
    source's log as of which the runs were copied.
    """

    directory: str
    workflows: dict[str, int]
    closed: int
    open: int
    commit_op: int
    key_ids: list[str] = []
    """The encryption keys that are needed to read the copy."""


def export_sample(
    source: Path, target: Path, runs_max: int, cipher: Cipher | None = None
) -> ExportResult:
    """Write a sample of the runs in `source` to the new directory `target`.

    Encrypted data stays encrypted, unless there is a `cipher` to decrypt it with.

    The source is only read, and an engine may have it open. Raises `KeyMissing`, and the errors of
    `OfflineDirectory.ask` and `create_directory`.
    """

    def copy(found: OfflineRuns) -> tuple[list[RunSummary], int, set[str]]:
        chosen = choose(_standing_alone(found.table), runs_max)
        keys = {(run.workflow_id, run.ordinal) for run in chosen}
        key_ids: set[str] = set()
        table = found.table
        decrypter = _Decrypter(table)
        for key in keys:
            if cipher is None:
                key_ids.update(filter(None, key_ids_of(table, _find(table, *key))))
            else:  # A missing key must fail before anything is written.
                decrypter.turns(*key)
                for group in item_groups(table, *key):
                    decrypter.items(*key, group)
        if cipher is None:
            keys.add((ENCRYPTION_MARKER, 1))  # An engine without the key must not write there.
        keys.add((CLOCK_ID, table.last_ordinal(CLOCK_ID)))  # The runs' times depend on it.
        superblock = found.superblock
        origin = Origin("exported", time.time_ns() // 1000, superblock.group_id)
        copy_store(
            target,
            found.store,
            origin,
            superblock.shard_count,
            keys,
            format_level=superblock.format_level,
            rewriter=None if cipher is None else decrypter,
        )
        return chosen, found.store.state.applied_op, key_ids

    chosen, commit_op, key_ids = OfflineDirectory(source, cipher).ask(copy)
    workflows = Counter(f"{run.workflow}@{run.version}" for run in chosen)
    open_count = sum(run.is_open for run in chosen)
    return ExportResult(
        str(target),
        dict(workflows),
        len(chosen) - open_count,
        open_count,
        commit_op,
        sorted(key_ids),
    )


def _find(table: RunTable, workflow_id: str, ordinal: int) -> RunState | FinishedRun:
    run = table.find(workflow_id, ordinal)
    assert run is not None, "it was chosen from this store"
    return run


class _Decrypter:
    """A `Rewriter` that decrypts. It raises `KeyMissing` or `DecodeError` if it cannot."""

    def __init__(self, table: RunTable) -> None:
        self._table = table

    def turns(self, workflow_id: str, ordinal: int) -> bytes:
        run = _find(self._table, workflow_id, ordinal)
        try:
            return b"".join(map(encode_records, records_of(run, strict=True)))
        except UnreadableTurn as error:
            raise unreadable_error(run, error.unreadable) from None

    def items(self, workflow_id: str, ordinal: int, group: bytes) -> bytes:
        head = group_head(workflow_id, ordinal)
        try:
            return encode_records(self._table.codec.decode(head, group, strict=True))
        except UnreadableTurn as error:
            run = _find(self._table, workflow_id, ordinal)
            raise unreadable_error(run, error.unreadable) from None


def _standing_alone(table: RunTable) -> Iterator[RunState | FinishedRun]:
    """Yield all runs except the open ones that still need earlier runs for signals (CN-3)."""
    for run in table.all():
        if run.closed_status is not None or not lacks_signals(run):
            yield run


class RunSummary(NamedTuple):
    """The facts kept about a run during selection, because all journals would not fit in memory."""

    at_us: int
    workflow_id: str
    ordinal: int
    workflow: str
    version: str
    is_open: bool


def choose(runs: Iterable[RunState | FinishedRun], runs_max: int) -> list[RunSummary]:
    """Return a varied sample: the newest runs of each workflow, version and position first."""
    alike: defaultdict[tuple[str, str, int], list[RunSummary]] = defaultdict(list)
    for run in runs:
        started = run.facts()
        names = started.workflow, started.version
        is_open = run.closed_status is None
        seen = RunSummary(started.at_us, run.workflow_id, run.ordinal, *names, is_open)
        newest = alike[*names, _position(run)]
        if len(newest) < runs_max:
            heappush(newest, seen)
        else:
            heappushpop(newest, seen)
    ranks = zip_longest(*(sorted(alike[key], reverse=True) for key in sorted(alike)))
    return list(islice(chain.from_iterable(map(_in_turns, ranks)), runs_max))


def _in_turns(runs: Iterable[RunSummary | None]) -> Iterator[RunSummary]:
    """Return the newest run of each workflow and version, then the next of each."""
    of_code: defaultdict[tuple[str, str], list[RunSummary]] = defaultdict(list)
    for run in sorted(filter(None, runs), reverse=True):
        of_code[run.workflow, run.version].append(run)
    return filter(None, chain.from_iterable(zip_longest(*of_code.values())))


def _position(run: RunState | FinishedRun) -> int:
    """Return how many operations the code of a run has called."""
    records = chain.from_iterable(records_of(run))
    return sum(isinstance(record, Scheduled | Drawn) for record in records)

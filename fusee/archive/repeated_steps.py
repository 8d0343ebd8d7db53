"""List the steps that may run again after a restore.

A step of an open run that has no outcome at the restored point runs again, with the same key and
input. A step that the archive shows after that point is forgotten. The restored engine may issue
its key again, possibly for another input or another step. The start function of a completion counts
as a step. Read-only steps are left out. So are children and messages between runs: both of their
ends go back to the same point, and the steps that they cause are listed.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing
from itertools import chain
from typing import Literal
lazy from pathlib import Path

import msgspec

from fusee.archive.errors import ArchiveDamaged
from fusee.io.disk.write_methods import sync_file
from fusee.log.batch import DATA, Batch, sections
from fusee.record.group import decode_journal, decode_records, decode_section, join_journal
from fusee.record.kinds import (
    OP_TRAITS,
    SCHEDULED_READ_ONLY,
    Completed,
    CompletionStarted,
    OpKind,
    Reset,
    Scheduled,
    StoredRecord,
)
from fusee.store.rows import journals_of
lazy from fusee.archive.head import Head, Position
lazy from fusee.archive.layout import Archive
lazy from fusee.archive.progress import Progress
lazy from fusee.store.database import Database

FILE = "repeated-steps.jsonl"
"""The complete list, in the restored directory."""
SAMPLE_MAX = 20
_OPEN_RUNS = "SELECT * FROM runs WHERE status = 0 AND number > ? ORDER BY number LIMIT 500"
_Resets = dict[tuple[str, int], Reset]
"""By workflow ID and ordinal, the record of each run that a reset or a retry has started."""


class RepeatedStep(msgspec.Struct, frozen=True):
    """A step with effects whose idempotency key may be used again."""

    key: str
    step: str
    state: Literal["pending", "forgotten"]
    kind: str
    """Either "step", or "completion" for a start function."""


class RepeatedSteps(msgspec.Struct):
    """A summary of the list."""

    pending: int = 0
    forgotten: int = 0
    sample: list[RepeatedStep] = []
    """The first steps of the list."""
    damage: str = ""
    """The damaged object after the restored point at which the list ends early, if any."""


def write_repeated_steps(
    directory: Path,
    store: Database,
    archive: Archive,
    head: Head,
    segment: int,
    at: Position,
    progress: Progress,
) -> RepeatedSteps:
    """Write the list for a store that was restored up to `at`. Later batches begin in `segment`."""
    summary = RepeatedSteps()
    resets: _Resets = {}
    steps = chain(_pending(store, resets), _forgotten(archive, head, segment, at, resets, progress))
    with open(directory / FILE, "wb") as file:
        try:
            for step in steps:
                file.write(msgspec.json.encode(step) + b"\n")
                summary.pending += step.state == "pending"
                summary.forgotten += step.state == "forgotten"
                if len(summary.sample) < SAMPLE_MAX:
                    summary.sample.append(step)
        except ArchiveDamaged as error:  # The damage may be the very reason for this point.
            summary.damage = str(error)
        file.flush()
        sync_file(file.fileno())
    return summary


def _pending(store: Database, resets: _Resets) -> Iterator[RepeatedStep]:
    number, is_more = 0, True
    while is_more:
        is_more = False
        for row, turns in journals_of(store.connection, _OPEN_RUNS, (number,)):
            number, is_more = row.number, True
            records = list(chain.from_iterable(decode_journal(join_journal(row.turns, turns))))
            ended = {record.position for record in records if isinstance(record, Completed)}
            # A start function that has returned runs again only in the run that follows a reset.
            ended.update(
                record.position
                for record in records
                if isinstance(record, CompletionStarted) and record.ordinal == row.ordinal
            )
            reset = _reset_of((row.id, row.ordinal), records, resets)
            for step in _steps_in(records):
                if step.position not in ended:
                    yield _listed(row.id, row.ordinal, reset, step, "pending")


def _forgotten(
    archive: Archive, head: Head, segment: int, at: Position, resets: _Resets, progress: Progress
) -> Iterator[RepeatedStep]:
    for base, end in head.ranges():
        first, after = (segment, at) if base.at.op <= at.op else (base.segment, base.at)
        if after.op >= end.op:
            continue
        with closing(archive.read_log(first, head.segment, after, end)) as log:
            for _, batches in log:
                for batch in batches:
                    yield from _scheduled_in(batch, resets)
                progress("later steps", batches[-1].op - at.op, head.end.op - at.op)
    archive.check_last_segment(head)


def _scheduled_in(batch: Batch, resets: _Resets) -> Iterator[RepeatedStep]:
    if batch.kind != DATA:
        return
    for _, section in sections(batch):
        for group in decode_section(section):
            records = decode_records(group.records)
            reset = _reset_of((group.workflow_id, group.ordinal), records, resets)
            for step in _steps_in(records):
                # A copy keeps the key of its original. A start function may be called again.
                if reset is None or step.position >= reset.position or step.op != OpKind.STEP:
                    yield _listed(group.workflow_id, group.ordinal, reset, step, "forgotten")


def _steps_in(records: Iterable[StoredRecord]) -> Iterator[Scheduled]:
    calls = (record for record in records if isinstance(record, Scheduled))
    kinds = OpKind.STEP, OpKind.COMPLETION
    return (call for call in calls if call.op in kinds and not call.flags & SCHEDULED_READ_ONLY)


def _reset_of(
    run: tuple[str, int], records: Iterable[StoredRecord], resets: _Resets
) -> Reset | None:
    """Return the `Reset` of a run, from these records or from earlier ones."""
    resets.update((run, record) for record in records if isinstance(record, Reset))
    return resets.get(run)


def _listed(
    workflow_id: str,
    ordinal: int,
    reset: Reset | None,
    step: Scheduled,
    state: Literal["pending", "forgotten"],
) -> RepeatedStep:
    if reset is not None and step.op == OpKind.STEP:  # Its key may name an earlier run (RE-4).
        ordinal = next(of for first, of in reversed(reset.keys) if first <= step.position)
    key = f"{workflow_id}/{ordinal}/{step.position}"
    return RepeatedStep(key, step.name, state, OP_TRAITS[step.op].label)

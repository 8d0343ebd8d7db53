"""List the steps that may run again after a restore.

A step of an open run that has no outcome at the restored point runs again, with the same key and
input. A step that the archive shows after that point is forgotten. The restored engine may issue
its key again, possibly for another input or another step. Read-only steps are left out.
"""

from __future__ import annotations

from contextlib import closing
from itertools import chain
from typing import TYPE_CHECKING, Literal

import msgspec

from fusee.archive.errors import ArchiveDamaged
from fusee.io.disk.write_methods import sync_file
from fusee.log.batch import DATA, sections
from fusee.record.group import decode_journal, decode_records, decode_section, join_journal
from fusee.record.kinds import SCHEDULED_READ_ONLY, Completed, OpKind, Scheduled
from fusee.store.rows import journals_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from fusee.archive.head import Head, Position
    from fusee.archive.layout import Archive
    from fusee.archive.progress import Progress
    from fusee.log.batch import Batch
    from fusee.record.kinds import StoredRecord
    from fusee.store.database import Database

FILE = "repeated-steps.jsonl"
"""The complete list, in the restored directory."""
SAMPLE_MAX = 20
_OPEN_RUNS = "SELECT * FROM runs WHERE status = 0 AND number > ? ORDER BY number LIMIT 500"


class RepeatedStep(msgspec.Struct, frozen=True):
    """A step with effects whose idempotency key may be used again."""

    key: str
    step: str
    state: Literal["pending", "forgotten"]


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
    steps = chain(_pending(store), _forgotten(archive, head, segment, at, progress))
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


def _pending(store: Database) -> Iterator[RepeatedStep]:
    number, is_more = 0, True
    while is_more:
        is_more = False
        for row, turns in journals_of(store.connection, _OPEN_RUNS, (number,)):
            number, is_more = row.number, True
            records = list(chain.from_iterable(decode_journal(join_journal(row.turns, turns))))
            ended = {record.position for record in records if isinstance(record, Completed)}
            for step in _steps_in(records):
                if step.position not in ended:
                    key = f"{row.id}/{row.ordinal}/{step.position}"
                    yield RepeatedStep(key, step.name, "pending")


def _forgotten(
    archive: Archive, head: Head, segment: int, at: Position, progress: Progress
) -> Iterator[RepeatedStep]:
    for base, end in head.ranges():
        first, after = (segment, at) if base.at.op <= at.op else (base.segment, base.at)
        if after.op >= end.op:
            continue
        with closing(archive.read_log(first, head.segment, after, end)) as log:
            for _, batches in log:
                for batch in batches:
                    yield from _scheduled_in(batch)
                progress("later steps", batches[-1].op - at.op, head.end.op - at.op)


def _scheduled_in(batch: Batch) -> Iterator[RepeatedStep]:
    if batch.kind != DATA:
        return
    for _, section in sections(batch):
        for group in decode_section(section):
            for step in _steps_in(decode_records(group.records)):
                key = f"{group.workflow_id}/{group.ordinal}/{step.position}"
                yield RepeatedStep(key, step.name, "forgotten")


def _steps_in(records: Iterable[StoredRecord]) -> Iterator[Scheduled]:
    calls = (record for record in records if isinstance(record, Scheduled))
    return (c for c in calls if c.op == OpKind.STEP and not c.flags & SCHEDULED_READ_ONLY)

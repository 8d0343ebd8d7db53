"""Find the corrections of group time in the directories of a group that has stopped (TM-4)."""

from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.errors import DirectoryRefused, RunStoreDamaged
from fusee.base.format_levels import FormatLevel
from fusee.engine.runs.hidden_runs import read_corrections
from fusee.engine.runs.run_table import CLOCK_ID
from fusee.log.batch import DATA, Batch, sections
from fusee.offline.runs import OfflineRuns
from fusee.record.group import decode_records, decode_section
from fusee.record.kinds import ClockCorrected
from fusee.store.read_only_copy import open_copy
lazy from fusee.io.wal.read_only import ReadOnlyLog

_CLOCK_ID = CLOCK_ID.encode()


def find_corrections(remains: Mapping[str, ReadOnlyLog], best: str) -> ClockCorrections | None:
    """Return the corrections that belong to the log of the directory `best`.

    `remains` has the logs by directory. The other directories stand in for a damaged batch or run
    store. Return None if the log was trimmed, has no correction, and no run store can be read.
    """
    log = remains[best]
    if max(one.superblock.format_level for one in remains.values()) < FormatLevel.CLOCK_CORRECTIONS:
        return NO_CORRECTIONS
    others = {path: one for path, one in remains.items() if path != best}
    # Each record repeats the earlier corrections, so only the last one counts.
    if logged := [one for batch in log.batches(list(others.values())) for one in _logged(batch)]:
        return logged[-1]
    if not log.begin.op:
        return NO_CORRECTIONS
    for path, owner in {best: log, **others}.items():
        with (
            suppress(DirectoryRefused, RunStoreDamaged, OSError),
            closing(open_copy(Path(path), owner.superblock, log.begin.op)) as store,
        ):
            return read_corrections(OfflineRuns(owner.superblock, store).table)
    return None


def _logged(batch: Batch) -> Iterator[ClockCorrections]:
    if batch.kind != DATA or _CLOCK_ID not in bytes(batch.data):
        return
    for _, content in sections(batch):
        for group in decode_section(content):
            if group.workflow_id == CLOCK_ID and group.is_turn:
                records = decode_records(group.records)
                yield from (one.corrections for one in records if isinstance(one, ClockCorrected))

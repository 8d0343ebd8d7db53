"""How an engine handles a log that replicas of a later release also write (K-4)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from fusee.base.checksum import NO_HASH
from fusee.base.errors import DirectoryRefused
from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.fold import Fold, StoreState
from fusee.engine.projection.recovery import Recovery
from fusee.engine.residency.timer_index import TimerIndex
from fusee.log.batch import BatchKind, build_batch
from fusee.record.group import STARTS, encode_group, encode_records, encode_section
from fusee.record.kinds import Started

if TYPE_CHECKING:
    from fusee.log.batch import Batch

GROUP_ID = bytes(16)


def batch(op: int, section: bytes, kind: BatchKind = BatchKind.DATA) -> Batch:
    return build_batch(
        group_id=GROUP_ID,
        epoch=1,
        view=1,
        op=op,
        prev=NO_HASH,
        commit_op=0,
        ts_us=1,
        sections=[(0, section)],
        kind=kind,
    )


def turn(marks: int, *records: Any) -> bytes:
    return encode_section([encode_group("a", 1, marks, encode_records(records))])


def test_a_mark_of_the_log_may_say_what_only_later_releases_read() -> None:
    mark = batch(1, b"records of kind 12 follow", BatchKind.CHECKPOINT_MARK)
    recovery, fold = Recovery(SHARD_COUNT, TimerIndex()), Fold(StoreState(GROUP_ID))

    recovery.apply(mark)
    fold.add([mark])

    assert recovery.op == fold.state.applied_op == 1


def test_a_record_of_a_later_release_is_not_skipped_where_its_run_is_not_read_yet() -> None:
    dues = TimerIndex()
    recovery = Recovery(SHARD_COUNT, dues)
    recovery.apply(batch(1, turn(STARTS, Started("w", "1", b"", b"", 1))))
    dues.begin([recovery.table.open_run("a", 1)])

    with pytest.raises(DirectoryRefused, match="batch 2 holds what only a later release can read"):
        recovery.apply(batch(2, turn(0, (120, 1))))

    assert recovery.op == 1

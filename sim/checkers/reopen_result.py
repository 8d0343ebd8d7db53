"""Compare the result of an opening with the oracle's forecast and the acknowledged batches.

Each check returns one message per violation.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.superblock import UncertainOps

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.io.wal.standalone import RecoveryReport
    from fusee.log.batch import Batch
    from fusee.log.superblock import Superblock
    from sim.checkers.recovery_oracle import Forecast


def check_refused(forecast: Forecast, error: BaseException) -> list[str]:
    """Check an opening that refused."""
    if forecast.must_refuse or forecast.may_refuse:
        return []
    return [f"opening was refused without cause: {error}"]


def check_opened(
    forecast: Forecast,
    recovered: RecoveryReport,
    found: Sequence[Batch],
    known: Sequence[Batch],
    seq_max: int,
) -> list[str]:
    """Check an opening that succeeded.

    `known` lists every batch that was written to this log, from op 1: the acknowledged ones, then
    one that was in flight. `seq_max` is the highest local_seq written.
    """
    if forecast.must_refuse:
        return [f"opened, though {forecast.must_refuse}"]
    base_op = recovered.superblock.base.op
    return [
        *_check_batches(found, known, base_op),
        *_check_head(forecast, recovered, base_op + len(found)),
        *_check_superblock(forecast, recovered, seq_max),
    ]


def _check_batches(found: Sequence[Batch], known: Sequence[Batch], base_op: int) -> list[str]:
    """Check that the recovered batches are the written ones, in order and byte for byte."""
    for op, batch in enumerate(found, start=base_op + 1):
        if batch.op != op:
            return [f"batch {batch.op} was handed out where {op} comes next"]
        if op > len(known) or batch.data != known[op - 1].data:
            return [f"batch {op} differs from what was written"]
    return []


def _check_head(forecast: Forecast, recovered: RecoveryReport, head: int) -> list[str]:
    """Check that no acknowledged batch is gone, except damaged ones that were reported."""
    end = recovered.end
    if end.op != head:
        return [f"the log ends at op {end.op}, but handed out batches up to {head}"]
    if head < forecast.op_min:
        return [f"the log ends at op {head}, but all up to {forecast.op_min} is whole on the disk"]
    is_dropped = head < forecast.dropped_to
    if is_dropped and end.is_certain and not forecast.may_drop_silently:
        return [
            f"op {head + 1} was acknowledged and is damaged, and the log calls it never"
            f" acknowledged: case {end.case}, {end.reason}"
        ]
    if not end.is_certain and not recovered.reports:
        return [f"the end at op {head} is in doubt, and no report says so"]
    if forecast.must_be_certain and not end.is_certain:
        return [
            f"nothing is damaged, and the end at op {head} is in doubt: case {end.case},"
            f" {end.reason}"
        ]
    return []


def _check_superblock(forecast: Forecast, recovered: RecoveryReport, seq_max: int) -> list[str]:
    """Check that the superblock keeps its promises, and the new boot follows all earlier ones."""
    booted, end = recovered.superblock, recovered.end
    stored = forecast.stored
    assert stored is not None
    before = stored.superblock
    wrong: list[str] = []
    if promises(booted) != promises(before):
        wrong.append(f"the superblock promises {promises(booted)}, stored was {promises(before)}")
    if booted.segment_max < before.segment_max:
        wrong.append("a segment that was made is forgotten")
    if booted.boot_count != before.boot_count + 1:
        wrong.append(f"boot {booted.boot_count} follows boot {before.boot_count}")
    if booted.seq_floor <= max(seq_max, before.seq_floor):
        wrong.append(f"the boot starts at {booted.seq_floor}, but {seq_max} was written before")
    if booted.ts_us < max(before.ts_us, end.ts_us):
        wrong.append("group time went back")
    unknown = before.unknown if before.unknown and before.unknown.last_op > end.op else None
    if not end.is_certain:
        # An earlier doubt about a later batch remains.
        older_op = unknown.last_op if unknown is not None and unknown.last_op > end.op + 1 else 0
        unknown = UncertainOps(end.op + 1, before.log_view, older_op)
    if booted.unknown != unknown:
        wrong.append(f"noted as uncertain is {booted.unknown}, but it is {unknown}")
    return wrong


def promises(superblock: Superblock) -> tuple[object, ...]:
    """Return the superblock fields that an opening must not change."""
    return (
        superblock.group_id,
        superblock.incarnation,
        superblock.base,
        superblock.view,
        superblock.log_view,
        superblock.vouch,
        superblock.checkpoint,
        superblock.commit_hint,
    )

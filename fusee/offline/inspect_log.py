"""Verify and describe a directory's log, without locking or changing it."""

from collections.abc import Sequence
from contextlib import closing
from functools import partial
lazy from pathlib import Path

import msgspec

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused, EngineError
from fusee.io.disk.directory import find_holder
from fusee.log import superblock as sb
from fusee.log.recovery.replica_scan import ReplicaScan
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.segment import SegmentHeader, segment_name, segment_number
from fusee.offline.directory import read_directory
from fusee.offline.runs import check_log_covers_store
from fusee.store.read_only_copy import open_copy
from fusee.store.validation import StoreRejected
lazy from fusee.io.disk.file_device import FileDevice
lazy from fusee.log.recovery.log_end import LogEnd
lazy from fusee.log.superblock import Superblock


class SegmentFacts(msgspec.Struct, frozen=True):
    """One file of the log. `begins_behind` is the op before its first batch, or None if unknown."""

    file: str
    size_bytes: int
    begins_behind: int | None


class LogFacts(msgspec.Struct, frozen=True):
    """A description of a log, from its base to its end.

    - `resume_op`: a standalone engine starts recovery after this batch, which the run store covers.
    - `store_op`: the op up to which the run store was last known to be durable.
    - `store_problem`: why the run store is unusable although the trimmed log needs it, or "".
    - `reports`: warnings for the operator.
    - `refusal`: why the log cannot be read beyond `head_op`, or "".
    """

    owner: str
    group_id: str
    boot_count: int
    view: int
    base_op: int
    head_op: int
    head_hash: str
    is_end_certain: bool
    resume_op: int
    store_op: int
    store_problem: str
    damaged_ops: list[int]
    segments: list[SegmentFacts]
    reports: list[str]
    refusal: str = ""


class LogUnreadable(EngineError):
    """A log cannot be read to its end. `reason` says why, and `facts` describes what was read."""

    def __init__(self, reason: EngineError, facts: LogFacts) -> None:
        super().__init__(str(reason))
        self.reason = reason
        self.facts = facts


def inspect_log(path: Path) -> LogFacts:
    """Read a log to its end, verifying every batch.

    Raises `LogUnreadable` and the errors of `read_directory`.
    """
    return read_directory(path, partial(_inspect, path))


def _inspect(path: Path, device: FileDevice, copies: Sequence[bytes | None]) -> LogFacts:
    stored = sb.choose(copies)
    superblock = stored.superblock
    bad = sb.damaged_copies(copies, stored)
    reports = [f"superblock: copies {bad} are bad; the next open rewrites them"] if bad else []
    if not superblock.boot_count and device.size(segment_name(superblock.base.segment)) < 0:
        return _facts(superblock, None, [], [], reports)  # Formatted, never used.
    scan: LogScan | None = None
    head_op, head_hash = superblock.base.op, superblock.base.hash
    try:
        if superblock.is_of_group:
            return _of_member(path, device, superblock, reports)
        scan = LogScan(device.read, device.files(), superblock)
        for batch in scan.batches():  # The scan verifies each batch.
            head_op, head_hash = batch.op, batch.hash
        reports += _rebuilding(path, superblock, superblock.base.op, scan.end)
    except (AcknowledgedDataLost, DirectoryRefused) as error:
        known = msgspec.structs.replace(
            _facts(superblock, None, _files(device, scan), [], reports),
            head_op=head_op,
            head_hash=head_hash.hex(),
            is_end_certain=False,
            refusal=str(error),
        )
        # Raise, so that `read_directory` retries if an engine was writing.
        raise LogUnreadable(error, known) from error
    segments = [_segment(start.header, start.base.op) for start in scan.starts]
    problem = _problem(path, superblock, superblock.base.op, scan.end.op)
    return _facts(superblock, scan.end, segments, [], reports, problem)


def _of_member(
    path: Path, device: FileDevice, superblock: Superblock, reports: list[str]
) -> LogFacts:
    member = ReplicaScan(device.read, device.files(), superblock)
    end = member.run()
    segments = [_segment(header, None) for header in member.headers]
    log = member.content.log
    begin_op = max(log.base.op, log.covered.op)
    reports += _rebuilding(path, superblock, begin_op, end)
    problem = _problem(path, superblock, begin_op, end.op)
    return _facts(superblock, end, segments, sorted(log.damaged), reports, problem)


def _files(device: FileDevice, scan: LogScan | None) -> list[SegmentFacts]:
    """Return all segment files, including those that the scan did not reach."""
    begins = {} if scan is None else {start.header.file: start.base.op for start in scan.starts}
    names = sorted(name for name in device.files() if segment_number(name) is not None)
    return [SegmentFacts(name, device.size(name), begins.get(name)) for name in names]


def _problem(path: Path, superblock: Superblock, begin_op: int, head_op: int) -> str:
    """Return why the log and the run store together do not hold all runs, or "" if they do."""
    if begin_op == 0:
        return ""
    try:
        with closing(open_copy(path, superblock, begin_op)) as store:
            applied_op = store.state.applied_op
    except DirectoryRefused as error:
        return str(error)
    if begin_op <= applied_op <= head_op:
        return ""
    return (
        f"the run store ends with batch {applied_op}, but the log holds batches {begin_op + 1} to"
        f" {head_op}. If this engine has no other replicas, restore both from one backup"
    )


def _rebuilding(path: Path, superblock: Superblock, begin_op: int, end: LogEnd) -> list[str]:
    """Return a warning if the next open will rebuild the run store from the log (RS-6).

    Raises `AcknowledgedDataLost` if the store proves that a standalone log has lost its end.
    """
    if begin_op or (superblock.is_of_group and not end.op):
        return []
    try:
        with closing(open_copy(path, superblock, begin_op)) as store:
            applied_op = store.state.applied_op
    except StoreRejected as refusal:
        if refusal.is_unwritten or not end.op:
            return []  # The store is simply filled from the log.
        # The full message assumes a trimmed log, so use only its reason.
        why = refusal.reason
    except DirectoryRefused as error:
        return [f"the run store was not checked: {error}"]
    else:
        # A running engine may have advanced the store since the log was read.
        if applied_op <= end.op or find_holder(path) is not None:
            return []
        if not superblock.is_of_group:
            check_log_covers_store(end, applied_op)
        why = f"it ends with batch {applied_op}, which the log does not have"
    return [f"the run store will be rebuilt from the log at the next open: {why}"]


def _segment(header: SegmentHeader, begins_behind: int | None) -> SegmentFacts:
    return SegmentFacts(header.file, header.size_bytes, begins_behind)


def _facts(
    superblock: Superblock,
    end: LogEnd | None,
    segments: list[SegmentFacts],
    damaged_ops: list[int],
    reports: list[str],
    store_problem: str = "",
) -> LogFacts:
    own = superblock.own
    if end is not None and end.report:
        reports.append(end.report)
    return LogFacts(
        owner=f"replica {own.name} of a group" if own is not None else "a lone engine",
        group_id=superblock.group_id.hex(),
        boot_count=superblock.boot_count,
        view=superblock.view,
        base_op=superblock.base.op,
        head_op=superblock.base.op if end is None else end.op,
        head_hash=(superblock.base.hash if end is None else end.hash).hex(),
        is_end_certain=end is None or end.is_certain,
        resume_op=superblock.base.op if superblock.resume is None else superblock.resume.op,
        store_op=superblock.checkpoint.op,
        store_problem=store_problem,
        damaged_ops=damaged_ops,
        segments=segments,
        reports=reports,
    )

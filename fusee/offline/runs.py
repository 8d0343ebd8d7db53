"""Read the runs of a directory without changing it.

- For a standalone engine, the runs come from a copy of the run store and the log's later batches.
- If that store is unusable and the log is untrimmed, a store is built in memory from the log.
- For a replica, only the run store is used, because its log's later batches may never commit.

The log is scanned by the same code as in recovery. So a torn last write is harmless, and lost data
raises an error that gives its position.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
lazy from pathlib import Path

import msgspec
from msgspec.structs import replace

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused, EngineError, RunStoreDamaged
from fusee.engine.runs.run_table import RunTable
from fusee.log import superblock as sb
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.segment import segment_name
from fusee.log.superblock import BatchId, Superblock
from fusee.offline.directory import read_directory
from fusee.store.catch_up import apply_missing_batches
from fusee.store.database import Database
from fusee.store.location import MemoryLocation
from fusee.store.read_only_copy import open_copy
from fusee.store.reader import Reader
from fusee.store.validation import open_database
lazy from fusee.io.disk.file_device import FileDevice
lazy from fusee.log.batch import Batch
lazy from fusee.log.recovery.log_end import LogEnd
lazy from fusee.record.encryption.cipher import Cipher


class OfflineRuns(msgspec.Struct, frozen=True):
    """The contents of a directory. `reports` holds warnings for the operator."""

    superblock: Superblock
    store: Database
    """A private, up-to-date copy of the run store."""
    reports: tuple[str, ...] = ()
    cipher: Cipher | None = None
    """Decrypts the data of the runs in `table`."""

    @property
    def table(self) -> RunTable:
        """The run table, which reads runs on demand."""
        index = Reader(self.store.connection, self.store.state)
        table = RunTable(self.superblock.shard_count, index)
        table.codec.cipher = self.cipher
        return table


class OfflineDirectory:
    """Answers questions about the runs of one directory."""

    def __init__(self, path: Path, cipher: Cipher | None = None) -> None:
        self._path = path
        self._cipher = cipher
        self._runs: OfflineRuns | None = None

    def ask[T](self, ask: Callable[[OfflineRuns], T]) -> T:
        """Return the result of `ask`, which is called again if it finds the store damaged.

        Raises the errors of `read_runs`, and `RunStoreDamaged` if the log cannot rebuild the store.
        """
        if self._runs is None:
            self._runs = replace(read_runs(self._path), cipher=self._cipher)
        try:
            return ask(self._runs)
        except DirectoryRefused:
            raise  # This concerns another directory, such as an export's target.
        except EngineError as error:
            if self._runs.superblock.base.op or self._runs.superblock.is_of_group:
                raise RunStoreDamaged(
                    f"{error}. The log no longer has the batches to rebuild the store. In a group,"
                    " read another replica's directory. If there is none, use a backup of the whole"
                    " directory"
                ) from error
            self._runs = replace(read_runs(self._path, trusts_store=False), cipher=self._cipher)
            return ask(self._runs)


def read_runs(path: Path, *, trusts_store: bool = True) -> OfflineRuns:
    """Return the runs of a directory. Without `trusts_store`, read only its untrimmed log.

    Raises `NoFuseeDirectory`, `DirectoryRefused`, `AcknowledgedDataLost`, and `DirectoryChanged` if
    an engine opened the directory meanwhile.
    """
    return read_directory(path, partial(_read, path, trusts_store))


def _read(
    path: Path, trusts_store: bool, device: FileDevice, copies: Sequence[bytes | None]
) -> OfflineRuns:
    stored = sb.choose(copies)
    superblock = stored.superblock
    bad = sb.damaged_copies(copies, stored)
    reports = [f"superblock: copies {bad} are bad; the next open rewrites them"] if bad else []
    if superblock.is_of_group:
        store = open_copy(path, superblock, superblock.base.op)
        known = f"a replica: its runs up to batch {store.state.applied_op}"
        return OfflineRuns(superblock, store, (*reports, f"{known}; other replicas may know more"))
    if trusts_store:
        try:
            store = open_copy(path, superblock, superblock.base.op)
            reports += _follow(store, device, superblock)
            return OfflineRuns(superblock, store, tuple(reports))
        except DirectoryRefused:
            if superblock.base.op:
                raise
    store = open_database(MemoryLocation(), superblock.group_id, base_op=0)
    reports += _follow(store, device, superblock)
    return OfflineRuns(superblock, store, tuple(reports))


def _follow(store: Database, device: FileDevice, superblock: Superblock) -> list[str]:
    """Apply the rest of the log to a store, and return any warnings about the log's end."""
    base, resume = superblock.base, superblock.resume
    if not superblock.boot_count and device.size(segment_name(base.segment)) < 0:
        return []  # Formatted, never used.
    if resume is not None and base.op < resume.op <= store.state.applied_op:
        base = resume  # Skip the segments that the store covers (RS-12).
    known = replace(superblock, base=base)
    scan = LogScan(device.read, device.files(), known)
    batches = _batches_through(scan, store.state.applied_op)
    apply_missing_batches(store, BatchId(base.op, base.hash), batches)
    return [scan.end.report] if scan.end.report else []


def _batches_through(scan: LogScan, stored_op: int) -> Iterator[Batch]:
    """Yield the batches of a log, then check that they reach the run store's last batch."""
    yield from scan.batches()
    check_log_covers_store(scan.end, stored_op)


def check_log_covers_store(end: LogEnd, stored_op: int) -> None:
    """Raise `AcknowledgedDataLost` if a standalone log ends before its run store's last batch.

    The store holds only committed batches, so it proves that the log has lost its end. An engine
    refuses such a directory too (RS-6).
    """
    if end.op < stored_op:
        raise AcknowledgedDataLost(
            f"the log ends with batch {end.op}, but the run store holds batches up to {stored_op}:"
            " the end of the log is lost. Check the disk, and restore the whole directory from one"
            " backup",
            (str(end.place),),
        )

"""Build directories whose log was trimmed, so that only the run store has their runs."""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING

from fusee.base.ids import OpNumber
from fusee.engine.projection.retention import Expired
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.bootstrap import create_group_from_log
from fusee.io.wal.files import read_superblock
from fusee.io.wal.standalone import StandaloneLog
from fusee.log.batch import BatchKind, build_batch
from fusee.log.segment import SEGMENT_SIZE_FIRST, SegmentSizes
from fusee.log.superblock import Member
from fusee.node.admin.bootstrap import make_initial_checkpoint
from fusee.store.location import FileLocation
from fusee.store.stores import StoreFiles
from fusee.store.validation import open_database
from tests.support.fakes.submitters import InlineSubmitter

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from fusee.log.superblock import Superblock


def trim(directory: Path, kept_bytes: int = 0) -> int:
    """Let go of all that the run store has; return the batch that the log begins behind then.

    One batch is left, a mark that fits the next segment only. With `kept_bytes` so much of the log
    stays, and an engine opens behind the same batch.
    """
    device = FileDevice(directory, candidate_methods()[-1], 0)
    log = StandaloneLog.open(
        device,
        submitter=InlineSubmitter(device),
        on_batch=lambda batch: None,
        now_us=0,
        sizes=SegmentSizes(next_bytes=2 * SEGMENT_SIZE_FIRST, kept_bytes=kept_bytes),
    ).log
    superblock, op, head_hash = log.superblock, log.head_op, log.head_hash
    store = open_database(FileLocation(directory), superblock.group_id, base_op=superblock.base.op)
    store.close()
    assert (store.state.applied_op, store.state.applied_hash) == (op, head_hash), "not closed"
    mark = build_batch(
        superblock.group_id,
        epoch=0,
        view=superblock.view,
        op=OpNumber(op + 1),
        prev=head_hash,
        commit_op=op,
        ts_us=store.state.ts_us,
        sections=[(0, Expired(store.state.ts_us).encode()), (1, bytes(SEGMENT_SIZE_FIRST))],
        kind=BatchKind.CHECKPOINT_MARK,
    )
    log.submit(mark, op, lambda error: None)
    log.settle(op, head_hash)
    log.submit_seal(log.durable_op, lambda error: None)
    device.close()
    return log.superblock.base.op


def killed(directory: Path, to: Path) -> Path:
    """Return what an engine that has a directory open would leave if it died now.

    Copied anew until the original is still the copy when all is copied: an engine at rest still
    makes its next segments ready and fills its run store, and a copy between two of its writes is
    what no crash leaves.
    """
    while True:
        before = _names(directory)
        to.mkdir()
        try:
            for name in before:
                shutil.copy2(directory / name, to)
            if _names(directory) == before and _are_same(directory, to, before):
                return to
        except FileNotFoundError:
            pass  # It has another name by now.
        shutil.rmtree(to)


def _names(directory: Path) -> dict[str, int]:
    """The files that outlive a process, by name."""
    with os.scandir(directory) as entries:
        return {
            entry.name: entry.inode()
            for entry in entries
            if entry.is_file() and entry.name != "lock"
        }


def _are_same(one: Path, other: Path, names: Iterable[str]) -> bool:
    return all((one / name).read_bytes() == (other / name).read_bytes() for name in names)


def files_of(directory: Path) -> dict[str, tuple[bytes, int]]:
    """Every file of a directory, with the time of its last change."""
    return {
        path.name: (path.read_bytes(), path.stat().st_mtime_ns)
        for path in directory.iterdir()
        if path.is_file()
    }


def founded(directory: Path) -> Superblock:
    """Found a group of three on the log of a closed engine; the others are nowhere."""
    device = FileDevice(directory, candidate_methods()[-1], 0)
    superblock = read_superblock(device)
    assert superblock is not None
    members = tuple(
        Member(slot, name, f"127.0.0.1:{slot + 1}", bytes([slot]) * 16)
        for slot, name in enumerate("abc")
    )
    own = Member(0, "a", "127.0.0.1:1", superblock.incarnation)
    create_group_from_log(
        device, (own, *members[1:]), make_initial_checkpoint(device, StoreFiles(device.directory))
    )
    found = read_superblock(device)
    device.close()
    assert found is not None
    return found

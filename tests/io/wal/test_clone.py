"""A cloned log holds the same record groups under new, unique IDs."""

from __future__ import annotations

import os

import pytest

from fusee.base.errors import DirectoryRefused
from fusee.base.ids import OpNumber
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.io.disk.new_directory import UNFINISHED, create_directory
from fusee.io.wal.clone import write_log
from fusee.io.wal.files import NewGroup
from fusee.io.wal.read_only import read_whole
from fusee.log.batch import BatchKind, build_batch, sections
from fusee.log.superblock import Origin
from fusee.offline.directory import closed_directory
from fusee.record.group import decode_section, encode_group, encode_section
from tests.support.children import run
from tests.support.fakes.ram_device import PowerLost, RamDevice
from tests.support.logs import GROUP, open_log

NEW = NewGroup(b"n" * 16, b"i" * 16, origin=Origin("recovered", 5, GROUP))
RECORDS = b"\x90"


def recorded(count: int, size: int = 10):
    """Batches as engines record them: a group for each of two runs, one of them always new."""
    batches = []
    for op in range(1, count + 1):
        groups = [(3, "often"), (op % 64, f"once-{op:{size}}")]
        parts = {
            shard: encode_section([encode_group(name, op, 0, RECORDS)]) for shard, name in groups
        }
        kind = BatchKind.DATA
        if op % 7 == 0:
            kind, parts = BatchKind.EPOCH, {0: b"a table of members"}
        prev = batches[-1].hash if batches else bytes(16)
        batches.append(
            build_batch(
                GROUP, 1, 1, OpNumber(op), prev, op - 1, op * 10, sorted(parts.items()), kind, 2
            )
        )
    return batches


def groups_in(batches) -> dict[int, list[tuple[str, int]]]:
    """Every group by shard, in order."""
    found: dict[int, list[tuple[str, int]]] = {}
    for batch in batches:
        for shard, content in sections(batch) if batch.kind == BatchKind.DATA else ():
            here = found.setdefault(shard, [])
            here += [(group.workflow_id, group.ordinal) for group in decode_section(content)]
    return found


@pytest.mark.parametrize(
    ("count", "size"), [(0, 1), (1, 1), (300, 10), (90, BATCH_CLOSE_BYTES // 8)]
)
def test_it_opens_as_that_of_a_lone_engine_with_every_group_in_order(count, size):
    device, batches = RamDevice(), recorded(count, size)
    written = write_log(device, NEW, batches)
    log = open_log(device, new=False)
    assert groups_in(log.batches) == groups_in(batches)
    assert len(log.batches) == written <= max(1, count // 4)
    assert {batch.group_id for batch in log.batches} <= {NEW.group_id}
    assert log.recovered.ts_us == max(
        (b.ts_us for b in batches if b.kind == BatchKind.DATA), default=0
    )
    assert log.log.superblock.origin == NEW.origin
    assert log.end.is_certain


@pytest.mark.real
def test_a_kill_at_any_write_leaves_no_directory_or_a_whole_one(tmp_path):
    new = tmp_path / "new"
    killed = run("tests.support.interrupted_copy", str(new))
    assert killed.returncode == 0, killed.stderr
    assert int(killed.stdout) > 8
    with closed_directory(new) as device:
        assert len(list(read_whole(device).batches)) == 1
    assert os.listdir(tmp_path) == ["new"]


def test_what_the_system_refuses_is_said(tmp_path):
    (tmp_path / "file").touch()
    with pytest.raises(DirectoryRefused, match="cannot be created: .*Not a directory"):
        create_directory(tmp_path / "file" / "new", lambda device: None)


def test_a_directory_is_there_whole_or_not_at_all(tmp_path):
    batches = recorded(50)

    def fill(device) -> int:
        return write_log(device, NEW, batches)

    def breaks_off(device) -> int:
        write_log(device, NEW, batches[:10])
        raise PowerLost

    new = tmp_path / "somewhere" / "new"
    with pytest.raises(PowerLost):
        create_directory(new, breaks_off)
    assert os.listdir(new.parent) == []

    unfinished = new.with_name("new" + UNFINISHED)  # As a killed process leaves it.
    create_directory(unfinished, fill)
    assert create_directory(new, fill) == 1
    assert os.listdir(new.parent) == ["new"]
    with pytest.raises(DirectoryRefused, match="already exists"):
        create_directory(new, fill)

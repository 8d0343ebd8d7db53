"""At format level 1, the release reads a log that this build has rebuilt and repaired (K-4)."""

from __future__ import annotations

import subprocess

from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.log.segment import DATA_START, segment_name
from tests.support.fakes.ram_device import BLOCK_SIZE, RamDevice
from tests.support.groups.members import MEMBERS, MemberLog
from tests.support.logs import GROUP
from tests.support.release import old_python_environment, python_of

READ_LOG = """
import sys
from pathlib import Path
from fusee.node.inspecting import inspect_log  # the release's module

facts = inspect_log(Path(sys.argv[1]))
print(facts.head_op, facts.is_end_certain, facts.damaged_ops)
"""


def test_the_release_reads_a_repaired_log(tmp_path):
    device = RamDevice()
    format_directory(
        device, new_member(BootstrapPoint(GROUP, format_level=1), MEMBERS, 1), now_us=0
    )
    batches = MemberLog(device).write(30)
    del device.content[segment_name(2)]
    log = MemberLog(device)
    assert log.opened.rebuilt_for
    device.garble(segment_name(log.log.superblock.base.segment), DATA_START, 2 * BLOCK_SIZE)
    log = MemberLog(device)
    for op, _, is_whole in reversed(log.held):
        if not is_whole:
            log.rewrite(batches[op - 1])
    (tmp_path / "replica").mkdir()
    for name, content in device.content.items():
        (tmp_path / "replica" / name).write_bytes(content)

    environment = old_python_environment(tmp_path / "release")
    read = subprocess.run(
        [python_of(environment), "-c", READ_LOG, tmp_path / "replica"],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )

    assert read.stdout == "30 True []\n", read.stderr

"""Clone a log repeatedly, and kill the process at the first write, the second, and so on.

    python -m tests.support.interrupted_copy NEWDIR

Ends when a copy lives to its end, and says how many were killed. Each must leave no directory.
"""

from __future__ import annotations

import os
import signal
import sys
from itertools import count
from pathlib import Path

from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.new_directory import create_directory
from fusee.io.wal.clone import write_log
from fusee.io.wal.files import NewGroup
from tests.support.logs import next_batch

NEW = NewGroup(b"n" * 16, b"i" * 16)


class DyingDevice(FileDevice):
    """Ends its process after a given number of writes."""

    left = 0

    def write(self, file, offset, data) -> None:
        if not self.left:
            os.kill(os.getpid(), signal.SIGKILL)
        self.left -= 1
        super().write(file, offset, data)


def copy(path: Path, writes: int) -> None:
    def fill(device) -> int:
        dying = DyingDevice(device.directory, device.method, 0)
        dying.left = writes
        return write_log(dying, NEW, [next_batch(1, bytes(16))])

    create_directory(path, fill)


def main(path: Path) -> None:
    for writes in count():
        child = os.fork()
        if not child:
            copy(path, writes)
            os._exit(0)
        _, status = os.waitpid(child, 0)
        if not status:
            break
        assert os.WTERMSIG(status) == signal.SIGKILL
        assert not path.exists()
    print(writes)


if __name__ == "__main__":
    main(Path(sys.argv[1]))

"""Decide whether a program that answers no turn counts as hung (PG-6).

The host's loop waits for each turn, so it is blocked whenever the program is. The host cannot see
the program's stack. It knows only the running attempts, and what Linux shows of the process.
"""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

_TRACED: Final = re.compile(rb"^TracerPid:\s*[1-9]", re.MULTILINE)
"""gdb, lldb and Delve trace the process."""
_STOPPED: Final = re.compile(rb"^State:\s*T", re.MULTILINE)
_DEBUG_OPTION: Final = re.compile(
    rb"(?:^|[\0 =])(?:--inspect(?:-brk|-wait)?|-agentlib:jdwp|-Xrunjdwp|VSCODE_INSPECTOR_OPTIONS)"
    rb"[\0 =:]"
)
"""The debuggers of Node and Java run inside the process, so only their options show."""


class ProgramHangCause:
    """The `HangCause` of a host."""

    def __init__(self, process_id: int, may_be_in_step: Callable[[], bool]) -> None:
        """`may_be_in_step` returns whether an attempt runs on the thread that answers turns."""
        self._directory = Path("/proc", str(process_id))
        self._may_be_in_step = may_be_in_step
        # Read now: later, these two files could block on a process that is short of memory.
        options = self._read("cmdline") + self._read("environ")
        self._has_debug_option = _DEBUG_OPTION.search(options) is not None

    def find(self, *, counts_steps: bool) -> str:
        """See `HangCause.find`."""
        status = self._read("status")
        if _STOPPED.search(status):
            return "the program, which a signal has stopped"
        if self._has_debug_option or _TRACED.search(status):
            return ""
        return "the program" if counts_steps or not self._may_be_in_step() else ""

    def _read(self, name: str) -> bytes:
        try:
            return (self._directory / name).read_bytes()
        except OSError:
            return b""

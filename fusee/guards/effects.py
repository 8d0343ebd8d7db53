"""Notice that workflow code is about to write a file, connect or start a process.

Python's audit events precede these calls, in whichever library they are.
"""

import atexit
import os
import sys
from _socket import SOCK_DGRAM
from functools import cache
from typing import Any

from fusee.guards.callers import running_activation
from fusee.guards.findings import check_effect
from fusee.loop.illegal import REFUSED_IO

_WRITES = os.O_WRONLY | os.O_RDWR | os.O_CREAT
_NO_FILES = (os.devnull, "/dev/stdout", "/dev/stderr", ":memory:", "")
_TO_A_STEP = "move it into ctx.step(...)"
_EVENTS = {
    event: what
    for what, events in {
        "writes a file": "open os.truncate",
        "changes a directory": "os.link os.mkdir os.remove os.rename os.rmdir os.symlink",
        "connects": "socket.connect",
        "sends over a connection": "ftplib.sendcmd http.client.send imaplib.send smtplib.send",
        "opens a database": "sqlite3.connect",
        "starts a process": "os.exec os.fork os.forkpty os.posix_spawn os.system subprocess.Popen",
        "": REFUSED_IO,
    }.items()
    for event in events.split()
}


def _is_harmless(event: str, args: tuple[Any, ...]) -> bool:
    if event == "socket.connect":
        return bool(args[0].type == SOCK_DGRAM)  # That sends nothing. Clients of statsd do it.
    if event not in ("open", "sqlite3.connect"):
        return False
    is_read = event == "open" and not args[2] & _WRITES
    return is_read or type(args[0]) is int or str(args[0]) in _NO_FILES


def _check(event: str, args: tuple[Any, ...]) -> None:
    if (run := running_activation()) is not None and not _is_harmless(event, args):
        frame = sys._getframe(2)  # pyright: ignore[reportPrivateUsage]
        what, remedy = _EVENTS[event], _TO_A_STEP
        if event == REFUSED_IO:
            frame, what, remedy = args[0], f"uses {args[1]}", args[2]
        check_effect(run, frame, what, remedy)


@cache
def install() -> None:
    """Add the audit hook, once. Python cannot remove it."""
    events = set(_EVENTS)
    atexit.register(events.clear)  # Finalizers still raise events while Python empties the modules.

    def hook(event: str, args: tuple[Any, ...]) -> None:
        if event in events:
            _check(event, args)

    sys.addaudithook(hook)

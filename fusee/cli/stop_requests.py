"""Count the requests to stop a foreground process, which arrive as signals or over a pipe.

With `--reload`, a parent process starts a child, and Ctrl-C in a terminal reaches both. The parent
forwards each request as one byte on a pipe, because the child would count a forwarded signal twice.
The count is therefore the larger of the two numbers, not their sum. A closed pipe also counts as a
request, because the parent has died.
"""

import asyncio
import os
from collections.abc import Callable

from fusee.io.host.signals import STOP_SIGNALS, reset_stop_signals_in_children


class StopRequests:
    """Calls `on_request` with the count whenever it rises. Create it on the running loop."""

    def __init__(self, on_request: Callable[[int], None], pipe_fd: int | None) -> None:
        self._on_request = on_request
        self._loop = asyncio.get_running_loop()
        self._by_signal = 0
        self._by_pipe = 0
        self._notified = 0
        reset_stop_signals_in_children()
        for number in STOP_SIGNALS:
            self._loop.add_signal_handler(number, self._signalled)
        if pipe_fd is not None:
            os.set_inheritable(pipe_fd, False)
            self._loop.add_reader(pipe_fd, self._read, pipe_fd)

    def _signalled(self) -> None:
        self._by_signal += 1
        self._notify()

    def _read(self, fd: int) -> None:
        try:
            requests = os.read(fd, 16)
        except ConnectionResetError:  # The other end has closed before it read everything.
            requests = b""
        if not requests:
            self._loop.remove_reader(fd)
        self._by_pipe = max(1, self._by_pipe + len(requests))
        self._notify()

    def _notify(self) -> None:
        count = max(self._by_signal, self._by_pipe)
        if count > self._notified:
            self._notified = count
            self._on_request(count)

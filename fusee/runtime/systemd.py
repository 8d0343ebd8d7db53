"""Report the engine's state to systemd, for units with `Type=notify` and `WatchdogSec=`."""

import os
import socket
from collections.abc import Callable
lazy import asyncio

from fusee.base.logging import logger

LOGGER = logger("fusee")
EXTEND_EVERY_S = 5.0
"""While the engine opens, it extends the start timeout this often, by three times this period."""


class SystemdNotifier:
    """Sends the messages of sd_notify(3). Use it on the application's loop.

    The watchdog messages come from that loop, so systemd restarts a process whose loop hangs or
    whose engine has stopped. They never depend on a quorum: a restart would not bring one back.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, is_stopped: Callable[[], bool]) -> None:
        address = os.environ.get("NOTIFY_SOCKET", "")
        self._address = "\0" + address[1:] if address.startswith("@") else address
        self._loop = loop
        self._is_stopped = is_stopped
        self._timer: asyncio.Handle | None = None

    def report_opening(self) -> None:
        """Keep the start timeout from ending a long recovery."""
        self._send(f"STATUS=opening\nEXTEND_TIMEOUT_USEC={round(3e6 * EXTEND_EVERY_S)}")
        self._repeat(EXTEND_EVERY_S, self.report_opening)

    def report_ready(self) -> None:
        """Report that the engine has recovered and listens, and begin to feed the watchdog."""
        self.close()
        self._send("READY=1\nSTATUS=open")
        period_s = _watchdog_period_s()
        if period_s is not None:
            self._feed_watchdog(period_s)

    def report_closing(self) -> None:
        """Report that the engine drains."""
        self._send("STOPPING=1\nSTATUS=closing")

    def close(self) -> None:
        """Send no more periodic messages."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _feed_watchdog(self, period_s: float) -> None:
        if self._is_stopped():
            self._send("STATUS=the engine has stopped")
            return
        self._send("WATCHDOG=1")
        self._repeat(period_s, lambda: self._feed_watchdog(period_s))

    def _repeat(self, delay_s: float, function: Callable[[], None]) -> None:
        if self._address:
            self._timer = self._loop.call_later(delay_s, function)

    def _send(self, message: str) -> None:
        if not self._address:
            return
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                sender.setblocking(False)
                sender.sendto(message.encode(), self._address)
        except OSError as error:
            LOGGER.diagnose(
                "systemd-not-notified", "cannot notify systemd at NOTIFY_SOCKET: %s", error
            )


def _watchdog_period_s() -> float | None:
    """Return a third of the unit's `WatchdogSec`, or None if this process has no watchdog."""
    limit_us = os.environ.get("WATCHDOG_USEC", "")
    is_ours = os.environ.get("WATCHDOG_PID", str(os.getpid())) == str(os.getpid())
    return int(limit_us) / 3e6 if is_ours and limit_us.isdecimal() and int(limit_us) else None

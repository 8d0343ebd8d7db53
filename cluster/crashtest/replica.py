"""A replica of `cluster.local` whose wall clock can be changed by signals.

SIGUSR1    an hour ahead
SIGUSR2    an hour behind
SIGHUP     the correct time again
"""

from __future__ import annotations

import signal
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cluster.local.replica import serve
from fusee import Engine
from fusee.io.host.clock import SystemClock
from fusee.io.host.environment import Environment
from fusee.runtime.backends.replicated import open_replicated_backend
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.vr.state import MS, ProtocolTiming

if TYPE_CHECKING:
    from fusee import Cluster

HOUR_US = 3_600_000_000
AHEAD_US = {signal.SIGUSR1: HOUR_US, signal.SIGUSR2: -HOUR_US, signal.SIGHUP: 0}


class SetClock(SystemClock):
    """The system clock with an offset."""

    __slots__ = ("ahead_us",)

    def __init__(self) -> None:
        self.ahead_us = 0

    def wall_us(self) -> int:
        """Return the shifted time, in microseconds since 1970."""
        return super().wall_us() + self.ahead_us

    def set(self, signal_number: int, frame: object) -> None:
        """Set the offset that a signal stands for."""
        self.ahead_us = AHEAD_US[signal.Signals(signal_number)]


TIMING = ProtocolTiming(silence_ns=150 * MS, quorum_ns=100 * MS, silence_max_ns=1000 * MS)
"""Short timeouts. With the defaults, few faults would last long enough to cause a view change."""


def open_engine(directory: str, workflows: list[Any], cluster: Cluster) -> Engine:
    """Like `Engine.open`, but with a clock that signals can shift."""
    clock, opening = SetClock(), OpenProgress()
    for number in AHEAD_US:
        signal.signal(number, clock.set)
    around = Environment(clock=clock, timing=TIMING)
    return Engine(
        partial(open_replicated_backend, Path(directory), cluster, around, opening),
        Registry(workflows),
        EngineConfig(on_stop="exit"),
        environment=around,
        opening=opening,
    )


if __name__ == "__main__":
    serve(open_engine)

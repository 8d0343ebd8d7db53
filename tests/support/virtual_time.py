"""A real engine, on real files and asyncio's own loop, in virtual time.

The clock moves only when the loop is idle or the engine writes. Work that would have a thread of
its own, such as a transaction of the run store, runs on the loop's thread. So everything happens
in the same order on every machine.
"""

from __future__ import annotations

import asyncio
import math
import selectors
from typing import TYPE_CHECKING, Any

from fusee import Engine
from fusee.base.limits import MIB
from fusee.io.disk.directory import Directory
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.host.environment import Environment, run_inline
from fusee.io.host.pacer import NoPacer
from fusee.io.host.thread_pool import StepThreads
from fusee.log.segment import SegmentSizes
from fusee.runtime.backends.standalone import open_device_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.store.location import FileLocation
from tests.support.memory_worlds import MORNING_US

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from pathlib import Path

    from fusee.base.clock import Clock
    from fusee.io.host.wakeup import Wake
    from fusee.runtime.backends.standalone import StandaloneBackend
    from fusee.sdk.workflow import Workflow


WRITE_NS = 200_000
"""A fast disk, to which the engine writes inline."""
SIZES = SegmentSizes(first_bytes=4 * MIB, next_bytes=4 * MIB)


class VirtualClock:
    """Implements `fusee.base.clock.Clock`."""

    def __init__(self) -> None:
        self.now_ns = 0

    def wall_us(self) -> int:
        return MORNING_US + self.now_ns // 1000

    def monotonic_ns(self) -> int:
        return self.now_ns


class _SkippingSelector(selectors.DefaultSelector):
    """Skips a timeout instead of waiting for it."""

    def __init__(self, clock: VirtualClock) -> None:
        super().__init__()
        self._clock = clock

    def select(self, timeout: float | None = None) -> Any:
        events = super().select(0)
        if not events:
            assert timeout is not None, "no timer is set and nothing is ready: the test would hang"
            self._clock.now_ns += math.ceil(timeout * 1e9)
        return events


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """An event loop that never waits. Work in other threads would always be too late for it."""

    def __init__(self, clock: VirtualClock) -> None:
        self._virtual_clock = clock
        super().__init__(_SkippingSelector(clock))

    def time(self) -> float:
        """Return the virtual time in seconds."""
        return self._virtual_clock.now_ns / 1e9


class TimedDevice(FileDevice):
    """Real files, to which a write takes `WRITE_NS` of virtual time."""

    def __init__(self, directory: Path, clock: VirtualClock) -> None:
        # The last method works on every file system.
        super().__init__(directory, candidate_methods()[-1], WRITE_NS)
        self._clock = clock

    def write(self, file: str, offset: int, data: bytes | memoryview) -> None:
        super().write(file, offset, data)
        self._clock.now_ns += WRITE_NS


class LoopThreads(StepThreads):
    """Runs the code of a step's thread as a callback of the loop."""

    def _add_thread(self) -> None:
        pass

    def submit(self, *args: Any, **kwargs: Any) -> None:
        super().submit(*args, **kwargs)
        self._jobs.put(None)  # `_work` returns when it takes this.
        asyncio.get_running_loop().call_soon(self._work)


def run_in_virtual_time[T](
    work: Callable[[Engine], Awaitable[T]],
    path: Path,
    *workflows: Workflow[Any, Any],
    sizes: SegmentSizes = SIZES,
) -> T:
    """Open an engine on a directory, and return what `work` does with it."""
    clock = VirtualClock()

    def assemble(_: Clock, wake: Wake) -> StandaloneBackend:
        directory, device = Directory.acquire(path), TimedDevice(path, clock)
        return open_device_backend(
            device, directory, clock, wake, place=FileLocation(path), sizes=sizes
        )

    engine = Engine(
        assemble,
        Registry(workflows),
        EngineConfig(blocked_after=None),
        has_admin=False,
        environment=Environment(
            clock=clock,
            make_threads=LoopThreads,
            start_short_job=run_inline,
            start_long_job=run_inline,
            pacer=NoPacer(),
        ),
    )

    async def main() -> T:
        async with engine:
            return await work(engine)

    with asyncio.Runner(debug=False, loop_factory=lambda: VirtualTimeLoop(clock)) as runner:
        return runner.run(main())

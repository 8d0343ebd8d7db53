"""The real write submitter, with its writer thread replaced by simulated writes in flight.

The choice between an inline write and the thread, and the inline write itself, are the production
code. A write for the thread lands, fails or is interrupted at one instant of virtual time.
"""

from collections.abc import Callable
from typing import Any, Protocol

from fusee.io.disk.submitter import DeviceSubmitter, OnDone
from fusee.log.device import Device
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.testing.world.scheduler import Event, Timetable


class SplitDevice(Device, Protocol):
    """A device whose writes can be started and completed separately."""

    def begin(self, file: str, offset: int, data: bytes | memoryview) -> Any:
        """Put a write in flight."""
        ...

    def complete(self, in_flight: Any) -> None:
        """Complete the write, or raise its error."""
        ...


class SimSubmitter(DeviceSubmitter):
    """A `DeviceSubmitter` for a simulated disk."""

    def __init__(
        self,
        device: SplitDevice,
        wake: Wake,
        clock: Clock,
        scheduler: Timetable,
        write_us: Callable[[], int],
        hit: Callable[[str], None],
    ) -> None:
        super().__init__(device, wake, clock)
        self._split = device
        self._scheduler = scheduler
        self._write_us = write_us
        self._hit = hit
        self._handed_over = 0
        self._event: Event | None = None
        self._end: Callable[[], None] | None = None

    def submit(self, file: str, offset: int, data: bytes | memoryview, on_done: OnDone) -> None:
        """Start a durable write, and count whether it ran inline or on the thread."""
        before = self._handed_over
        super().submit(file, offset, data, on_done)
        self._hit("mode:inline" if self._handed_over == before else "mode:thread")

    def _has_thread(self) -> bool:
        """Return True: the simulated thread is always available."""
        return True

    def _hand_over(self, write: Any) -> None:
        self._handed_over += 1
        file, offset, data, on_done = write
        self.busy = True
        start_ns = self._clock_ns()
        in_flight = self._split.begin(file, offset, data)

        def end() -> None:
            self._end = None
            failure: BaseException | None = None
            try:
                self._split.complete(in_flight)
            except BaseException as error:
                failure = error
            self._ended = (on_done, failure, self._clock_ns() - start_ns)
            self._wakeup.ring()

        self._end = end
        self._event = self._scheduler.after(self._write_us(), end)

    def yield_gil(self) -> None:
        """Do nothing, because there is no other thread."""

    def close(self, timeout_s: float = 5.0) -> bool:
        """Complete the write in flight, as joining the real thread would."""
        self._is_closed = True
        if self._end is not None:
            assert self._event is not None
            self._event.cancel()
            self._end()
        self._receive()
        return True

    def forget(self) -> None:
        """Drop the write in flight, because the process has crashed."""
        if self._event is not None:
            self._event.cancel()
        self._end = None

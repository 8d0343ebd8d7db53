"""Check from another thread whether an event loop is responding."""

lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake


class LoopProbe:
    """Posts one callback at a time to a loop, and measures how long the loop leaves it waiting."""

    def __init__(self, wake: Wake, clock: Clock) -> None:
        self._wake = wake
        self._clock = clock
        self._asked_ns: int | None = None

    @property
    def silent_ms(self) -> float:
        """For how long the last probe has gone unanswered, or 0 if it was answered."""
        asked_ns = self._asked_ns
        return 0.0 if asked_ns is None else (self._clock.monotonic_ns() - asked_ns) / 1e6

    def poll(self) -> float:
        """Return `silent_ms`, and probe again if the last probe was answered."""
        if self._asked_ns is not None:
            return self.silent_ms
        self._asked_ns = self._clock.monotonic_ns()
        self._wake(self._answer)
        return 0.0

    def _answer(self) -> None:
        self._asked_ns = None

"""What a worker learns from its heartbeats: the right to act, confirmations, and the time."""

from collections import deque
from collections.abc import Callable, Sequence

from fusee.base.diagnostics.tracker import Tally
from fusee.base.errors import Overloaded
from fusee.base.limits import WAITING_CALLS_MAX
from fusee.wire.worker_messages import Heartbeat, HeartbeatAck
lazy from fusee.base.clock import Clock


class ServerClock:
    """A `Clock` whose wall time is the server's. The local wall clock only initializes it."""

    def __init__(self, clock: Clock) -> None:
        self.monotonic_ns = clock.monotonic_ns
        self._offset_us = clock.wall_us() - clock.monotonic_ns() // 1000

    def wall_us(self) -> int:
        """Return the estimated time of the server."""
        return self.monotonic_ns() // 1000 + self._offset_us

    def correct(self, server_us: int, asked_ns: int | None = None) -> None:
        """Agree with a time that the server has read after `asked_ns` and before now.

        The clock changes as little as possible, so a slow answer does not disturb it.
        """
        if asked_ns is not None:
            self._offset_us = min(self._offset_us, server_us - asked_ns // 1000)
        self._offset_us = max(self._offset_us, server_us - self.monotonic_ns() // 1000)


class Heartbeats:
    """The heartbeats of one session. It does no I/O."""

    def __init__(self, clock: ServerClock, lease_ns: int, stamp: int) -> None:
        self.lease_ns = lease_ns
        self.is_due = True
        """Whether the next packet should have a heartbeat."""
        self.may_act_until_ns = 0
        self._clock = clock
        self._stamp = stamp
        self._last_number = 0
        self._sent: deque[tuple[int, int]] = deque()
        """The number and the send time of each unanswered heartbeat."""
        self._confirmations: deque[tuple[int, Callable[[bool], object]]] = deque()

    @property
    def unanswered_since_ns(self) -> int | None:
        """When the oldest unanswered heartbeat was sent."""
        return self._sent[0][1] if self._sent else None

    def take(self, diagnostics: Sequence[Tally] = ()) -> Heartbeat:
        """Return the next heartbeat, which the caller sends now."""
        self.is_due = False
        self._last_number += 1
        self._sent.append((self._last_number, self._clock.monotonic_ns()))
        return Heartbeat(self._last_number, self._stamp, list(diagnostics))

    def confirm(self, then: Callable[[bool], object]) -> None:
        """Call `then(True)` when a later heartbeat is answered (SV-13). Raises `Overloaded`."""
        if len(self._confirmations) >= WAITING_CALLS_MAX:
            raise Overloaded("too many reads are waiting for the server; retry later")
        self._confirmations.append((self._last_number + 1, then))
        self.is_due = True

    def on_ack(self, ack: HeartbeatAck) -> None:
        """Extend the right to act, counted from the heartbeat's send time (SV-3)."""
        self._stamp = ack.stamp
        while self._sent and self._sent[0][0] <= ack.number:
            _, sent_ns = self._sent.popleft()
            self.may_act_until_ns = sent_ns + self.lease_ns
            self._clock.correct(ack.now_us, sent_ns)
        while self._confirmations and self._confirmations[0][0] <= ack.number:
            self._confirmations.popleft()[1](True)

    def end(self) -> None:
        """Fail the confirmations, because the session has ended."""
        while self._confirmations:
            self._confirmations.popleft()[1](False)

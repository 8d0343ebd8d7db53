"""The signals of a run in memory."""

from collections import deque
from collections.abc import Collection, Mapping
from functools import cached_property
from typing import Any

import msgspec

from fusee.record.kinds import SharedSignals, SignalReceived, Stage
lazy from fusee.engine.program import PendingOp, Wait


class Sharing(msgspec.Struct):
    """How far a run has copied the signals that it shares with earlier runs (CN-10)."""

    record: SharedSignals
    uncopied_count: int
    written_bytes: int
    """The size of the earlier journals that share these signals."""
    read_count: int = 0
    """How many of `Signals.read` are in the run's journal."""


class Signals:
    """The signals that a run has received, the unread ones by name, and the waits for them.

    Most runs get no signal, so each collection is made on first use (SP-5).
    """

    count = 0
    unread_bytes = 0
    passed_over: frozenset[int] = frozenset()
    """The signals that had outlasted a wait of their name when the run was loaded (SG-11)."""
    offered = 0
    """The number of the signal that the waits and the handler were last asked to decode."""
    decoded: tuple[SignalReceived, Any, Any] | None = None
    """The newest signal, the reader that has decoded it at its arrival, and its value (SG-12)."""
    stage: int = Stage.RUNNING
    """How far the run is from its end: the last `Finishing` record, or what its live code shows."""
    overtakes = 0
    """How many signals in a row have gone to a handler while the code had something else to get."""
    sharing: Sharing | None = None
    """Only a run that has stayed in memory since its start has one: a load copies all signals."""
    known: bytes | None = None
    """The result of `known_signals`, if the run's start has only a part of it."""

    @cached_property
    def ids(self) -> dict[str, SignalReceived]:
        """All signals, by ID."""
        return {}

    @cached_property
    def received(self) -> dict[int, SignalReceived]:
        """All signals, by number."""
        return {}

    @cached_property
    def read(self) -> list[SignalReceived]:
        """The signals that waits and handlers have consumed."""
        return []

    @cached_property
    def unread(self) -> dict[str, deque[SignalReceived]]:
        """By name, the signals that no wait has consumed, oldest first."""
        return {}

    @cached_property
    def unfit(self) -> list[SignalReceived]:
        """Unread signals that no current wait can decode. A wait for another type may take them."""
        return []

    @cached_property
    def reasons(self) -> dict[int, str]:
        """By number, why a signal was last moved to `unfit`."""
        return {}

    @cached_property
    def refused_by(self) -> dict[str, set[object]]:
        """By name, the codecs that can decode none of `unfit`. Their waits need not try again."""
        return {}

    @cached_property
    def waiting(self) -> dict[str, deque[Wait]]:
        """By name, the waits for a signal, oldest first."""
        return {}

    def add(self, record: SignalReceived, *, unread: bool = True) -> None:
        """Add a signal that has been recorded."""
        self.count = record.number
        self.ids[record.signal_id] = record
        self.received[record.number] = record
        if unread:
            self.unread.setdefault(record.name, deque()).append(record)
            self.unread_bytes += len(record.payload)
        else:
            self.read.append(record)

    def take(self, name: str) -> SignalReceived:
        """Remove and return the oldest unread signal of a name, for a wait."""
        record = self._pop(name)
        self.unread_bytes -= len(record.payload)
        self.read.append(record)
        return record

    def set_aside(self, name: str, codecs: set[object]) -> None:
        """Move the oldest unread signal of a name to `unfit`: none of `codecs` can decode it."""
        self.unfit.append(self._pop(name))
        self.refused_by[name] = self.refused_by.get(name, codecs) & codecs

    def add_waiter(self, wait: Wait) -> None:
        """Register a wait."""
        self.waiting.setdefault(wait.name, deque()).append(wait)
        if self.count and self.refused_by:
            self.reconsider(wait.name, wait.codec)

    def reconsider(self, name: str, codec: object) -> None:
        """Let a new type try the signals that were set aside, as it would after a replay (J-7)."""
        if name in self.refused_by and codec not in self.refused_by[name]:
            del self.refused_by[name]
            older = [signal for signal in self.unfit if signal.name == name]
            self.unfit = [signal for signal in self.unfit if signal.name != name]
            self.unread.setdefault(name, deque()).extendleft(reversed(older))

    def _pop(self, name: str) -> SignalReceived:
        queue = self.unread[name]
        record = queue.popleft()
        if not queue:
            del self.unread[name]
        return record

    def take_back(self, record: SignalReceived) -> None:
        """Remove the newest signal, because the turn that sent it was not recorded."""
        assert record.number == self.count, "only the newest signal can be taken back"
        self.count -= 1
        del self.ids[record.signal_id], self.received[record.number]
        self.unread[record.name].remove(record)
        self.unread_bytes -= len(record.payload)

    def pass_on(self, unseen: Collection[int]) -> Signals:
        """Move the unread signals and those in `unseen` to a new object, without visiting all."""
        heir, returned = Signals(), self.unfit
        heir.ids, heir.received, heir.unread = self.ids, self.received, self.unread
        heir.unread_bytes = self.unread_bytes
        for signal in self.read:
            if signal.number in unseen:
                returned.append(signal)
                heir.unread_bytes += len(signal.payload)
            else:
                del heir.ids[signal.signal_id], heir.received[signal.number]
        for signal in sorted(returned, key=lambda signal: signal.number, reverse=True):
            heir.unread.setdefault(signal.name, deque()).appendleft(signal)
        heir.unread = {name: queue for name, queue in heir.unread.items() if queue}
        heir.count = max(queue[-1].number for queue in heir.unread.values())
        vars(self).clear()
        return heir

    def all_unread(self) -> list[SignalReceived]:
        """Return what no wait has consumed, oldest first."""
        return sorted(
            (signal for queue in (*self.unread.values(), self.unfit) for signal in queue),
            key=lambda signal: signal.number,
        )

    def unread_count(self) -> int:
        """Return how many signals no wait has consumed."""
        return sum(len(queue) for queue in self.unread.values()) + len(self.unfit)

    def oldest_waiter(self, name: str, pending: Mapping[int, PendingOp]) -> Wait | None:
        """Return the oldest pending wait of a name, and drop older ones that have ended."""
        queue = self.waiting.get(name)
        while queue:
            if pending.get(queue[0].position) is queue[0]:
                return queue[0]
            queue.popleft()
        return None

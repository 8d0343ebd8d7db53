"""The output gate: the only way for anything to leave the engine.

Acknowledgements, results, refusals, query answers and step inputs all go through `Gate.when`, with
the ticket that they depend on. An output that bypassed the gate could reveal state that a crash
then loses (G-5).
"""

from collections import deque
from collections.abc import Callable
from typing import Any

from fusee.base.ids import Ticket

Action = Callable[[Any], object]


class Gate:
    """Actions that wait for their ticket to commit. They are released in order of arrival."""

    __slots__ = ("_waiting", "committed", "shut")

    def __init__(self) -> None:
        self.committed = Ticket(0)
        self.shut = False
        self._waiting: deque[tuple[Ticket, Action, Any]] = deque()

    def __len__(self) -> int:
        return len(self._waiting)

    def when(self, ticket: Ticket, action: Action, argument: Any) -> None:
        """Call `action(argument)` once everything up to `ticket` is committed.

        An action never overtakes an earlier one, even if its own ticket is older. That delays it by
        at most one flush.
        """
        if ticket > self.committed or self._waiting:
            if not self.shut:
                self._waiting.append((ticket, action, argument))
        elif not self.shut:
            action(argument)

    def open(self, committed: Ticket) -> None:
        """Release the actions whose tickets are at or below `committed`."""
        assert committed >= self.committed, "commits never go back"
        self.committed = committed
        waiting = self._waiting
        while waiting and waiting[0][0] <= committed:
            _, action, argument = waiting.popleft()
            action(argument)

    def end_reign(self) -> None:
        """Drop the waiting actions: their records may not survive the next reign (LD-1)."""
        self.shut = True
        self._waiting.clear()

    def begin_reign(self, committed: Ticket) -> None:
        """Accept actions again: this replica is the primary, with new tickets."""
        assert self.shut, "one reign ends before the next begins"
        assert not self._waiting
        self.shut = False
        self.committed = committed

    def shut_permanently(self) -> None:
        """Drop the waiting actions and accept no more: the log has stopped."""
        self.shut = True
        self._waiting.clear()

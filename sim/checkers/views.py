"""Check that each process of a replica writes in a later view than its predecessors (R-1).

Two processes in one view could each propose a batch for the same op, and the second could mistake
the first one's batch for its own.
"""

from __future__ import annotations


class ViewChecker:
    """Tracks the views in which the processes of one replica have written."""

    def __init__(self) -> None:
        self._newest = self._before = -1

    def begin_life(self) -> None:
        """Record that a new process opens the directory."""
        self._before = self._newest

    def note(self, view: int) -> str:
        """Record the view of a durable batch. Return a message if an earlier process used it."""
        self._newest = max(self._newest, view)
        if view > self._before:
            return ""
        return f"wrote in view {view}, though an earlier process had written in view {self._before}"

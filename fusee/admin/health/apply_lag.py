"""Measure how long an engine trails its group's commits, using only the local clock.

Each sample records the commit position and the time. The lag is the age of the oldest sample that
the engine has not applied. For example, with op 90 committed at 0 s and op 95 at 1 s, an engine
that is still at op 90 at 4 s has a lag of 3 s.

The timestamps in the log would not work. They come from another machine, and after an idle hour a
replica that is one batch behind would seem to lag by an hour.
"""

from __future__ import annotations

from collections import deque

from fusee.base.limits import LAG_SAMPLES_MAX

MS = 1_000_000


class ApplyLagTracker:
    """Remembers when each commit position was first seen, until the engine has applied it."""

    def __init__(self) -> None:
        self._marks: deque[tuple[int, int]] = deque()
        self._has_caught_up = False

    def sample(self, taken_op: int, committed_op: int | None, now_ns: int) -> float | None:
        """Take a sample and return the lag in ms, or None until the engine has caught up once.

        `committed_op` is None while the commit position is unknown. The lag is never overestimated,
        and is underestimated by at most the time between two samples.
        """
        marks = self._marks
        while marks and marks[0][0] <= taken_op:
            marks.popleft()
            self._has_caught_up = True
        if committed_op is not None:
            if committed_op <= taken_op:
                self._has_caught_up = True
            elif len(marks) < LAG_SAMPLES_MAX and (not marks or marks[-1][0] < committed_op):
                marks.append((committed_op, now_ns))
        if not self._has_caught_up:
            return None
        return (now_ns - marks[0][1]) / MS if marks else 0.0

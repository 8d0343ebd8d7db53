"""How long an engine is behind its group, by one clock: the asker's own. Pure.

    committed 90 at 0 s ── 95 at 1 s ── 99 at 2 s        marks, one a look at most
    taken in  90 ............................ at 4 s:    the mark of 1 s is not reached: 3 s

Times in the log will not do: they are another machine's, and an hour without work would look like
an hour's lag to who sees the first batch after it a moment early.
"""

from __future__ import annotations

from collections import deque

from fusee.base.limits import TRAIL_MARKS_MAX

MS = 1_000_000


class ApplyLagTracker:
    """Marks of what was committed when, for as long as it is not taken in."""

    def __init__(self) -> None:
        self._marks: deque[tuple[int, int]] = deque()
        self._has_caught_up = False

    def look(self, taken_op: int, committed_op: int | None, now_ns: int) -> float | None:
        """Return the lag in ms; None until everything was taken in that was committed at a look.

        `committed_op` is None while nobody has said it. The lag is never too long, and too short
        by at most the time between two looks.
        """
        marks = self._marks
        while marks and marks[0][0] <= taken_op:
            marks.popleft()
            self._has_caught_up = True
        if committed_op is not None:
            if committed_op <= taken_op:
                self._has_caught_up = True
            elif len(marks) < TRAIL_MARKS_MAX and (not marks or marks[-1][0] < committed_op):
                marks.append((committed_op, now_ns))
        if not self._has_caught_up:
            return None
        return (now_ns - marks[0][1]) / MS if marks else 0.0

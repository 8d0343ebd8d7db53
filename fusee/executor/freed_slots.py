"""Warn of step functions that go on after their run has left its slot in a queue (LM-8).

A slot belongs to a run, and is free when the run ends. A thread cannot be killed, so after a
timeout or a termination it may work beside the next run. Most functions stop when they are asked
to, so the check comes a little later.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.logging import logger

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from fusee.executor.attempt import Attempt

LOGGER = logger("fusee")
CHECK_AFTER_S = 0.5
"""A function has between this time and twice as long to stop. One check serves many runs."""


class FreedSlots:
    """The runs that have just left their slots. Use it on the application's loop."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, find_overruns: Callable[[], list[Attempt]]
    ) -> None:
        """`find_overruns` returns the attempts that have ended, and whose functions still run."""
        self._loop = loop
        self._find_overruns = find_overruns
        self._due: dict[str, str] = {}
        """By run key, the queues of the runs for the next check."""
        self._later: dict[str, str] = {}
        self._timer: asyncio.TimerHandle | None = None

    def watch(self, run_key: str, queue: str) -> None:
        """Check the functions of a run soon."""
        if self._timer is None:
            self._due[run_key] = queue
            self._timer = self._loop.call_later(CHECK_AFTER_S, self._check)
        else:
            self._later[run_key] = queue

    def close(self) -> None:
        """Cancel the next check."""
        if self._timer is not None:
            self._timer.cancel()

    def _check(self) -> None:
        due, self._due, self._later = self._due, self._later, {}
        self._timer = self._loop.call_later(CHECK_AFTER_S, self._check) if self._due else None
        for attempt in self._find_overruns():
            task = attempt.task
            is_limited = any(not rule.per_us for rule, _ in task.call.limits)
            if task.run_key in due and not is_limited:
                LOGGER.diagnose(
                    "slot-freed-early",
                    "step '%s' still runs although run %s has ended and left its slot in queue"
                    " '%s', so the next run may work beside it; to prevent that, give the step a"
                    " Limit",
                    task.name,
                    task.run_key,
                    due[task.run_key],
                    run_key=task.run_key,
                )

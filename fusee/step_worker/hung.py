"""Find and report the functions of a step worker that do not stop when they are asked to (RP-11).

A function is *hung* if it still runs `kill_after_s` after the engine has said that its outcome
cannot count. A function of a step that is only cancelled is never hung: its run waits for it.
Unless the user has set that time, it must also keep other work waiting then.

Only a restart of the process ends a thread, and that must not interrupt other functions. The step
worker therefore pauses, which means that it takes no attempts, and restarts when they have ended.
If some outlast the pause, it takes attempts until those have ended, and then pauses twice as long.

The first pause lasts a further `kill_after_s`. The step worker takes attempts again only if fewer
than half of its slots are hung.

If the run of a cancelled step ends by itself, the function may go on until the step's timeout.
After a restart of the engine or a failover, it may go on only for `kill_after_s`.

A stopped function may leave calls of `asyncio.to_thread` running. They count as hung after a
further `kill_after_s`. Without `--kill-after`, they count only once they outnumber the step
worker's threads.
"""

from collections.abc import Awaitable, Container, Iterable
from dataclasses import dataclass
from traceback import walk_stack
from types import FrameType
from typing import Any, Protocol

from fusee.base.language import worded
from fusee.base.logging import logger
from fusee.executor.kept_slots import PROCESS_ADVICE
from fusee.io.host.frames import frame_of
from fusee.sdk.source import application_site

LOGGER = logger("fusee.work")
KILL_AFTER_S = 60.0
WARN_AFTER_S = 10.0
PERIOD_S_MIN, PERIOD_S_MAX = 0.05, 1.0


class Watched(Protocol):
    """What is watched of an attempt."""

    has_ended: bool
    runs_in: int | Awaitable[Any] | None

    @property
    def key(self) -> str:
        """See `StepContext.key`."""
        ...

    @property
    def name(self) -> str:
        """See `StepContext.name`."""
        ...


@dataclass(slots=True)
class _Stop:
    asked_s: float
    refused_s: float | None = None
    needed_s: float = 0.0
    """When other work was last known to wait for its end."""
    is_reported: bool = False


class HungFunctions:
    """The functions that were asked to stop."""

    def __init__(self, slots: int, kill_after_s: float | None) -> None:
        self._slots = slots
        self._spares_harmless = kill_after_s is None
        self.kill_after_s = kill_after_s = KILL_AFTER_S if kill_after_s is None else kill_after_s
        self._stops: dict[Watched, _Stop] = {}
        self._pause_s = kill_after_s
        self._pause_until_s = 0.0
        self._outlasting: set[Watched] | None = None
        """The functions that have outlasted the last pause and still run. None until it is over."""
        self.period_s = min(max(kill_after_s / 4, PERIOD_S_MIN), PERIOD_S_MAX)
        """How often to call `check` while `is_watching`."""
        self.jobs: set[Watched] = set()
        """The hung ones."""
        self.is_pausing = False

    @property
    def is_watching(self) -> bool:
        """Whether a function may still run that was asked to stop."""
        return bool(self._stops)

    def watch(
        self, job: Watched, now_s: float, *, is_refused: bool, is_harmless: bool = False
    ) -> None:
        """Note a request to stop, which may be repeated."""
        stop = self._stops.setdefault(job, _Stop(now_s))
        if is_refused and stop.refused_s is None:
            stop.refused_s = now_s
        if not is_harmless:
            stop.needed_s = now_s

    def note_need(self, jobs: Container[object], now_s: float) -> None:
        """Note that other work waits for the end of these functions."""
        for job, stop in self._stops.items():
            if job in jobs:
                stop.needed_s = now_s

    def _is_hung(self, stop: _Stop, now_s: float) -> bool:
        judged_s = stop.needed_s if self._spares_harmless else now_s
        return stop.refused_s is not None and judged_s >= stop.refused_s + self.kill_after_s

    def check(self, now_s: float, running: Iterable[Watched]) -> None:
        """Log what is new, and update `jobs` and `is_pausing`. A restart waits for `running`."""
        news: dict[Watched, str] = {}
        for job, stop in list(self._stops.items()):
            if job.has_ended:
                del self._stops[job]
                self.jobs.discard(job)
            elif job in self.jobs:
                continue
            elif self._is_hung(stop, now_s):
                self._pause(now_s, self._pause_s if self.jobs else self.kill_after_s)
                self.jobs.add(job)
                does = worded("restarts", "stops")
                news[job] = f"it is hung, so the step worker {does} once its other steps end"
            elif not stop.is_reported and now_s >= stop.asked_s + WARN_AFTER_S:
                stop.is_reported = True
                news[job] = "it keeps its slot until it returns"
        if self.jobs and now_s >= self._pause_until_s:
            before = self._outlasting
            self._outlasting = {job for job in running if before is None or job in before}
            if not self._outlasting:
                self._pause(now_s, 2 * self._pause_s)
        # A long step must not keep many free slots idle for the sake of a few hung ones.
        is_worth_it = now_s < self._pause_until_s or 2 * len(self.jobs) >= self._slots
        self.is_pausing = bool(self.jobs) and is_worth_it
        for job, consequence in news.items():
            report_running(job, now_s - self._stops[job].asked_s, consequence)

    def _pause(self, now_s: float, pause_s: float) -> None:
        self._pause_s, self._pause_until_s, self._outlasting = pause_s, now_s + pause_s, None


def report_running(job: Watched, waited_s: float, consequence: str) -> None:
    """Log a function that goes on after it was asked to stop, with the line that it executes."""
    site = application_site(_stack_of(job.runs_in))
    consequence += PROCESS_ADVICE if isinstance(job.runs_in, int) else ""
    text = "step '%s' (%s) still runs%s, %.0f s after it was asked to stop; %s"
    LOGGER.diagnose(
        "hung-step", text, job.name, job.key, site and f" at {site}", waited_s, consequence
    )


def _stack_of(runs_in: object) -> list[tuple[FrameType, int]]:
    """Return the frames of a thread or a coroutine with their lines, outermost first."""
    if isinstance(runs_in, int):
        frame = frame_of(runs_in)
        return list(walk_stack(frame))[::-1] if frame else []
    stack: list[tuple[FrameType, int]] = []
    while (frame := getattr(runs_in, "cr_frame", None)) is not None:
        stack.append((frame, frame.f_lineno))
        runs_in = getattr(runs_in, "cr_await", None)
    return stack

"""The work on the engine's thread that may wait for the turns of other runs (BG-1).

A *job* is a function that does one small piece of its work, and returns whether more is left. The
engine only lists its jobs. `fusee.runtime.time_slicer` has the clock, and decides when they run.
"""

from collections import deque
from collections.abc import Callable
from typing import Protocol

from fusee.base.limits import KIB, TURNS_PER_ITERATION_MAX

Job = Callable[[], bool]
SHORT_TURN_BYTES = 4 * KIB
"""A journal of few turns is long if it is larger than `short_turns_max` turns of this size."""


class Prefetcher(Protocol):
    """Reads long journals in a thread: `client.journal_prefetch.JournalPrefetcher` (BG-5)."""

    @property
    def is_reading(self) -> bool:
        """Whether a read has not been reported yet."""
        ...

    def missing(self, workflow_id: str, ordinal: int | None) -> list[int]:
        """Return the ordinals to read ahead of a look-up of one run and of its ID's newest."""
        ...

    def read(self, workflow_id: str, ordinals: list[int], then: Callable[[], object]) -> None:
        """Read these runs, and call `then` in a later callback, even if that has failed."""
        ...


class BackgroundJobs:
    """The unfinished jobs of one engine: one for each long replay, scan or waiting call."""

    __slots__ = ("jobs", "prefetcher", "short_bytes_max", "short_turns_max", "wake")

    def __init__(self) -> None:
        self.jobs: deque[tuple[Job, Callable[[], bool]]] = deque()
        """Each job, and a function that says whether a caller waits for it now (BG-8)."""
        self.wake: Callable[[], None] | None = None
        """Asks for a time slice. It is None without a runtime, and no job may be added then."""
        self.short_turns_max = TURNS_PER_ITERATION_MAX
        """A journal with more turns is long."""
        self.short_bytes_max = SHORT_TURN_BYTES * TURNS_PER_ITERATION_MAX
        self.prefetcher: Prefetcher | None = None
        """None if the engine has no run store."""

    @property
    def is_busy(self) -> bool:
        """Whether work is in progress that needs no timer and no call to go on."""
        return bool(self.jobs) or (self.prefetcher is not None and self.prefetcher.is_reading)

    def use_prefetcher(self, prefetcher: Prefetcher) -> None:
        """Read ahead from a run store that has been opened, or has replaced the previous one."""
        self.prefetcher = prefetcher

    def attach(self, wake: Callable[[], None], short_turns_max: int) -> None:
        """Call `wake` for each new job."""
        self.wake, self.short_turns_max = wake, short_turns_max
        self.short_bytes_max = SHORT_TURN_BYTES * short_turns_max

    def add(self, job: Job, is_awaited: Callable[[], bool] = lambda: False) -> None:
        """Have a job called until it returns False. The first call comes in a later callback."""
        assert self.wake is not None, "something runs the jobs"
        self.jobs.append((job, is_awaited))
        self.wake()

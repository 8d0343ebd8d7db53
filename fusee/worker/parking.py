"""Wake a worker's parked runs, whose due times and journals must come from the server."""

from collections.abc import Container
from functools import partial

from fusee.base.durations import LATEST_US
from fusee.base.errors import RunStoreDamaged
from fusee.engine.residency.park import RunParker
from fusee.engine.runs.run_index import Due, IndexMiss
lazy from fusee.engine.core import Core
lazy from fusee.engine.timers import TimerKey
lazy from fusee.wire.worker_messages import DueRuns
lazy from fusee.worker.run_index import RemoteIndex


class RemoteParker(RunParker):
    """A `RunParker` that does not wait for its reads.

    It handles each answer when it arrives. The answer is then as current as a local read (WK-2).
    """

    __slots__ = ("_fetching", "_index", "_last_read", "is_reading")

    def __init__(self, core: Core, index: RemoteIndex) -> None:
        super().__init__(core)
        self._index = index
        self._fetching: dict[TimerKey, None] = {}
        """The due runs whose journals are on their way, oldest first."""
        self._last_read = 0
        """The number of the last read of the window. Answers to earlier ones are ignored."""
        self.is_reading = False

    def read_again(self) -> None:
        """Read the due times from the beginning, because the worker has gained shards."""
        self._read_to, self._armed = None, 0
        self._last_read += 1
        self.is_reading = False
        self.prefetch_timers()

    def remove_shards(self, shards: Container[int]) -> None:
        """Stop waking the runs of shards that the worker gives up."""
        kept = [key for key in self.due if key.shard not in shards]
        self.due.clear()
        self.due.extend(kept)
        self._fetching = {key: None for key in self._fetching if key.shard not in shards}

    def end(self) -> None:
        """See `RunParker.end`."""
        super().end()
        self._fetching.clear()
        self.is_reading = False

    def first_loading(self) -> TimerKey | None:
        """See `RunParker.first_loading`."""
        keys = super().first_loading(), next(iter(self._fetching), None)
        return min((key for key in keys if key is not None), default=None)

    # ------------------------------------------------------------ journals

    def _loading_count(self) -> int:
        return super()._loading_count() + len(self._fetching)

    def _wake(self, key: TimerKey) -> None:
        if key.shard not in self._index.shards:
            return
        try:
            super()._wake(key)
        except IndexMiss as miss:
            self._fetching[key] = None
            miss.when_known(partial(self._on_fetched, key))
        except RunStoreDamaged as error:
            self._index.retry_later(str(error), partial(self._wake_again, key))

    def _on_fetched(self, key: TimerKey) -> None:
        if key in self._fetching:
            del self._fetching[key]
            self._wake(key)

    def _wake_again(self, key: TimerKey) -> None:
        self.mark_due(key)
        self._core.wake()

    # ------------------------------------------------------------ due times

    def _read_window(self, until_us: int) -> None:
        self._last_read += 1
        self.is_reading = True
        then = partial(self._on_window, self._last_read, self._read_to, until_us)
        self._index.list_due(self._read_to, until_us, self.window_runs_max, then)

    def _on_window(self, number: int, after: Due | None, until_us: int, answer: DueRuns) -> None:
        if number != self._last_read:
            return
        self.is_reading = False
        if after != self._read_to:  # The window was narrowed meanwhile.
            self.prefetch_timers()
        elif self._arm_window([Due(*due) for due in answer.runs], until_us):
            self._index.list_due(self._read_to, LATEST_US, 1, self._on_later)

    def _on_later(self, answer: DueRuns) -> None:
        self._expect([Due(*due) for due in answer.runs])

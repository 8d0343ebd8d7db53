"""Bring the active runs of newly gained shards into memory, a bounded number at a time.

A call loads the run that it needs by itself, without waiting for this.
"""

from collections import deque
from collections.abc import Callable, Collection
from functools import partial

from fusee.base.errors import RunStoreDamaged
from fusee.engine.outbox.dispatch import resume_outbox
from fusee.engine.runs.run_index import IndexMiss
from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.wire.worker_messages import ActiveRuns
lazy from fusee.worker.parking import RemoteParker
lazy from fusee.worker.run_index import RemoteIndex

LOOK_UPS_MAX = 50
"""How many journals are requested at a time."""


class ShardLoader:
    """Finds the runs that a worker inherits. It implements `takeover.RunSource`."""

    def __init__(
        self,
        scheduler: RunScheduler,
        index: RemoteIndex,
        parker: RemoteParker,
        on_loaded: Callable[[], None],
    ) -> None:
        """`on_loaded` is called when the active runs of all owned shards are in memory."""
        self._scheduler = scheduler
        self._core = scheduler.core
        self._index = index
        self._parker = parker
        self._on_loaded = on_loaded
        self._keys: deque[tuple[str, int]] = deque()
        self._questions = 0
        """How many lists and journals are on their way."""

    @property
    def is_loading(self) -> bool:
        """Whether an active run may not be in memory yet."""
        return bool(self._keys or self._questions)

    @property
    def is_done(self) -> bool:
        """Whether all active runs have been found, and the parked ones that are overdue."""
        return not (self.is_loading or self._parker.is_reading)

    def load(self, shards: Collection[int]) -> None:
        """Begin to load the runs of shards that the worker has just gained."""
        self._questions += 1
        self._index.list_active(shards, self._on_listed)

    def clear(self) -> None:
        """Stop loading, because the session has ended."""
        self._keys.clear()
        self._questions = 0

    def _on_listed(self, answer: ActiveRuns) -> None:
        self._questions -= 1
        self._keys.extend(answer.runs)
        self._advance()

    def _on_known(self, key: tuple[str, int]) -> None:
        self._questions -= 1
        self._retry(key)

    def _retry(self, key: tuple[str, int]) -> None:
        self._keys.appendleft(key)
        self._advance()

    def _advance(self) -> None:
        while self._keys and self._questions < LOOK_UPS_MAX:
            key = self._keys.popleft()
            try:
                if self._core.owns(key[0]):
                    self._resume(*key)
            except IndexMiss as miss:
                self._questions += 1
                miss.when_known(partial(self._on_known, key))
            except RunStoreDamaged as error:
                self._index.retry_later(str(error), partial(self._retry, key))
        if not self._keys and not self._questions:
            self._on_loaded()

    def _resume(self, workflow_id: str, ordinal: int) -> None:
        """Queue a run or its outbox. A call may have changed the run since it was listed."""
        core, takeover = self._core, self._scheduler.takeover
        run = core.table.find(workflow_id, ordinal)
        if isinstance(run, RunState) and run.is_open:
            if run.is_parked:
                return
            if takeover is not None:
                takeover.queue(run)
            elif run.program is None and run.held is None:
                core.queue(run)
        elif run is not None and (workflow_id, ordinal) not in core.table.sending:
            row = self._index.row(workflow_id, ordinal)
            if row is not None and row.status and row.awake:
                resume_outbox(core, workflow_id, ordinal)

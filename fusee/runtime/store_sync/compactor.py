"""Compact the run store of an open engine, between two of the store's transactions (RS-51)."""

from collections.abc import Callable
lazy import asyncio

from fusee.base.logging import logger
from fusee.store.compaction import CompactionFailed, Rewriter
lazy from fusee.store.applier import BatchApplier
lazy from fusee.store.database import Database
lazy from fusee.store.location import FileLocation

LOGGER = logger("fusee")
READERS_RETRY_S = 1.0
"""The pause after a reader, such as the upload of a base, has kept the WAL from being truncated."""


class Compactor:
    """Runs one compaction at a time. Use it on the application's loop."""

    def __init__(
        self,
        store: BatchApplier,
        database: Database,
        place: FileLocation,
        *,
        loop: asyncio.AbstractEventLoop,
        prepare: Callable[[], object],
        on_damage: Callable[[Exception], object],
    ) -> None:
        """`prepare` and `on_damage` run on the thread of the store's transactions."""
        self.is_running = False
        self.is_rewriting = False
        """Whether the store applies no batches at the moment."""
        self.waits_for_readers = False
        self.error = ""
        """Why the last compaction has failed, or ""."""
        self._store, self._database = store, database
        self._loop, self._prepare = loop, prepare
        self._rewriter = Rewriter(place, on_damage)
        self._wanted_op: int | None = None
        """A compaction that has not begun yet must include this batch."""
        self._timer: asyncio.TimerHandle | None = None

    def request(self, op: int) -> None:
        """Begin a compaction once the store has applied `op`, and the running one has ended."""
        self._wanted_op = max(op, self._wanted_op or 0)
        if not self.is_running:
            self._begin()

    def close(self) -> None:
        """Interrupt the compaction. SQLite rolls back what it has not committed."""
        self._wanted_op = None
        self._rewriter.interrupt()
        if self._timer is not None:
            self._timer.cancel()

    def _begin(self) -> None:
        op, self._wanted_op = self._wanted_op, None
        self.is_running, self.waits_for_readers = op is not None, False
        if op is not None:
            self.error = ""
            self._store.run_after(op, self._rewrite, self._truncate_soon)

    def _rewrite(self) -> None:
        """Runs on the thread of the store's transactions."""
        self.is_rewriting = True
        try:
            self._prepare()
            self._rewriter.rewrite()
        except CompactionFailed as error:
            self.error = str(error)
        finally:
            self.is_rewriting = False

    def _truncate_soon(self, failure: BaseException | None) -> None:
        """Also do this after a failed rewrite, which may have left a large WAL."""
        if failure is None:
            self._store.run_after(0, self._truncate, self._on_truncated)
        else:
            self._end(failure)

    def _truncate(self) -> None:
        """Runs on the thread of the store's transactions."""
        self.waits_for_readers = not self._database.truncate_wal()

    def _on_truncated(self, failure: BaseException | None) -> None:
        if failure is None and self.waits_for_readers and not self.error:
            self._timer = self._loop.call_later(READERS_RETRY_S, self._truncate_soon, None)
        else:
            self._end(failure)

    def _end(self, failure: BaseException | None) -> None:
        self.error = self.error or ("" if failure is None else str(failure))
        if self.error:
            LOGGER.error("the run store was not compacted: %s", self.error)
        else:
            LOGGER.info("the run store was compacted")
        self._begin()

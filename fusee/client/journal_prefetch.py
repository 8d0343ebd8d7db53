"""Read long journals from the run store in a thread, before the engine looks them up (BG-5).

The engine's look-ups stay synchronous. They use a prefetched journal if the store still has the
same row, and otherwise read it themselves. So a prefetch that fails or comes late only costs time,
and the look-up reports any damage.
"""

import asyncio
import sqlite3
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from fusee.base.errors import FuseeError
from fusee.io.host.background import END_S_MAX
from fusee.store.reader import Prefetched, Reader, read_ahead
lazy from fusee.engine.core import Core
lazy from fusee.io.host.environment import BackgroundJob
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.store.location import DatabaseLocation

WAITING_MAX = 100
"""While this many reads wait for the thread, the engine reads further journals itself."""
WAIT_S_MAX = 2.0
"""How long work waits for the thread, which a busy loop can keep from the GIL."""
KEPT_S = 1.0
"""How long the journals of the last read stay in memory."""
_READ_ERRORS = (FuseeError, sqlite3.Error, OSError)


class JournalPrefetcher:
    """Reads for one run store, one ID at a time. Use it on the application's loop."""

    def __init__(
        self,
        core: Core,
        index: Reader,
        place: DatabaseLocation,
        start_short_job: Callable[[Callable[[], None], str], BackgroundJob],
        wake: Wake,
    ) -> None:
        self._core = core
        self._index = index
        self._place = place
        self._start_short_job = start_short_job
        self._wake = wake
        self._connection: sqlite3.Connection | None = None
        """Not the connection of lists, which one query may keep for seconds."""
        self._in_use = threading.Lock()
        self._waiting: deque[tuple[str, list[int], Callable[[], object]]] = deque()
        """The first of these is being read."""
        self._expiry: asyncio.TimerHandle | None = None
        self._is_closed = False

    @property
    def is_reading(self) -> bool:
        """See `Prefetcher.is_reading`."""
        return bool(self._waiting)

    def missing(self, workflow_id: str, ordinal: int | None) -> list[int]:
        """See `Prefetcher.missing`."""
        newest = self._core.table.remembered(workflow_id)
        if newest is not None and ordinal in (None, newest.ordinal):
            return []
        if self._is_closed or len(self._waiting) >= WAITING_MAX:
            return []
        try:
            found = self._index.long_runs(
                workflow_id, ordinal, self._core.background.short_bytes_max
            )
        except _READ_ERRORS:
            return []
        found = [one for one in found if newest is None or one != newest.ordinal]
        return [] if all(self._index.has_prefetched(workflow_id, one) for one in found) else found

    def read(self, workflow_id: str, ordinals: list[int], then: Callable[[], object]) -> None:
        """See `Prefetcher.read`."""
        is_resumed = False

        def resume() -> None:
            nonlocal is_resumed
            timer.cancel()
            if not is_resumed:
                is_resumed = True
                then()

        timer = asyncio.get_running_loop().call_later(WAIT_S_MAX, self._wake, resume)
        self._waiting.append((workflow_id, ordinals, resume))
        if len(self._waiting) == 1:
            self._begin()

    def _begin(self) -> None:
        if self._connection is None and not self._is_closed:
            with suppress(*_READ_ERRORS):
                self._connection = self._place.connect()
        self._start_short_job(partial(self._read, *self._waiting[0][:2]), "fusee-journal")

    def _read(self, workflow_id: str, ordinals: list[int]) -> None:
        found: Prefetched = {}
        try:
            with self._in_use, suppress(Exception):
                if self._connection is not None and not self._is_closed:
                    found = read_ahead(self._connection, workflow_id, ordinals)
        except BaseException as error:  # Such as Ctrl-C, which must stop the engine.
            self._wake(partial(_raise, error))
        self._wake(partial(self._on_read, found))

    def _on_read(self, found: Prefetched) -> None:
        if not self._is_closed:
            self._forget()
            self._index.prefetched = found
            self._expiry = asyncio.get_running_loop().call_later(KEPT_S, self._forget)
        self._waiting[0][2]()
        self._waiting.popleft()
        if self._waiting:
            self._begin()

    def _forget(self) -> None:
        self._index.prefetched = {}
        if self._expiry is not None:
            self._expiry.cancel()

    def close(self) -> None:
        """Close the connection. Close the store first: in memory, it uses the same connection."""
        self._is_closed = True
        self._forget()
        # Python's sqlite3 must not close a connection that another thread uses.
        if self._connection is not None and self._in_use.acquire(timeout=END_S_MAX):
            try:
                self._connection.close()
            finally:
                self._in_use.release()


def _raise(error: BaseException) -> None:
    raise error

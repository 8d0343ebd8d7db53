"""What operators ask about an engine's disk space: the store's size, a compaction, a full trim.

A command repeats its request, with one ID, until the work is done. A process that does not know the
ID begins the work, so a restart in between only repeats it.
"""

from collections import deque
from collections.abc import Callable

from fusee.base.errors import RunStoreDamaged
from fusee.store.compaction import usage_of
lazy from fusee.base.store_usage import StoreUsage
lazy from fusee.log.full_trim import FullTrim
lazy from fusee.runtime.store_sync.compactor import Compactor
lazy from fusee.store.location import FileLocation
lazy from fusee.store.reader import Reader

REQUESTS_MAX = 64
"""How many IDs are remembered."""


class StoreUpkeep:
    """Serves these requests for one run store and its log. Use it on the application's loop."""

    def __init__(
        self,
        compactor: Compactor,
        place: FileLocation,
        index: Reader,
        full_trim: FullTrim,
        mark: Callable[[], object],
    ) -> None:
        """`mark` appends a mark to the log, if this engine leads."""
        self.compactor = compactor
        self.full_trim = full_trim
        self._place, self._index, self._mark = place, index, mark
        self._known: deque[str] = deque(maxlen=REQUESTS_MAX)

    def usage(self) -> StoreUsage | None:
        """Return the size of the store, or None if it cannot be read."""
        try:
            used_bytes = self._index.used_bytes()
            return usage_of(self._place, used_bytes, is_compacting=self.compactor.is_running)
        except RunStoreDamaged, OSError:
            return None

    def compact(self, request_id: str, op: int) -> bool:
        """Request a compaction of a store that includes batch `op`. Return whether it is new."""
        if is_new := self._take(request_id):
            self.compactor.request(op)
        return is_new

    def trim_log(self, request_id: str) -> bool:
        """Request a full trim of the log. Return whether it is new.

        Each call appends a mark, also after this log is done. Marks take an idle log into its next
        segment, and every replica trims only at a mark.
        """
        if is_new := self._take(request_id):
            self.full_trim.requested += 1
        self._mark()
        return is_new

    def _take(self, request_id: str) -> bool:
        if is_new := request_id not in self._known:
            self._known.append(request_id)
        return is_new

"""Track which workflow versions each shard needs, while the workers have different code (SV-8).

The run store knows the versions of all open runs, but the query reads every one of them. So it runs
in the background, only while its answer can change a placement, and is repeated to notice the runs
that have ended. Runs that start in between are added as they are appended.
"""

import asyncio
import sqlite3
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress

from fusee.base.errors import FuseeError
from fusee.io.host.background import StillWorking
lazy from fusee.wire.worker_messages import Code

PAUSE_S_MIN = 2.0
PAUSE_FACTOR = 20
"""The pause after a query is this many times as long as the query took."""
FIRST_ANSWER_S = 2.0
"""How long placement waits for the first answer. After that it goes on with what is known."""
WANTED_S = 5.0
"""How long a start keeps its shard with a worker that has its code, so that it can arrive there."""


class CodeCensus:
    """The versions that each shard needs. Use it on the server's loop."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        query: Callable[[], Awaitable[list[tuple[int, str, str]]]],
        on_change: Callable[[], None],
    ) -> None:
        """`query` returns each combination of shard, workflow and version among the open runs."""
        self._loop = loop
        self._query = query
        self._on_change = on_change
        self._task: asyncio.Task[None] | None = None
        self._ready_at_s = 0.0
        self._running: defaultdict[int, set[Code]] = defaultdict(set)
        self._started: set[tuple[int, str, str]] = set()
        """The starts since the last query began. They may have been too late for the next one."""
        self._wanted: defaultdict[int, dict[Code, float]] = defaultdict(dict)

    @property
    def is_ready(self) -> bool:
        """Whether placement may use `needs_of`."""
        return self._task is None or self._loop.time() >= self._ready_at_s

    def set_active(self, is_active: bool) -> None:
        """Begin or end the tracking."""
        if is_active and self._task is None:
            self._ready_at_s = self._loop.time() + FIRST_ANSWER_S
            self._task = self._loop.create_task(self._repeat(), name="fusee-census")
        elif not is_active and self._task is not None:
            self._task.cancel()
            self._task = None
            self._running.clear()
            self._started = set()
            self._wanted.clear()

    def note_start(self, shard: int, code: Code) -> None:
        """Add a run that has just been appended."""
        if self._task is not None:
            self._started.add((shard, *code))
            if code not in self._running[shard]:
                self._running[shard].add(code)
                self._on_change()

    def note_wanted(self, shard: int, code: Code) -> None:
        """Add a start that is waiting, or the version as which a run waits to continue."""
        if self._task is not None:
            self._wanted[shard][code] = self._loop.time() + WANTED_S

    def needs_of(self, shard: int) -> tuple[set[Code], set[Code]]:
        """Return the versions of a shard's open runs, and those of its recent waiting starts."""
        now_s = self._loop.time()
        wanted = {code: until_s for code, until_s in self._wanted[shard].items() if until_s > now_s}
        self._wanted[shard] = wanted
        return self._running[shard], set(wanted)

    async def _repeat(self) -> None:
        while True:
            began_s, earlier, self._started = self._loop.time(), self._started, set()
            # If the store is busy or unreadable, or there is no thread, the last answer stays.
            with suppress(FuseeError, RuntimeError, sqlite3.Error):
                try:
                    stored = await self._query()
                except StillWorking:  # It was cancelled, and its thread ends by itself.
                    return
                self._running.clear()
                for shard, workflow, version in (*stored, *earlier, *self._started):
                    self._running[shard].add((workflow, version))
            self._ready_at_s = 0.0
            self._on_change()
            await asyncio.sleep(max(PAUSE_S_MIN, PAUSE_FACTOR * (self._loop.time() - began_s)))

"""An engine that is open before its replica belongs to a group: its calls wait until then.

    open ──listens, blank──> the application goes on ──fusee cluster init──> Life ──> calls go there

A web server can so be up, and answer its probes, while somebody founds the group.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from fusee.base.durations import seconds
from fusee.base.errors import EngineStopped, NoQuorum, NotInitialised
from fusee.embed.carrier import CALL_S
from fusee.embed.ends import within
from fusee.engine.listing import Wanted
from fusee.sdk.logs import logger

if TYPE_CHECKING:
    from fusee.embed.assembly import Opening
    from fusee.embed.life import Life
    from fusee.engine.deleting import Deleted
    from fusee.engine.listing import Found, RunCount
    from fusee.engine.views import JournalEntry, RunInfo
    from fusee.record.payload import Codec
    from fusee.sdk.retry import Duration

LOGGER = logger("fusee")


class Founding:
    """Opens one engine, however long its group takes. Implements `fusee.embed.handle.RunClient`.

    A handle that was made meanwhile is good for ever.
    """

    def __init__(self, life: Life, opening: Opening, *, call_s: float = CALL_S) -> None:
        self._life = life
        self._call_s = call_s
        self._opening = opening
        self._task: asyncio.Task[None]

    @property
    def is_over(self) -> bool:
        """Whether the engine is open."""
        return self._life.was_opened

    async def begin(self, *, is_ready: bool = False) -> None:
        """Return once the engine is open, or its replica listens and waits for a group.

        With `is_ready` return once calls are answered, however long that takes. Raises what
        opening raises until then.
        """
        loop = asyncio.get_running_loop()
        blank = loop.create_future()
        self._opening.on_blank = lambda: blank.set_result(None)
        self._task = loop.create_task(self._life.open(), name="fusee-opening")
        awaited = (self._task,) if is_ready else (self._task, blank)
        try:
            await asyncio.wait(awaited, return_when=asyncio.FIRST_COMPLETED)
        except BaseException:
            await self.end()
            await self._life.close(0)  # It may have been opened at the same moment.
            raise
        if not self._task.done():
            self._task.add_done_callback(self._ended)
            return
        self._task.result()
        if is_ready:
            await self._until_answered()

    async def _until_answered(self) -> None:
        """Ask the group something until somebody leads it who answers."""
        try:
            while True:
                with suppress(NoQuorum):
                    await self._life.client.runs(Wanted(limit=1))
                    return
        except BaseException:
            await self._life.close(0)
            raise

    async def end(self) -> None:
        """Wait for no group any more, and release the directory. Idempotent."""
        if not self._task.done():
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def opened(self) -> Life:
        """Return the life of the engine, once there is one.

        Raises `NotInitialised` after 30 s, and `EngineStopped` where opening has failed.
        """
        await asyncio.wait((self._task,), timeout=self._call_s)
        if not self._task.done():
            raise NotInitialised(
                f"this replica has belonged to no group for {self._call_s:g} s. Found one with it:"
                " fusee cluster init, or let it join one: fusee cluster grow. See: fusee cluster"
                " status"
            )
        if self._task.cancelled():
            raise EngineStopped("the engine is closed")
        error = self._task.exception()
        if error is not None:
            raise EngineStopped(f"the engine could not be opened: {error}", error) from error
        return self._life

    def _ended(self, task: asyncio.Task[None]) -> None:
        """The group is founded. What goes wrong now has nobody who awaits it."""
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self._opening.failure = repr(error)
            self._life.fail(error)

    # ------------------------------------------------------------ calls of handles

    async def result(
        self, workflow_id: str, ordinal: int | None, codec: Codec, timeout: Duration | None
    ) -> Any:
        """Wait for a run to end; return its value."""
        begun_s = time.monotonic()
        life = await within(self.opened(), timeout, workflow_id)
        if timeout is not None:
            timeout = max(0.0, seconds(timeout) - (time.monotonic() - begun_s))
        return await life.client.result(workflow_id, ordinal, codec, timeout)

    async def signal(
        self,
        workflow_id: str,
        ordinal: int | None,
        name: str,
        payload: bytes,
        signal_id: str | None,
    ) -> bool:
        """Send a signal."""
        client = (await self.opened()).client
        return await client.signal(workflow_id, ordinal, name, payload, signal_id)

    async def query(
        self, workflow_id: str, ordinal: int | None, name: str, payload: bytes
    ) -> bytes:
        """Ask a run."""
        return await (await self.opened()).client.query(workflow_id, ordinal, name, payload)

    async def delete(self, workflow_id: str, ordinal: int | None) -> Deleted:
        """Delete a run that has ended."""
        return await (await self.opened()).client.delete(workflow_id, ordinal)

    async def describe(self, workflow_id: str, ordinal: int | None) -> RunInfo:
        """Describe a run."""
        return await (await self.opened()).client.describe(workflow_id, ordinal)

    async def journal(self, workflow_id: str, ordinal: int | None) -> list[JournalEntry]:
        """Return a run's operations."""
        return await (await self.opened()).client.journal(workflow_id, ordinal)

    async def runs(self, wanted: Wanted) -> Found:
        """Return one page of a list."""
        return await (await self.opened()).client.runs(wanted)

    async def count(self, wanted: Wanted) -> RunCount:
        """Count runs."""
        return await (await self.opened()).client.count(wanted)

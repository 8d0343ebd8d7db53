"""What `Run.read` returns and yields, and the wait of `Run.latest`."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Generic, Literal, Self, TypeVar, cast

import msgspec
from msgspec.structs import replace

from fusee.api.requests import ITEM_WAIT_MS_MAX, OFFSET_MAX, ReadItemsRequest
from fusee.base.durations import seconds
from fusee.base.errors import DecodeError, WorkflowFinished
from fusee.engine.encryption import key_error
from fusee.record.items import place_of

if TYPE_CHECKING:
    from fusee.api.requests import Caller
    from fusee.embed.loop_bridge import LoopBridge
    from fusee.engine.reports.page_types import ItemEntry, ItemPage
    from fusee.sdk.retry import Duration
    from fusee.sdk.streams import StreamSource

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class StreamItem(msgspec.Struct, Generic[T_co], frozen=True):
    """One item of a stream."""

    value: T_co
    """The value that was written."""
    offset: int
    """Pass it to `Run.read` as `after` to resume. Offsets grow, but may leave gaps."""
    position: int | None
    """The position of the step that wrote the item; None if workflow code wrote it."""
    attempt: int
    """The number of that step's attempt."""
    ordinal: int
    """The run that wrote the item."""


class StreamRestart(msgspec.Struct, frozen=True, omit_defaults=True):
    """A step has begun again, or was taken back. Drop the items for which `voids` is true.

    A reset or a retry of the run has such a marker for each step whose items it takes back.
    """

    offset: int
    """Pass it to `Run.read` as `after` to resume."""
    position: int
    """The position of the step."""
    attempt: int
    """The number of the attempt that begins. A crash repeats an attempt under the same number."""
    ordinal: int
    """The run in which the step begins again."""
    void_after: int = 0
    """The items of `position` after this offset are void. Earlier ones belong to other runs."""
    code_void_after: int | None = None
    """After a reset or a retry, the items of workflow code after this offset are void too."""

    def voids(self, item: StreamItem[object]) -> bool:
        """Return whether this marker takes an item of its stream back.

        Args:
            item: An item that the reader has got.
        """
        if item.position is None:
            after = self.code_void_after
            return after is not None and after < item.offset < self.offset
        return item.position == self.position and self.void_after < item.offset < self.offset


class StreamReader(Generic[T_co]):
    """An asynchronous iterator over a stream. `Run.read` returns it.

    It holds at most one page of items, and nothing in the engine, so it need not be closed. A wait
    that is cancelled, as by `asyncio.timeout`, loses no item: the next one goes on from there.
    """

    def __init__(
        self,
        client: Caller,
        workflow_id: str,
        ordinal: int | None,
        stream: StreamSource[Any],
        *,
        after: int | None,
        restarts: bool | Literal["all"],
        follows: int | None,
    ) -> None:
        if after is not None and type(after) is not int:
            raise TypeError(f"after={after!r}: pass the offset of an item as an int, or None")
        if after is not None and not 0 <= after <= OFFSET_MAX:
            raise ValueError(f"after={after!r}: pass the offset of an item, or None")
        self._client = client
        self._stream = stream
        self._has_restarts = restarts
        self._follows = None if after else follows
        self._request: ReadItemsRequest | None = ReadItemsRequest(
            workflow_id, ordinal, stream.name, after or 0, all_restarts=restarts == "all"
        )
        """The next request, or None once the chain has ended."""
        self._entries: deque[ItemEntry] = deque()
        self._lock = asyncio.Lock()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T_co:
        if not self._entries and not await self._fill():
            raise StopAsyncIteration
        return self._take()

    def next_blocking(self, bridge: LoopBridge) -> T_co:
        """Implement `SyncStreamReader`, which switches threads only once for each page."""
        if not self._entries and not bridge.call(self._fill):
            raise StopIteration
        return self._take()

    async def wait(self, timeout: Duration) -> bool:
        """Wait for the next entry or the end of the stream, and return whether it has come.

        This takes no entry, and raises the errors of the iteration. `wait(0)` thus checks the run
        and the offset before a response begins.

        Args:
            timeout: How long to wait. With 0, the reader asks only for what the stream has now.
        """
        timeout_s = seconds(timeout)
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s or None):
                await self._fill(ITEM_WAIT_MS_MAX if timeout_s else 0)
        return bool(self._entries) or self._request is None

    async def _fill(self, wait_ms: int = ITEM_WAIT_MS_MAX) -> bool:
        """Return whether there are entries. Unless `wait_ms` is 0, wait for them or for the end."""
        async with self._lock:  # Tasks that share a reader must not each get the same page.
            while not self._entries and (request := self._request) is not None:
                request = replace(request, wait_ms=wait_ms)
                if self._follows:
                    self._request = await _after_chain(self._client, request, self._follows)
                    self._follows = None
                    continue
                page = _readable(request, await self._client.call(request))
                self._request = None if page.status else request.after_page(page)
                self._entries += (
                    page.entries
                    if self._has_restarts
                    else (entry for entry in page.entries if entry.value is not None)
                )
                if not (wait_ms or page.has_more):
                    break
        return bool(self._entries)

    def _take(self) -> T_co:
        entry = self._entries.popleft()
        offset, position, attempt = entry.offset, entry.position, entry.attempt
        if entry.value is None:
            void = entry.void_after, entry.code_void_after
            return cast("T_co", StreamRestart(offset, position, attempt, entry.ordinal, *void))
        value = _decoded(self._stream, entry.value, offset)
        return cast("T_co", StreamItem(value, offset, position or None, attempt, entry.ordinal))


class SyncStreamReader(Generic[T_co]):
    """The blocking form of `StreamReader`: `for item in run.read(tokens)`."""

    __slots__ = ("_bridge", "_reader")

    def __init__(self, reader: StreamReader[T_co], bridge: LoopBridge) -> None:
        self._reader = reader
        self._bridge = bridge

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T_co:
        return self._reader.next_blocking(self._bridge)

    def wait(self, timeout: Duration) -> bool:
        """Return whether the next entry or the end has come in time; see `StreamReader.wait`."""
        return self._bridge.call(lambda: self._reader.wait(timeout))


async def latest(
    client: Caller,
    workflow_id: str,
    ordinal: int | None,
    stream: StreamSource[T],
    timeout_s: float | None,
    follows: int | None,
) -> T:
    """Return the newest value of a stream; see `Run.latest`."""
    wait_ms = 0 if timeout_s == 0 else ITEM_WAIT_MS_MAX
    request = ReadItemsRequest(workflow_id, ordinal, stream.name, 0, wait_ms, is_latest=True)
    lacks = f"run {workflow_id!r} has written no item to the stream {stream.name!r}"
    limit = asyncio.timeout(timeout_s or None)
    try:
        async with limit:
            if follows:
                request = await _after_chain(client, request, follows)
            while not (page := _readable(request, await client.call(request))).entries:
                if page.status:
                    raise WorkflowFinished(f"{lacks}, and has ended")
                if not wait_ms:
                    raise TimeoutError
                request = request.after_page(page)
    except TimeoutError:
        raise TimeoutError(f"{lacks} within {timeout_s:g} s; the run continues") from None
    (entry,) = page.entries
    assert entry.value is not None, "the newest item is no marker"
    return _decoded(stream, entry.value, entry.offset)


async def _after_chain(client: Caller, request: ReadItemsRequest, ordinal: int) -> ReadItemsRequest:
    """Wait for the end of a chain, and return the request for the run that follows it (QU-10)."""
    skip = replace(request, ordinal=ordinal, last=1, is_latest=False)
    while not (page := await client.call(skip)).status:
        if not (skip.wait_ms or page.has_more):
            raise TimeoutError
        skip = skip.after_page(page)
    return replace(request, ordinal=page.ordinal + 1)


def _readable(request: ReadItemsRequest, page: ItemPage) -> ItemPage:
    """Return a page, unless it has placeholders for values (EN-5)."""
    if page.unreadable:
        run = f"{request.workflow_id}/{place_of(page.begin)[0]}"
        raise key_error(run, page.unreadable, is_damaged=page.is_damaged)
    return page


def _decoded(stream: StreamSource[T], payload: bytes, offset: int) -> T:
    try:
        return stream.decode(payload)
    except DecodeError as error:
        error.add_note(f"the item has the offset {offset}; read with after={offset} to skip it")
        raise

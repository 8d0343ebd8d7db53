"""The progress of a graph's step, in a stream of its run that the step's next call reads back."""

import secrets
import zlib
from collections.abc import Iterable
from typing import Final

import msgspec

from fusee.api.requests import ITEM_WAIT_MS_MAX, ReadItemsRequest
from fusee.base.errors import RunNotFound
from fusee.base.limits import ITEM_BYTES_MAX
from fusee.embed.streams import readable
from fusee.engine.runs.run_state import AttemptState
from fusee.integrations.langgraph.patches import Place, Thread, apply_patch, copy_of, make_patch
lazy from fusee.executor.attempt import Attempt

STREAM: Final = "fusee.langgraph"
_PART_BYTES_MAX: Final = ITEM_BYTES_MAX // 2


class Part(msgspec.Struct, frozen=True, array_like=True):
    """An item of the stream: a part of a record. It is part of the stored format."""

    step_key: str
    number: int
    """How many records precede this one. With -1, a new call of the step begins."""
    is_last: bool
    data: bytes


_decode_part = msgspec.json.Decoder(Part).decode
_decode_record = msgspec.msgpack.Decoder(tuple[bytes, str]).decode
"""A record has a patch, and the text that the finished task has streamed."""


class Progress:
    """What one step has made durable. Only one thread at a time may call `save`."""

    def __init__(self, attempt: Attempt, initial: Thread) -> None:
        self.attempt = attempt
        self.initial = initial
        self._count = 0
        self._compressor = zlib.compressobj(1)
        """It serves all records of one call, because each repeats much of the one before."""
        self.thread = copy_of(initial)
        self.texts: list[str] = []
        """What the finished tasks of earlier calls have streamed."""

    async def recover(self) -> None:
        """Read what earlier calls of the step have saved, also in a run that has been retried."""
        task = self.attempt.task
        assert type(task) is AttemptState
        is_copied = task.run.reset is not None and task.position <= task.run.reset.position
        first = int(task.key.split("/")[-2]) if is_copied else task.ordinal
        if not task.is_restart and first == task.ordinal:
            return
        # An earlier call may have items that are not committed yet. They all precede this one.
        end = Part(task.key, -1, is_last=False, data=secrets.token_bytes(8))
        self.attempt.write_item(STREAM, msgspec.json.encode(end))
        await self.attempt.commit_items(is_async=True)
        for ordinal in range(first, task.ordinal + 1):
            try:
                await self._read(ordinal, end)
                break
            except RunNotFound:
                if ordinal == task.ordinal:
                    raise

    async def _read(self, ordinal: int, end: Part) -> None:
        self._begin_again()
        task = self.attempt.task
        request = ReadItemsRequest(task.workflow_id, ordinal, STREAM, wait_ms=ITEM_WAIT_MS_MAX)
        pieces: list[bytes] = []
        decompressor = zlib.decompressobj()
        while True:
            page = readable(request, await self.attempt.caller.call(request))
            for entry in page.entries:
                if entry.position != task.position or entry.value is None:
                    continue
                part = _decode_part(entry.value)
                if part == end:
                    return
                if part.step_key != end.step_key or part.number < 0:
                    pieces, decompressor = [], zlib.decompressobj()
                    continue
                pieces.append(decompressor.decompress(part.data))
                if part.is_last:
                    self._take(part.number, b"".join(pieces))
                    pieces.clear()
            request = request.after_page(page)

    def _begin_again(self) -> None:
        self.thread, self.texts, self._count = copy_of(self.initial), [], 0

    def _take(self, number: int, record: bytes) -> None:
        if number == 0:
            self._begin_again()
        if number == self._count:  # Otherwise the earlier ones were deleted with their run.
            patch, text = _decode_record(record)
            apply_patch(self.thread, patch)
            self.texts.append(text)
            self._count += 1

    def save(self, thread: Thread, places: Iterable[Place], text: str = "") -> None:
        """Write the entries of a thread at these places, without waiting for their commit."""
        record = msgspec.msgpack.encode((make_patch(self.thread, thread, places), text))
        record = self._compressor.compress(record) + self._compressor.flush(zlib.Z_SYNC_FLUSH)
        for start in range(0, len(record), _PART_BYTES_MAX):
            stop = start + _PART_BYTES_MAX
            part = Part(self.attempt.key, self._count, stop >= len(record), record[start:stop])
            self.attempt.write_item(STREAM, msgspec.json.encode(part))
        self._count += 1

"""Choose which rows of `chunks` are compressed, and join such rows into a journal again.

A chunk has no flag. It is compressed if it is shorter than the part of the journal that it covers.
Each store chooses for itself, since checksums and exports cover the original bytes (RS-41).
"""

import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import FormatLevel
from fusee.base.limits import KIB
from fusee.record.group import decode_records, first_and_last, join_journal
from fusee.record.kinds import Started
from fusee.store.deflate import deflate
lazy from fusee.engine.projection.fold import Change, RunRow

CHUNK_BYTES_MIN = 4 * KIB
"""For a smaller chunk, zlib's fixed cost outweighs the gain."""
CHUNK_BYTES_MAX = 32 * KIB
"""More bytes are compressed as several chunks, because each call holds the GIL."""
TURN_BYTES_MIN = 512
TURN_BYTES_MAX = 8 * KIB
"""Outside this range of a run's average turn, compression would add too much to a step's cost."""
RATIO_MIN = 3
"""How much a workflow's chunks must shrink on average. zlib is slow on data that shrinks less."""
CREDIT_BYTES_MAX = 8 * KIB
SKIPPED_BYTES_PER_CREDIT = 256
WORKFLOWS_MAX = 1_000


class ChunkCompressor:
    """Compresses the chunks of one database, where that is allowed and worth its time."""

    def __init__(self) -> None:
        self._is_allowed = False
        self._unpaused_bytes = 0
        self._checked_number = 0
        """The newest run whose format level was read."""
        self._credits: dict[str, int] = {}
        """For each workflow, the bytes saved beyond `RATIO_MIN`. Below zero, chunks are skipped."""

    def accepts(self, change: Change, read_stored: Callable[[RunRow], bytes]) -> bool:
        """Return whether a change may go to `compress`. `read_stored` gives its earlier turns."""
        row = change.row
        if len(change.journal) < CHUNK_BYTES_MIN:
            return False
        if not TURN_BYTES_MIN * row.turns <= row.journal_bytes <= TURN_BYTES_MAX * row.turns:
            return False
        if not self._is_allowed and row.number > self._checked_number:
            # A run starts at a level only after the group has committed that level (RS-40).
            is_grown = change.start and change.groups  # Not a piece of a checkpoint.
            turns = read_stored(row) + change.journal if is_grown else change.journal
            self._is_allowed = level_of(row, turns) >= FormatLevel.COMPRESSED_CHUNKS
            self._checked_number = row.number
        return self._is_allowed

    def compress(self, change: Change, pause: Callable[[], None]) -> Iterator[tuple[int, bytes]]:
        """Yield the start and the data of each chunk for the new turns of a run."""
        turns, workflow = change.journal, change.row.workflow
        credit = self._credits.get(workflow, CREDIT_BYTES_MAX)
        done = 0
        while credit >= 0 and len(turns) - done >= CHUNK_BYTES_MIN:
            piece = turns[done : done + CHUNK_BYTES_MAX]
            data = deflate(piece)
            yield change.start + done, data
            done += len(piece)
            credit = min(credit + len(piece) // RATIO_MIN - len(data), CREDIT_BYTES_MAX)
            self._unpaused_bytes += len(piece)
            if self._unpaused_bytes >= CHUNK_BYTES_MAX:
                self._unpaused_bytes = 0
                pause()
        if done < len(turns):
            yield change.start + done, turns[done:]
            credit += (len(turns) - done) // SKIPPED_BYTES_PER_CREDIT
        if len(self._credits) >= WORKFLOWS_MAX:
            self._credits.clear()
        self._credits[workflow] = credit


def level_of(row: RunRow, turns: bytes) -> int:
    """Return the format level at which a run started, or 0 if `turns` is not its whole journal."""
    with suppress(msgspec.MsgspecError, UnicodeDecodeError):
        first, _ = first_and_last(join_journal(row.turns, turns))
        for record in decode_records(first):
            if isinstance(record, Started):
                return record.format_level
    return 0


def join_chunks(row: RunRow, head: bytes, chunks: Sequence[tuple[int, bytes]]) -> bytes:
    """Return a run's turns from its head, and the start and the data of each of its chunks.

    Raises `RunStoreDamaged`. The caller must still verify the journal's checksum.
    """
    parts = [head]
    ends = [*(start for start, _ in chunks[1:]), row.journal_bytes]
    try:
        for (start, data), end in zip(chunks, ends, strict=False):
            is_compressed = len(data) < end - start
            parts.append(zlib.decompress(data, bufsize=CHUNK_BYTES_MAX) if is_compressed else data)
        return b"".join(parts)
    except zlib.error, TypeError:  # Damage can also change the type of a column.
        raise RunStoreDamaged(f"the journal of run {row.id}/{row.ordinal} is damaged") from None

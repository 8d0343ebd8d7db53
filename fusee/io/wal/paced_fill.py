"""Fill a new segment in small durable pieces that follow the log's progress (S-24)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.io.host.pacer import PIECE_BYTES
from fusee.log.device import FLUSH
from fusee.log.segment import empty_piece

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from fusee.io.host.pacer import Pacer
    from fusee.log.segment import SegmentHeader

PIECES_AT_ONCE_MAX = 16
LATE_PARTS = 16
"""A late fill writes this fraction of its backlog at once, so that it keeps up on a slow disk."""
POLL_S = 0.005
POLLS_MAX = 10
"""A fill that is ahead still writes a piece after this many polls, so that its thread ends."""


def paced_fill(
    header: SegmentHeader, due_share: Callable[[], float], pacer: Pacer
) -> Iterator[bytes | memoryview]:
    """Yield the content of a new segment for `Device.create`.

    `due_share` returns the share of the file that should be written by now. From 1 on, the rest is
    written at full speed.
    """
    done, size_bytes = 0, header.size_bytes
    while done < size_bytes:
        for _ in range(POLLS_MAX):
            if due_share() * size_bytes > done:
                break
            pacer.sleep(POLL_S)
        share = due_share()
        late_pieces = int(share * size_bytes - done) // (LATE_PARTS * PIECE_BYTES)
        if late_pieces <= 0 and share < 1:
            pacer.pause()
        count = min(max(1, late_pieces), PIECES_AT_ONCE_MAX)
        piece = empty_piece(header, done, count * PIECE_BYTES)
        done += len(piece)
        yield piece
        if share < 1:
            yield FLUSH

"""Fill a new segment in small durable pieces that follow the log's progress (S-24)."""

from collections.abc import Callable, Iterator

from fusee.io.host.pacer import PIECE_BYTES, Pacer
from fusee.log.device import FLUSH
from fusee.log.segment import SegmentHeader, empty_piece

PIECES_AT_ONCE_MAX = 16
INTERVAL_S = 0.02
"""The time between two flushes. More and smaller ones would raise the median of a fast log."""


def paced_fill(
    header: SegmentHeader, due_share: Callable[[], float], pacer: Pacer
) -> Iterator[bytes | memoryview]:
    """Yield the content of a new segment for `Device.create`.

    `due_share` returns the share of the file that should be written by now. From 1 on, the rest is
    written at full speed. While it does not change, the log is idle, and the pieces need no pause.
    """
    done, size_bytes, share = 0, header.size_bytes, None

    def due_pieces() -> int:
        return int(due_share() * size_bytes - done) // PIECE_BYTES

    while done < size_bytes:
        if due_share() < 1 and due_pieces() < PIECES_AT_ONCE_MAX:
            is_idle, share = due_share() == share, due_share()
            if not is_idle:
                pacer.sleep(INTERVAL_S)
            pacer.pause(is_hurried=lambda: due_pieces() > 1)
        count = min(max(1, due_pieces()), PIECES_AT_ONCE_MAX)
        piece = empty_piece(header, done, count * PIECE_BYTES)
        done += len(piece)
        yield piece
        if due_share() < 1:
            yield FLUSH

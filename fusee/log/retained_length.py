"""Decide how much log a replica keeps although the run stores already hold it (C-15, C-16)."""

from collections.abc import Mapping, Sequence
from typing import Final

from fusee.base.limits import STORAGE_RESERVE_BYTES
lazy from fusee.log.archive_hold import ArchiveHold
lazy from fusee.log.segment import SegmentHeader
lazy from fusee.log.superblock import LogBase

AWAITED_FACTOR: Final = 16
"""While a peer is catching up, this many times more log is kept: 4 GiB."""
GO_AT_ONCE_MAX: Final = 8
"""The most segments to release in one trim. Each waits for the disk, which delays heartbeats."""


def first_kept(
    headers: Mapping[int, SegmentHeader], kept_bytes: int, free_bytes: int, *, is_awaited: bool
) -> int:
    """Return the number of the oldest segment to keep.

    `kept_bytes` is twice the amount of log after which a checkpoint mark is due.
    """
    left_bytes = kept_bytes // 2
    if is_awaited:
        # Leave room for what the log and the run store will write until the next mark.
        length_bytes = sum(header.size_bytes for header in headers.values())
        room_bytes = length_bytes + free_bytes - STORAGE_RESERVE_BYTES - 2 * kept_bytes
        left_bytes = max(left_bytes, min(AWAITED_FACTOR * left_bytes, room_bytes))
    first = 0
    for number in sorted(headers, reverse=True):
        left_bytes -= headers[number].size_bytes
        if left_bytes <= 0:
            first = number
            break
    is_short = free_bytes < STORAGE_RESERVE_BYTES
    return first if is_short else min(first, min(headers) + GO_AT_ONCE_MAX)


def first_held(
    hold: ArchiveHold,
    headers: Mapping[int, SegmentHeader],
    starts: Sequence[LogBase],
    free_bytes: int,
) -> int:
    """Return the number of the oldest segment to keep for the archive (AR-4).

    `starts` are the places at which the log could begin after a trim.
    """
    length_bytes = sum(header.size_bytes for header in headers.values())
    left_bytes = hold.allowance_bytes(length_bytes, free_bytes)
    needed = max((start.segment for start in starts if start.op <= hold.op), default=0)
    for number in sorted(headers, reverse=True):
        left_bytes -= headers[number].size_bytes
        if left_bytes <= 0:
            return max(needed, number)
    return needed

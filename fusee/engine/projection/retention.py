"""What a closed run leaves when its time is over (RS-9). Pure.

Runs go at marks in the log, by the time of the mark, never by a clock: so every replica deletes the
same rows at the same batch. What stays is the last ordinal of their IDs, for the keys of a run must
never come again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.checksum import hash_of_id
from fusee.engine.projection.fold import DIGEST_BYTES, DIGEST_SPACE, digest_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from fusee.engine.projection.fold import RunRow, StoreState

GONE_AT_ONCE_MAX = 20_000
"""So many runs go at one mark, those first whose time was over first. Replicas must agree on it, so
another number is another version of the schema."""
MARK_US_MIN = 10_000_000
"""There is no mark sooner after another because of old runs."""
MORE_US = 1_000_000
"""But where one has left some, which were more than go at once, the next one follows so soon: else
runs that end faster than that would stay for ever."""


class GoneRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The row of an ID that has lost runs: the last ordinal among those."""

    id_hash: int
    ordinal: int


def forget(
    state: StoreState,
    runs: Iterable[tuple[RunRow, int]],
    gone: Mapping[int, tuple[GoneRow, int]],
) -> tuple[StoreState, dict[int, tuple[GoneRow, int]]]:
    """Return the state without these runs, and the rows of their IDs.

    All rows come and go with their digests. `gone` holds what earlier marks left of the IDs.
    """
    content = int.from_bytes(state.content)
    changed: dict[int, tuple[GoneRow, int]] = {}
    for row, digest in runs:
        content -= digest
        id_hash = hash_of_id(row.id)
        before = changed.get(id_hash) or gone.get(id_hash)
        if before is not None:
            if before[0].ordinal >= row.ordinal:
                continue
            content -= before[1]
        left = GoneRow(id_hash, row.ordinal)
        changed[id_hash] = left, digest_of(left)
        content += changed[id_hash][1]
    summed = (content % DIGEST_SPACE).to_bytes(DIGEST_BYTES)
    return msgspec.structs.replace(state, content=summed), changed


def next_mark_us(expiry_us: int | None, mark_us: int) -> int | None:
    """Return when old runs want the next mark; None if there will be none to delete.

    `expiry_us` is when the time of the first closed run is over, `mark_us` when the last mark was.
    """
    if expiry_us is None:
        return None
    return mark_us + MORE_US if expiry_us <= mark_us else max(expiry_us, mark_us + MARK_US_MIN)

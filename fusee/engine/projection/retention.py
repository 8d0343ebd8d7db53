"""Delete closed runs whose retention period has ended (RS-9). Pure.

Runs are deleted at mark batches, by the mark's timestamp and never by a clock, so every replica
deletes the same rows at the same batch. The last ordinal of each ID is kept, because idempotency
keys must never repeat.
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
"""How many runs one mark deletes, earliest expiry first. All replicas must agree on this number, so
changing it needs a new schema version.
"""
MARK_US_MIN = 10_000_000
"""The shortest interval between two marks that retention requests."""
MORE_US = 1_000_000
"""The interval after a mark that could not delete all expired runs. With a longer one, runs could
expire faster than they are deleted.
"""


class GoneRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The row of an ID with deleted runs: the highest ordinal among them."""

    id_hash: int
    ordinal: int


def forget(
    state: StoreState,
    runs: Iterable[tuple[RunRow, int]],
    gone: Mapping[int, tuple[GoneRow, int]],
) -> tuple[StoreState, dict[int, tuple[GoneRow, int]]]:
    """Return the state without these runs, and the new `GoneRow` of each of their IDs.

    Every row is paired with its digest. `gone` has the existing `GoneRow`s of these IDs.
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
    """Return when retention needs the next mark; None if no run will expire.

    `expiry_us` is the earliest expiry of a closed run, and `mark_us` the time of the last mark.
    """
    if expiry_us is None:
        return None
    return mark_us + MORE_US if expiry_us <= mark_us else max(expiry_us, mark_us + MARK_US_MIN)

"""Delete closed runs whose retention period has ended (RS-9). Pure.

Runs are deleted at mark batches, by the times in the mark and never by a clock, so every replica
deletes the same rows at the same batch. The last ordinal of each ID is kept, because idempotency
keys must never repeat. So are its newest requests, which must not start a run again (ID-5).
"""

from collections.abc import Iterable, Mapping
from itertools import batched
from struct import Struct
from typing import Annotated, NamedTuple

import msgspec

from fusee.base.checksum import hash_of_id
from fusee.engine.projection.fold import (
    DIGEST_BYTES,
    DIGEST_SPACE,
    LONG_TAG,
    RunRow,
    StoreState,
    digest_of,
)
from fusee.log.batch import Batch, sections
lazy from fusee.base.clock_corrections import ClockCorrections

GONE_AT_ONCE_MAX = 20_000
"""How many runs one mark deletes, earliest expiry first. All replicas must agree on this number, so
changing it needs a new schema version.
"""
GONE_REQUESTS_MAX = 16
"""How many requests the row of a deleted ID remembers. All replicas must agree on this too."""
MARK_US_MIN = 10_000_000
"""The shortest interval between two marks that retention requests."""
MORE_US = 1_000_000
"""The interval after a mark that could not delete all expired runs. With a longer one, runs could
expire faster than they are deleted.
"""


_EXPIRED = Struct("<qqq")
_DIGITS = 12


class Expired(NamedTuple):
    """The expiries on which a mark acts: up to `until_us`, except those of one range (TM-3)."""

    until_us: int
    kept_after_us: int = 0
    kept_until_us: int = 0

    @staticmethod
    def of(mark: Batch) -> Expired:
        """Return what a mark says. One without content acts on all expiries up to its time."""
        for _, content in sections(mark):
            return Expired(*_EXPIRED.unpack(content))
        return Expired(mark.ts_us)

    def encode(self) -> bytes:
        """Return the content of a mark."""
        return _EXPIRED.pack(*self)

    def ranges(self) -> list[tuple[int, int]]:
        """Return the ranges of these expiries, each without its first time, earliest first."""
        ranges = (0, min(self.kept_after_us, self.until_us)), (self.kept_until_us, self.until_us)
        return [(after_us, until_us) for after_us, until_us in ranges if after_us < until_us]


NOTHING_EXPIRED = Expired(0)


def expired_at(trusted_us: int, corrections: ClockCorrections) -> Expired:
    """Return the expiries that have really passed, if group time has done so up to `trusted_us`.

    A run that closed before a corrected jump has aged by that jump, and gets it back (TM-7). The
    store finds runs by their expiry, so other runs that expire among those are kept as long.
    """
    kept_after_us, kept_until_us, offset_us = trusted_us, 0, corrections.offset_us
    earlier_offsets_us = [0, *(entry.offset_us for entry in corrections.entries)]
    for entry, earlier_us in zip(corrections.entries, earlier_offsets_us, strict=False):
        passed_us = trusted_us - (offset_us - earlier_us)
        if passed_us < entry.last_expiry_us:
            kept_after_us = min(kept_after_us, passed_us)
            kept_until_us = max(kept_until_us, entry.last_expiry_us)
    return (
        Expired(trusted_us, kept_after_us, kept_until_us) if kept_until_us else Expired(trusted_us)
    )


class GoneRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The row of an ID with deleted runs: the highest ordinal among them."""

    id_hash: int
    ordinal: int


class RememberingRow(GoneRow, frozen=True, array_like=True, gc=False):
    """The row of an ID with a deleted run of format level 9 or later (ID-5).

    It is a type of its own, so that the digest of any other row is what an earlier release gets.
    """

    requests: Annotated[str, msgspec.Meta(pattern="^(?:[0-9A-F]{24})*$")] = ""
    """In hexadecimal, an ordinal and a long tag for each of the newest requests, oldest first."""


def shared_form(row: RememberingRow) -> GoneRow:
    """Return a row that was read, as the type that replicas compare and exchange."""
    return row if row.requests else GoneRow(row.id_hash, row.ordinal)


def requests_of(row: GoneRow) -> dict[int, int]:
    """Return, by its long tag, the last deleted run of each request that a row remembers."""
    text = row.requests if isinstance(row, RememberingRow) else ""
    numbers = (int(text[at : at + _DIGITS], 16) for at in range(0, len(text), _DIGITS))
    return {tag: ordinal for ordinal, tag in batched(numbers, 2, strict=True)}


def _with_run(row: GoneRow, run: RunRow) -> GoneRow:
    """Return a row with one more deleted run. The order of such calls makes no difference."""
    requests = requests_of(row)
    if run.request & LONG_TAG:
        requests[run.request] = max(run.ordinal, requests.get(run.request, 0))
    newest = sorted((ordinal, tag) for tag, ordinal in requests.items())[-GONE_REQUESTS_MAX:]
    text = "".join(f"{number:0{_DIGITS}X}" for pair in newest for number in pair)
    return shared_form(RememberingRow(row.id_hash, max(row.ordinal, run.ordinal), text))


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
        left = _with_run(GoneRow(id_hash, 0) if before is None else before[0], row)
        if before is not None:
            if before[0] == left:
                continue
            content -= before[1]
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

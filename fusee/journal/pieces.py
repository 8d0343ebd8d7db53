"""Scan the records of a long journal in pieces, between which other work can run (BG-7)."""

from collections.abc import Generator, Iterator, Sequence

from fusee.record.kinds import AnyRecord, Completed, Scheduled

type Scan[T] = Generator[None, None, T]
"""A computation that yields after each piece, and returns its result."""

PIECE_RECORDS_MAX = 64


def pieces[T](items: Sequence[T]) -> Iterator[Sequence[T]]:
    """Yield the items in order, a few at a time."""
    for start in range(0, len(items), PIECE_RECORDS_MAX):
        yield items[start : start + PIECE_RECORDS_MAX]


def ends_piece(index: int) -> bool:
    """Return whether a scan yields at this index."""
    return (index + 1) % PIECE_RECORDS_MAX == 0


def at_once[T](scan: Scan[T]) -> T:
    """Run a scan to its end, and return its result."""
    try:
        while True:
            next(scan)
    except StopIteration as end:
        result: T = end.value
        return result


def without_operations(records: Sequence[AnyRecord]) -> list[AnyRecord]:
    """Leave out plain calls and outcomes, which are nearly all of a long journal."""
    return [one for one in records if type(one) is not Scheduled and type(one) is not Completed]

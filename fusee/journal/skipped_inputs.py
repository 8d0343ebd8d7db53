"""Choose the steps whose large arguments a replay does not encode (J-16).

A loop that passes a growing history to its steps would need quadratic time to compare them all.
So a replay skips the middle of such a chain of deltas. It compares the last input, which contains
the earlier ones and is the base of the next.
"""

from typing import Final

from fusee.base.checksum import hash128
from fusee.base.limits import KIB
from fusee.journal.history import DamagedJournal, History
from fusee.journal.inputs import delta_of
from fusee.record.delta import crc
from fusee.record.kinds import SCHEDULED_INPUT_DELTA, SCHEDULED_SKIPPABLE, Scheduled

GROWTH_BYTES_MIN: Final = 4 * KIB
"""How much larger than the start of its chain a skipped input is. Similar orders do not qualify."""


class FullReplayNeeded(Exception):
    """The code passes an input that the replay has skipped elsewhere. This holds no run."""


class SkippedInputs:
    """The finished steps whose inputs one replay skips."""

    __slots__ = ("_digests", "records")

    def __init__(self) -> None:
        self.records: dict[int, Scheduled] = {}
        """The record of each such step, by position."""
        self._digests: dict[tuple[str, int], set[bytes]] = {}

    def add(self, record: Scheduled, size_bytes: int, digest: bytes) -> None:
        """Skip the input of a step."""
        self.records[record.position] = record
        self._digests.setdefault((record.name, size_bytes), set()).add(digest)

    def has(self, name: str, data: bytes) -> bool:
        """Return whether this has the checksum of a skipped input of the step."""
        digests = self._digests.get((name, len(data)))
        return digests is not None and (crc(data) in digests or hash128(data) in digests)


def choose_skipped(history: History) -> SkippedInputs | None:
    """Return the inputs to skip, or None if there are none. Call it before the replay."""
    first_bytes: dict[int, int] = {}
    whole_bytes: dict[int, int] = {}
    grown: list[tuple[Scheduled, int, bytes]] = []
    bases: set[int] = set()
    for position, record in history.scheduled.items():
        if type(record) is not Scheduled or not record.flags & SCHEDULED_INPUT_DELTA:
            continue
        try:
            delta = delta_of(record)
            base = history.scheduled[delta.base]
        except DamagedJournal, KeyError:
            return None  # The replay reports the damage at its position.
        if delta.of_result:  # It begins a chain, as a whole input does.
            first_bytes[position] = whole_bytes[position] = delta.size_bytes
            continue
        bases.add(delta.base)
        first = first_bytes[position] = first_bytes.get(delta.base, base.size_bytes)
        whole_bytes[position] = delta.size_bytes
        base_bytes = whole_bytes.get(delta.base, base.size_bytes)
        # An input that mostly replaces a part of its base could change places with it.
        grows = delta.size_bytes - base_bytes > max(0, base_bytes - delta.copied_bytes)
        is_long = delta.size_bytes >= first + GROWTH_BYTES_MIN
        if record.flags & SCHEDULED_SKIPPABLE and grows and is_long:
            grown.append((record, delta.size_bytes, delta.checksum))
    if not grown:
        return None
    finished = {outcome.position for outcome in history.deliveries}
    skipped = SkippedInputs()
    for record, size_bytes, digest in grown:
        if record.position in bases and record.position in finished:
            skipped.add(record, size_bytes, digest)
    return skipped

"""The recent large inputs of one run: bases for new deltas, and for reading recorded ones (J-11).

The cache is no part of the format. A delta names its base by position, and a reader that does not
have the base in memory rebuilds it from the records. Replay fills the cache with the recorded
inputs. It takes what today's code passes only if that has the recorded checksum.
"""

from collections.abc import Mapping
from typing import Final

from fusee.base.checksum import hash128
from fusee.base.limits import (
    DELTA_BASE_BYTES_MAX,
    DELTA_BASES_MAX,
    DELTA_INPUT_BYTES_MIN,
    KIB,
    MIB,
)
from fusee.journal.history import DamagedJournal
from fusee.record.delta import (
    BadDelta,
    Checksum,
    Delta,
    apply_delta,
    common_prefix,
    decode_delta,
    encode_delta,
    make_delta,
)
from fusee.record.kinds import SCHEDULED_INPUT_DELTA, Completed, Immediate, OpKind, Scheduled

_SAMPLES: Final = 4
_SAMPLE_BYTES: Final = 64
_SHIFT_BYTES_MIN: Final = 16 * KIB
_BESIDE_RESULT_BYTES_MAX: Final = 64
"""If an input adds no more than this to a result, no other base could make its delta smaller."""
_MISSES_MAX: Final = 4
_UNSEARCHED_BYTES_MAX: Final = MIB
"""A step whose last inputs resembled nothing is searched again only after it has stored as much as
the cache holds, or this much. Workflows that pass unrelated documents then pay for few searches."""


class InputCache:
    """Whole inputs by position, oldest first, within `DELTA_BASES_MAX` and its byte limit."""

    __slots__ = ("_inputs", "_misses", "_of_result", "size_bytes")

    def __init__(self) -> None:
        self._inputs: dict[int, bytes] = {}
        self._misses: dict[str, tuple[int, int]] = {}
        """By step name: searches in a row that failed, and the bytes stored since the last one."""
        self._of_result = 0
        """The position of the last input whose base is a result."""
        self.size_bytes = 0

    def compress(
        self,
        position: int,
        name: str,
        data: bytes,
        checksum: Checksum = hash128,
        delta: Delta | None = None,
    ) -> bytes | None:
        """Remember a step's input. Return its encoded delta, or None if that would save little.

        `delta` is one from a result, if there is any. It is used unless a smaller one is found.
        """
        if delta is None or len(data) - delta.copied_bytes > _BESIDE_RESULT_BYTES_MAX:
            stored_bytes_max = len(data) - delta.copied_bytes if delta else len(data) * 3 // 4
            if stored := self._search(position, name, data, checksum, stored_bytes_max):
                return stored
        self._add(position, data, delta)
        return None if delta is None else encode_delta(delta)

    def _search(
        self, position: int, name: str, data: bytes, checksum: Checksum, stored_bytes_max: int
    ) -> bytes | None:
        """Return a small enough delta from an earlier input, and then remember the new input."""
        misses, unsearched = self._misses.pop(name, (0, 0))
        unsearched += len(data)
        if misses < _MISSES_MAX or unsearched >= min(self.size_bytes, _UNSEARCHED_BYTES_MAX):
            base = self._best_base(data)
            if base is not None:
                delta = make_delta(base, self._inputs[base], data, checksum)
                stored = encode_delta(delta)
                if len(stored) <= stored_bytes_max:
                    self._add(position, data, delta)
                    return stored
            misses, unsearched = misses + 1, 0
        self._misses[name] = misses, unsearched
        if len(self._misses) > DELTA_BASES_MAX:
            del self._misses[next(iter(self._misses))]
        return None

    def read(
        self,
        record: Scheduled,
        records: Mapping[int, Scheduled | Immediate],
        results: Mapping[int, Completed],
        *,
        verifies: bool = True,
    ) -> bytes:
        """Return the whole input of a record, and remember it. Raises `DamagedJournal`.

        `records` and `results` have the run's calls and outcomes by position. Reading the calls in
        order is fastest.
        """
        chain: list[tuple[int, Delta]] = []
        while (data := self._inputs.get(record.position)) is None:
            if not record.flags & SCHEDULED_INPUT_DELTA:
                data = record.input
                if record.op == OpKind.STEP and len(data) >= DELTA_INPUT_BYTES_MIN:
                    self._add(record.position, data, None)
                break
            delta = delta_of(record)
            chain.append((record.position, delta))
            if delta.of_result:
                if delta.base not in results or delta.base >= record.position:
                    why = f"the journal has no earlier result at its base, position {delta.base}"
                    raise _damaged(record.position, why)
                data = results[delta.base].payload
                break
            base = records.get(delta.base)
            if not isinstance(base, Scheduled) or delta.base >= record.position:
                raise _damaged(
                    record.position,
                    f"it is stored as a change to the input at position {delta.base}, but the"
                    " journal has no earlier step there",
                )
            record = base
        for position, delta in reversed(chain):
            try:
                data = apply_delta(delta, data, verifies=verifies)
            except BadDelta as error:
                raise _damaged(position, str(error)) from None
            self._add(position, data, delta)
        return data

    def _add(self, position: int, data: bytes, delta: Delta | None) -> None:
        inputs = self._inputs
        if delta is not None and delta.of_result:
            # A chain of steps passes each result on once, and would fill the cache with them.
            self.size_bytes -= len(inputs.pop(self._of_result, b""))
            self._of_result = position
        elif delta is not None and delta.copied_bytes >= len(inputs.get(delta.base, b"")) * 7 // 8:
            # The new input has nearly all of its base, so it serves in its place.
            self.size_bytes -= len(inputs.pop(delta.base, b""))
        inputs[position] = data
        self.size_bytes += len(data)
        while len(inputs) > DELTA_BASES_MAX or self.size_bytes > DELTA_BASE_BYTES_MAX:
            self.size_bytes -= len(inputs.pop(next(iter(inputs))))

    def _best_base(self, data: bytes) -> int | None:
        """Return the position of the input that resembles `data` most, None if none does.

        It is not always the newest one: a run may hold several conversations at once.
        """
        if self._inputs:
            position, base = next(reversed(self._inputs.items()))
            view, rest = memoryview(data), _SAMPLE_BYTES
            if base.startswith(view[:-rest]) or base.endswith(view[rest:]):
                return position  # Only a small argument differs.
        offsets = [len(data) * (2 * n + 1) // (2 * _SAMPLES) for n in range(_SAMPLES)]
        # Content that has moved further than this makes up a good part of the input, so storing
        # the input whole costs only a constant factor.
        shift = max(_SHIFT_BYTES_MIN, len(data) // 8)
        samples = [
            (data[at : at + _SAMPLE_BYTES], max(0, at - shift), at + shift) for at in offsets
        ]
        best = (0, 0, 0)
        for position, base in reversed(self._inputs.items()):
            hits = 0
            for sample, start, end in samples:
                hits += base.find(sample, start, end) >= 0
            if hits and hits >= best[0]:
                shared = common_prefix(base, 0, data, 0, min(len(base), len(data)))
                best = max(best, (hits, shared // _SAMPLE_BYTES, position))
        return best[2] or None


def delta_of(record: Scheduled) -> Delta:
    """Return the delta of a record that has `SCHEDULED_INPUT_DELTA`. Raises `DamagedJournal`."""
    try:
        return decode_delta(record.input)
    except BadDelta as error:
        raise _damaged(record.position, str(error)) from None


def _damaged(position: int, why: str) -> DamagedJournal:
    return DamagedJournal(f"the input at position {position} cannot be rebuilt: {why}")

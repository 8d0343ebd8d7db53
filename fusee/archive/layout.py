"""Read and write the objects of one group's archive.

    GROUP/head                   the only object that changes, by compare-and-swap
    GROUP/log/NUMBER             a segment: consecutive committed batches
    GROUP/bases/OP-ID/NUMBER     a chunk of a base

Each object is `magic | checksum | body`. The checksum also covers the object's key, so an object
that was copied over another one counts as altered (AR-7).
"""

import os
import re
from collections import deque
from collections.abc import Callable, Generator, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

import msgspec

from fusee.archive.errors import ArchiveDamaged, ArchiveError, ArchiveNotFound, ArchiveUnavailable
from fusee.archive.head import Base, Head, Position
from fusee.base.checksum import HASH_SIZE, hash128
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.log.batch import BadBatch, Batch, decode_batch
lazy from fusee.archive.objects import Objects, Version

PREFETCHED_MAX = 8
"""How many objects a reader downloads at a time."""
SWAPS_MAX = 10
_MAGIC = b"FUSEEAR1"
_GROUP = re.compile(r"[0-9a-f]{32}")
_encode = msgspec.msgpack.Encoder().encode
_decode_head = msgspec.msgpack.Decoder(Head).decode
_decode_segment = msgspec.msgpack.Decoder(list[bytes]).decode


def groups_in(objects: Objects) -> list[bytes]:
    """Return the IDs of the groups that have written to a location."""
    return [bytes.fromhex(name) for name in sorted(objects.folders()) if _GROUP.fullmatch(name)]


def new_base_name(op: int) -> str:
    """Return a name that no other upload of a base has."""
    return f"{op:020d}-{os.urandom(4).hex()}"


class Archive:
    """One group's archive. Thread-safe. The methods block, and raise `ArchiveError`."""

    def __init__(self, objects: Objects, group_id: bytes) -> None:
        self.group_id = group_id
        self.objects = objects
        self._prefix = group_id.hex()
        self._head_key = f"{self._prefix}/head"
        self.url = objects.name_of(self._prefix)

    def check_conditional_writes(self) -> None:
        """See `Objects.check_conditional_writes`."""
        self.objects.check_conditional_writes(f"{self._prefix}/probes")

    # ------------------------------------------------------------ the head

    def read_head(self) -> Head | None:
        """Return the stored head, or None if the first base has not been completed."""
        return self._read_head()[0]

    def with_later_segments(self, head: Head) -> Head:
        """Return a stored head together with the segments that were written after it (AR-10).

        This downloads only the last segment that is intact. `read_log` finds damage before that
        one, and `check_last_segment` after it.
        """
        numbers = sorted(self.segment_numbers(head.segment), reverse=True) if head.may_lag else []
        for number in numbers:
            key = self._segment_key(number)
            with suppress(ArchiveDamaged):
                if batches := self._decoded(key, self._get(key)):
                    return head.with_log(numbers[0], Position.of(batches[-1]))
        return head.with_log(max(numbers, default=0), head.end)

    def with_intact_segments(self, head: Head, last: int) -> tuple[Head, ArchiveDamaged | None]:
        """Return a head with the later segments that continue it, up to number `last` (AR-11).

        This downloads all of them. If one is missing or damaged, also return the error.
        """
        keys = map(self._segment_key, range(head.segment + 1, last + 1))
        try:
            for key, body in self._prefetched(keys):
                batches = self._batches_of(key, body, head.end)
                end = Position.of(batches[-1]) if batches else head.end
                head = head.with_log(head.segment + 1, end)
        except ArchiveDamaged as error:
            return head, error
        return head, None

    def check_last_segment(self, head: Head) -> None:
        """Raise `ArchiveDamaged` if a damaged segment may hide batches after the head's end."""
        if head.may_lag and head.segment >= head.bases[-1].segment:
            self.read_segment(head.segment, head.end)

    def require_head(self) -> Head:
        """Return the head with all later segments. Raises `ArchiveNotFound` if there is none."""
        return self.with_later_segments(self._require_stored_head())

    def require_intact_head(self) -> tuple[Head, ArchiveDamaged | None]:
        """Like `require_head`, but end before a missing or damaged segment, and name that one."""
        head = self._require_stored_head()
        numbers = self.segment_numbers(head.segment) if head.may_lag else ()
        return self.with_intact_segments(head, max(numbers, default=0))

    def _require_stored_head(self) -> Head:
        head = self.read_head()
        if head is None:
            raise ArchiveNotFound(
                f"{self.objects.name_of(self._head_key)} is missing: this group has not completed"
                " its first backup, or the object was deleted"
            )
        return head

    def _read_head(self) -> tuple[Head | None, Version | None]:
        found = self.objects.get(self._head_key)
        if found is None:
            return None, None
        head = _decode_head(self._body_of(self._head_key, found[0]))
        if head.format_level > NEWEST_LEVEL:
            raise ArchiveError(
                f"{self.url} is at format level {head.format_level}, and this release reads up to"
                f" level {NEWEST_LEVEL}. Upgrade Fusee"
            )
        return head, found[1]

    def update_head(self, change: Callable[[Head | None], Head]) -> Head:
        """Replace the head by `change(head)` atomically, and return the result (AR-2).

        If another writer comes first, `change` is called again with the new head. That head may
        already include the change.
        """
        for _ in range(SWAPS_MAX):
            before, version = self._read_head()
            after = change(before)
            if after == before or self._put(self._head_key, _encode(after), version):
                return after
        name = self.objects.name_of(self._head_key)
        raise ArchiveUnavailable(f"cannot put {name}: other writers keep changing it", "put")

    # ------------------------------------------------------------ segments

    def write_segment(self, number: int, batches: Sequence[Batch]) -> bool:
        """Create a segment. Return False if one with this number exists."""
        return self._put(self._segment_key(number), _encode([batch.data for batch in batches]))

    def read_segment(self, number: int, after: Position) -> list[Batch]:
        """Return the batches of a segment that follow `after`, checking that they continue it."""
        key = self._segment_key(number)
        return self._batches_of(key, self._get(key), after)

    def read_log(
        self, first_segment: int, last_segment: int, after: Position, end: Position
    ) -> Generator[tuple[int, list[Batch]]]:
        """Yield the batches from `after` to `end`, by segment and with its number (AR-7).

        A damaged segment raises `ArchiveDamaged` only when the iteration reaches it.
        """
        numbers = range(first_segment, last_segment + 1 if after.op < end.op else 0)
        key = self._head_key
        downloads = self._prefetched(map(self._segment_key, numbers))
        for number, (key, body) in enumerate(downloads, first_segment):
            batches = [b for b in self._batches_of(key, body, after) if b.op <= end.op]
            if batches:
                after = Position.of(batches[-1])
                if after.op == end.op and after != end:
                    break
                yield number, batches
            if after == end:
                return
        if after != end:
            raise self._damaged(key, f"does not lead to {end}, which the head names")

    def last_segment_number(self) -> int:
        """Return the highest number among the stored segments, or 0. This lists them all."""
        return max(self.segment_numbers(0), default=0)

    def segment_numbers(self, after: int) -> Generator[int]:
        """Yield the numbers of the stored segments that follow number `after`, in any order."""
        for page in self.objects.keys(f"{self._prefix}/log", self._segment_key(after)):
            yield from (number for number in map(_number_in, page) if number and number > after)

    def _segment_key(self, number: int) -> str:
        return f"{self._prefix}/log/{number:012d}"

    def _decoded(self, key: str, body: memoryview) -> list[Batch]:
        try:
            return [decode_batch(data) for data in _decode_segment(body)]
        except (BadBatch, msgspec.MsgspecError) as error:
            raise self._damaged(key, f"holds an invalid batch ({error})") from None

    def _batches_of(self, key: str, body: memoryview, after: Position) -> list[Batch]:
        later = [batch for batch in self._decoded(key, body) if batch.op > after.op]
        op, previous = after.op, after.hash
        for batch in later:
            if batch.op != op + 1 or batch.prev != previous:
                raise self._damaged(key, f"does not continue the hash chain after op {op}")
            op, previous = batch.op, batch.hash
        return later

    # ------------------------------------------------------------ bases

    def write_chunk(self, base_name: str, number: int, data: bytes) -> None:
        """Create a chunk of a base."""
        key = self._chunk_key(base_name, number)
        if not self._put(key, data) and bytes(self._get(key)) != data:
            raise self._damaged(key, "exists already, with other content")

    def has_chunks(self, base: Base) -> bool:
        """Return whether the store has all chunks of a base. Its listing may lag behind them."""
        pages = self.objects.keys(f"{self._prefix}/bases/{base.name}")
        numbers = {_number_in(key) for page in pages for key in page}
        unlisted = (number for number in range(base.chunk_count) if number not in numbers)
        return all(self.objects.get(self._chunk_key(base.name, n)) is not None for n in unlisted)

    def read_chunks(self, base: Base) -> Generator[bytes]:
        """Yield the chunks of a base in order."""
        keys = (self._chunk_key(base.name, number) for number in range(base.chunk_count))
        for _, body in self._prefetched(keys):
            yield bytes(body)

    def _chunk_key(self, base_name: str, number: int) -> str:
        return f"{self._prefix}/bases/{base_name}/{number:08d}"

    # ------------------------------------------------------------ expiry

    def delete_unreferenced(self, head: Head, is_stopped: Callable[[], bool]) -> None:
        """Delete the objects that this head and all later ones do not need (AR-6)."""
        first_segment = min(base.segment for base in head.bases)
        names = {base.name for base in head.bases}
        # A base at a later op may be an upload in progress.
        newest_op = head.bases[-1].at.op

        def is_old_segment(key: str) -> bool:
            number = _number_in(key)
            return number is not None and number < first_segment

        def is_old_chunk(key: str) -> bool:
            name = key.split("/")[2]
            op = name.partition("-")[0]
            return name not in names and op.isdecimal() and int(op) < newest_op

        for folder, is_old in (("log", is_old_segment), ("bases", is_old_chunk), ("probes", bool)):
            for page in self.objects.keys(f"{self._prefix}/{folder}"):
                if is_stopped():
                    return
                self.objects.delete([key for key in page if is_old(key)])

    # ------------------------------------------------------------ objects

    def _put(self, key: str, body: bytes, replaces: Version | None = None) -> bool:
        return self.objects.put(key, b"".join((_MAGIC, _checksum(key, body), body)), replaces)

    def _get(self, key: str) -> memoryview:
        found = self.objects.get(key)
        if found is None:
            raise self._damaged(key, "is missing")
        return self._body_of(key, found[0])

    def _body_of(self, key: str, data: bytes) -> memoryview:
        body = memoryview(data)[len(_MAGIC) + HASH_SIZE :]
        if not data.startswith(_MAGIC + _checksum(key, body)):
            raise self._damaged(key, "is truncated or altered: it does not match its checksum")
        return body

    def _prefetched(self, keys: Iterable[str]) -> Generator[tuple[str, memoryview]]:
        """Yield each key with its object's body, while the next objects are being downloaded."""
        window: deque[tuple[str, Future[memoryview]]] = deque()
        with ThreadPoolExecutor(PREFETCHED_MAX, "fusee-download") as pool:
            for key in keys:
                window.append((key, pool.submit(self._get, key)))
                if len(window) == PREFETCHED_MAX:
                    yield window[0][0], window.popleft()[1].result()
            while window:
                yield window[0][0], window.popleft()[1].result()

    def _damaged(self, key: str, problem: str) -> ArchiveDamaged:
        return ArchiveDamaged(f"{self.objects.name_of(key)} {problem}")


def _checksum(key: str, body: bytes | memoryview) -> bytes:
    return hash128(key.encode(), b"\0", body)


def _number_in(key: str) -> int | None:
    name = key.rpartition("/")[2]
    return int(name) if name.isdecimal() else None

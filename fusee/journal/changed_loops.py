"""Find a loop that would skip or repeat work, because its recorded calls no longer fit it (J-29).

A loop has sent pages 0 and 1 of size 2, and a deploy sets the size to 4. The replay passes other
inputs to those calls, and then asks for page 2 of size 4, so four items are never sent.

Three inputs show this: the *recorded* one of a call, the one that the replay has *passed* instead,
and that of the loop's *following* call. What differs between the last two is the loop's variable.
A change to anything else is that of a constant, such as a URL or a price, and is harmless unless
that constant is the size of a page. This is a heuristic.
"""

import re
from collections.abc import Container, Iterator
from difflib import SequenceMatcher
from math import isclose
from typing import Any, NamedTuple

import msgspec

from fusee.values.codec.plan import class_of

TOKENS_MAX = 400
"""Longer parts of two texts are not compared word by word, which takes quadratic time."""
_TOKEN = re.compile(r"\d+|[^\W\d]+|.", re.DOTALL)
_NAMED_NUMBER = re.compile(r"([^\W\d]+)[\s=:/]+(\d{1,18})\b")
_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+")
_SIZES = re.compile(
    r"batch|buckets|chunk|count|k|len|length|limit|n|pages|pagesize|partitions|parts|per|rows"
    r"|shards|size|step|stride|take|top|total",
    re.IGNORECASE,
)
"""The words in the name of a number that says how a loop divides its work."""
_REQUEST_DIGEST = re.compile(rb'"request_sha256":"[0-9a-f]{64}"|\{"prompt":"[0-9a-f]{32}"\}')
"""What an agent's step records in place of a model's request, in Python and in TypeScript."""

Place = tuple[str, object]
"""The line of a call, which may be unknown, and its callers."""


class _Loop:
    """The calls of one callee at one place."""

    __slots__ = ("is_last_suspect", "suspects", "unjudged")

    def __init__(self) -> None:
        self.unjudged: tuple[int, bytes, bytes] | None = None
        """The position and both inputs of the last call, if they differ."""
        self.suspects: list[int] = []
        """The positions of the calls whose work has changed."""
        self.is_last_suspect = False

    def follow(self, following: bytes) -> None:
        """Judge the last call by the input of the one after it."""
        last, self.unjudged, self.is_last_suspect = self.unjudged, None, False
        if last is not None and has_other_work(last[1], last[2], following):
            self.suspects.append(last[0])
            self.is_last_suspect = True


class ChangedLoops:
    """The loops of one replay in which an input has changed."""

    __slots__ = ("_loops",)

    def __init__(self) -> None:
        self._loops: dict[object, dict[Place, _Loop]] = {}

    def has(self, callee: object) -> bool:
        """Return whether the calls of a callee must be noted."""
        return callee in self._loops

    def has_open(self) -> bool:
        """Return whether the place of a new call can still decide about a loop."""
        loops = (loop for places in self._loops.values() for loop in places.values())
        return any(loop.unjudged is not None or loop.suspects for loop in loops)

    def replayed(
        self, callee: object, place: Place, position: int, recorded: bytes, passed: bytes
    ) -> None:
        """Note a replayed call."""
        loop = self._find(callee, place)
        if loop is not None:
            loop.follow(passed)
        if recorded != passed:
            if loop is None:
                loop = self._loops.setdefault(callee, {})[place] = _Loop()
            loop.unjudged = position, recorded, passed

    def broken_at(
        self, callee: object, place: Place, passed: bytes, changed: Container[int]
    ) -> int | None:
        """Note a new call. If its loop must not go on, return the position of a changed call.

        `changed` lacks the positions whose inputs have only changed places. One changed call among
        others that fit, and that have followed it, is an edit of one item.
        """
        if (loop := self._find(callee, place)) is None:
            return None
        loop.follow(passed)
        suspects = [position for position in loop.suspects if position in changed]
        is_last = loop.is_last_suspect and loop.suspects[-1] in changed
        loop.suspects.clear()  # Each load reports a loop once.
        return suspects[0] if is_last or len(suspects) > 1 else None

    def _find(self, callee: object, place: Place) -> _Loop | None:
        """An unknown line matches any. A program in another language may leave out its lines."""
        loops = self._loops.get(callee, {})
        if (loop := loops.get(place) or loops.get(("", place[1]))) or place[0]:
            return loop
        return next((one for known, one in loops.items() if known[1] == place[1]), None)


class _Number(NamedTuple):
    """A whole number in the three inputs."""

    name: str
    recorded: int
    passed: int
    following: int


def has_other_work(recorded: bytes, passed: bytes, following: bytes) -> bool:
    """Return whether a call of a loop now stands for another part of the work than it did."""
    if any(map(_REQUEST_DIGEST.search, (recorded, passed, following))):
        return False  # A digest changes as a whole, also if only the instructions have changed.
    numbers: list[_Number] = []
    try:
        old, now, later = map(msgspec.json.decode, (recorded, passed, following))
        if _has_other_item(old, now, later, "", numbers):
            return True
    except ValueError, RecursionError:
        return passed != following
    strides = {one.following - one.passed for one in numbers}
    sizes = (one for one in numbers if one.recorded != one.passed == one.following)
    return any(
        (size.passed > 1 and size.passed in strides) or (1 in strides and _may_be_size(size.name))
        for size in sizes
    )


def _may_be_size(name: str) -> bool:
    return not name or any(map(_SIZES.fullmatch, _WORD.findall(name)))


def _has_other_item(old: Any, now: Any, later: Any, name: str, numbers: list[_Number]) -> bool:
    """Return whether a part that varies from call to call has changed. Collect the numbers."""
    kind = class_of(now)
    if old == now == later:
        return False
    if kind is type(old) is type(later):
        if kind is dict:
            keys = (key for key in now if key in old and key in later)
            return any(_has_other_item(old[k], now[k], later[k], k, numbers) for k in keys)
        if kind is list:
            return _has_other_items(old, now, later, numbers)
        if kind is str:
            numbers += _numbers_in(old, now, later)
            return old != now != later and _has_other_words(old, now, later)
        if kind is int:
            numbers.append(_Number(name, old, now, later))
    return bool(old != now != later) and not _is_same_amount(old, now)


def _is_same_amount(old: Any, now: Any) -> bool:
    """Return whether a number has only got another type, as a `float` that is a `Decimal` now."""
    try:
        return type(old) is not type(now) and isclose(float(old), float(now), rel_tol=1e-15)
    except TypeError, ValueError, OverflowError:
        return False


def _has_other_items(old: list[Any], now: list[Any], later: list[Any], numbers: Any) -> bool:
    if len(later) > len(now) and later[: len(now)] == now:
        return False  # It is a history that grows, as that of a conversation.
    if old != now and sorted(map(repr, old)) == sorted(map(repr, now)):
        return False  # It has the same items in another order, as a list that was made from a set.
    if len(old) != len(now):
        return now != later
    return any(_has_other_item(*items, "", numbers) for items in zip(old, now, later, strict=False))


def _numbers_in(*texts: str) -> Iterator[_Number]:
    """Yield the numbers that follow a word in all three texts, as in "?page=2&size=50"."""
    old, now, later = (dict(_NAMED_NUMBER.findall(text)) for text in texts)
    for name in old.keys() & now.keys() & later.keys():
        yield _Number(name, int(old[name]), int(now[name]), int(later[name]))


def _has_other_words(*texts: str) -> bool:
    """Return whether the recorded text lacks this call's own words, or has those of the next."""
    old, now, later = (_TOKEN.findall(text) for text in texts)
    recorded, passed = _joined(old), _joined(now)
    for own, next_ones in _differences(now, later):
        if own and _joined(own) not in recorded:
            return True
        if next_ones and _joined(next_ones) in recorded and _joined(next_ones) not in passed:
            return True
    return False


def _joined(tokens: list[str]) -> str:
    """Return a text in which only whole tokens are found."""
    return "\0".join(["", *tokens, ""])


def _differences(one: list[str], other: list[str]) -> list[tuple[list[str], list[str]]]:
    """Return the parts in which two lists differ."""
    shared = _common_length(one, other)
    one, other = one[shared:], other[shared:]
    shared = _common_length(one[::-1], other[::-1])
    one, other = one[: len(one) - shared], other[: len(other) - shared]
    if max(len(one), len(other)) > TOKENS_MAX:
        return [(one, other)]
    edits = SequenceMatcher(None, one, other, autojunk=False).get_opcodes()
    return [(one[a:b], other[c:d]) for tag, a, b, c, d in edits if tag != "equal"]


def _common_length(one: list[str], other: list[str]) -> int:
    pairs = enumerate(zip(one, other, strict=False))
    return next((index for index, (a, b) in pairs if a != b), min(len(one), len(other)))

"""The order of workflow versions.

Two versions are compared part by part. Numbers compare as numbers, and a release follows its
pre-releases. If they first differ in other text, such as a commit hash, neither follows the other.
"""

import re
from collections.abc import Iterable
from functools import lru_cache

from fusee.base.patterns import lazy_pattern

_Part = tuple[int, int] | str
"""A rank and a number, or text that has no order."""
_PART = lazy_pattern(
    r"(?P<hash>(?<![a-z0-9])g?(?=[0-9]*[a-f])[0-9a-f]{7,}(?![a-z0-9]))"
    r"|(?P<number>[0-9]+)"
    r"|(?P<stage>(?<=[0-9._-])[abc](?=[0-9]))"
    r"|[^0-9._\s:+-]+"
)
_END, _NUMBER = 0, 2
_RANKS = {"dev": -4, "snapshot": -4, "alpha": -3, "beta": -2, "pre": -1, "rc": -1, "post": 1}
_STAGES = {"a": _RANKS["alpha"], "b": _RANKS["beta"], "c": _RANKS["rc"]}


def follows(version: str, other: str) -> bool:
    """Return whether a version is known to be newer than another."""
    for part, other_part in zip(_parts(version), _parts(other), strict=False):
        if part != other_part:
            return (
                not isinstance(part, str) and not isinstance(other_part, str) and part > other_part
            )
    return False


def newest_versions(versions: Iterable[str]) -> list[str]:
    """Return the versions that no other follows. There is one, unless some have no order."""
    given = list(versions)
    return [one for one in given if not any(follows(other, one) for other in given)]


def in_order(versions: Iterable[str]) -> list[str]:
    """Return versions from the oldest to the newest. Those without an order are sorted as text."""
    left, ordered = sorted(versions, key=_text_order), list[str]()
    while left:
        ordered.append(newest_versions(left)[-1])
        left.remove(ordered[-1])
    return ordered[::-1]


def unordered_text(name: str, versions: Iterable[str], chosen: str) -> str:
    """Return the warning for a choice among versions that have no order."""
    return (
        f"the versions {', '.join(versions)} of workflow {name!r} have no order, so a run that"
        f" names none would get {chosen}; name the version, or number the versions"
    )


@lru_cache(maxsize=1024)
def _parts(version: str) -> tuple[_Part, ...]:
    parts: list[_Part] = []
    for found in _PART.finditer(re.sub(r"^v(?=[0-9])", "", version.lower())):
        if found["number"]:
            parts.append((_NUMBER, int(found[0])))
        else:
            rank = (_STAGES if found["stage"] else _RANKS).get(found[0])
            _append(parts, found[0] if rank is None else (rank, 0))
    _append(parts, (_END, 0))
    return tuple(parts)


def _append(parts: list[_Part], part: _Part) -> None:
    """Add a part that is no number. Zeros before it do not count, so 2.0 follows 2.0.0-rc1."""
    while len(parts) > 1 and parts[-1] == (_NUMBER, 0) and parts[-2][0] == _NUMBER:
        parts.pop()
    parts.append(part)


def _text_order(version: str) -> tuple[tuple[int, int | str], ...]:
    """Return the sort key of earlier releases, so that their choice among such versions stays."""
    parts = version.replace("-", ".").split(".")
    return tuple((0, int(part)) if part.isdecimal() else (1, part) for part in parts)

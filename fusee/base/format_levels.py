"""Format levels: which stored and transmitted formats a build can read (K-4).

A level is a set of additions to the formats: record kinds, message types, fields, flags, payload
encodings or a store schema. Each level includes the ones below it. A group uses an addition only
after it has committed the addition's level, which it does only when every member can read it.

To add a level, add a member to `FormatLevel`, and guard each use of the addition:

    if log.format_level < FormatLevel.FORWARDED_OUTCOMES:
        _log.warning(level_needed("forwarding a step's outcome", FormatLevel.FORWARDED_OUTCOMES))
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final


class FormatLevel(IntEnum):
    """The levels that this build reads. Numbers are stored and sent, so they are never reused."""

    INITIAL = 1
    """The first release. Its members announce no level."""
    FORWARDED_OUTCOMES = 2
    """A deposed primary sends the outcomes of finished steps to its successor."""
    PRIMARY_HEAD = 2
    """A primary tells a member that connects how far it has ordered, which ends doubts (H-12)."""
    START_CONTEXT = 2
    """A start carries its workflow's retention, and its caller's trace context."""


INITIAL_LEVEL: Final[int] = FormatLevel.INITIAL.value
NEWEST_LEVEL: Final[int] = max(FormatLevel).value


def level_needed(feature: str, level: int) -> str:
    """Return the text for an error or log line about a feature that the group cannot use yet."""
    return (
        f"{feature} needs format level {level:d}, which this group has not committed yet. Upgrade"
        " every replica, then run `fusee cluster upgrade --finalize`"
    )

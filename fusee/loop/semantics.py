"""Select the version of asyncio that a run sees, independently of the running Python.

asyncio's corner cases change between versions of Python, and a replay must take the same path as
the first execution. So the start of a run decides how they behave for its whole life:

    started at format level 3 or later    as on Python 3.15, on every Python
    started earlier                       as on the Python that its first record names
"""

from __future__ import annotations

import re
from typing import NamedTuple

from fusee.base.format_levels import FormatLevel


class Semantics(NamedTuple):
    """The behaviour of one run's event loop."""

    asyncio_version: tuple[int, int]
    """The Python whose task groups, locks, `uncancel` and `as_completed` the run sees."""
    is_legacy: bool
    """Whether the run keeps the rules for timers, async generators and anyio of levels 1 and 2."""


CURRENT = Semantics((3, 15), is_legacy=False)
"""Journals depend on this value. Another behaviour for new runs needs a new format level."""


def semantics_of(format_level: int, python: str) -> Semantics:
    """Return the behaviour of a run that was started at this level and on this Python version."""
    if format_level >= FormatLevel.RUN_SEMANTICS:
        return CURRENT
    version = re.match(r"(\d+)\.(\d+)", python)
    if version is None:  # The simulator records no version.
        return Semantics(CURRENT.asyncio_version, is_legacy=True)
    return Semantics((int(version[1]), int(version[2])), is_legacy=True)

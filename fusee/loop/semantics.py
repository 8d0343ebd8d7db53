"""Select the version of asyncio that a run sees, independently of the running Python.

asyncio's corner cases change between versions of Python, and a replay must take the same path as
the first execution. So the start of a run decides how they behave for its whole life:

    started at format level 3 or later    as on Python 3.15, on every Python
    started earlier                       as on the Python that its first record names
"""

import re
from typing import NamedTuple

from fusee.base.run_rules import NEWEST_RULES, RunRules


class Semantics(NamedTuple):
    """The behaviour of one run's event loop."""

    asyncio_version: tuple[int, int]
    """The Python whose task groups, locks, `uncancel` and `as_completed` the run sees."""
    rules: RunRules


CURRENT = Semantics((3, 15), NEWEST_RULES)
"""Journals depend on this value. Another behaviour for new runs needs a new format level."""


def semantics_of(rules: RunRules, python: str) -> Semantics:
    """Return the behaviour of a run that has these rules, and was started on this Python."""
    version = re.match(r"(\d+)\.(\d+)", python)
    if rules.pins_asyncio or version is None:  # The simulator records no version.
        return Semantics(CURRENT.asyncio_version, rules)
    return Semantics((int(version[1]), int(version[2])), rules)

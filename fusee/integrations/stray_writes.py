"""Warn of writes that a transactional step makes, but that do not commit with it (DB-17)."""

from __future__ import annotations

import re

from fusee.integrations.steps import LOGGER
from fusee.sdk.current import current_step

_WRITE = re.compile(
    r"(?:\s|/\*.*?\*/|--[^\n]*\n)*+(?:INSERT|UPDATE|DELETE|MERGE|REPLACE|TRUNCATE"
    r"|WITH\b.*[()]\s*(?:INSERT|UPDATE|DELETE|MERGE))\s",
    re.IGNORECASE | re.DOTALL,
)
_WARNED: set[tuple[str, str]] = set()
"""The functions and mistakes that have had their warning."""


def is_write(statement: object) -> bool:
    """Return whether a statement changes rows. The functions that it calls are not examined."""
    return _WRITE.match(str(statement)) is not None


def warn_once(name: str, mistake: str) -> None:
    """Log a mistake of the running step, whose function has this name."""
    if (name, mistake) not in _WARNED:
        _WARNED.add((name, mistake))
        LOGGER.warning("the transactional step %s (%s) %s", name, current_step().key, mistake)

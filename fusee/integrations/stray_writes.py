"""Warn of writes that a transactional step makes, but that do not commit with it (DB-17)."""

import re

from fusee.integrations.steps import LOGGER
from fusee.sdk.current import current_step

_WRITE = re.compile(
    r"(?:\s|/\*.*?\*/|--[^\n]*\n)*+(?:INSERT|UPDATE|DELETE|MERGE|REPLACE|TRUNCATE"
    r"|WITH\b.*[()]\s*(?:INSERT|UPDATE|DELETE|MERGE))\s",
    re.IGNORECASE | re.DOTALL,
)


def is_write(statement: object) -> bool:
    """Return whether a statement changes rows. The functions that it calls are not examined."""
    return _WRITE.match(str(statement)) is not None


def report_mistake(name: str, mistake: str) -> None:
    """Log a mistake of the running step, whose function has this name."""
    text, key = "the transactional step %s (%s) %s", current_step().key
    LOGGER.diagnose("write-outside-transaction", text, name, key, mistake, subject=(name, mistake))

"""Start runs of any earlier format level in a group that has not finalized its upgrade.

This release writes no group level below `OLDEST_LEVEL`, but a migrated directory has open runs of
every level. An ID from `old_id` stands for such a run: its first record gets the level in its name.
"""

import re
from typing import Any

from msgspec.structs import replace

from fusee.base.format_levels import INITIAL_LEVEL, OLDEST_LEVEL
from fusee.engine.commands import start
from fusee.engine.core import Core
from fusee.record.kinds import Started

_OLD_ID = re.compile(r"level(\d)-")
_start = start.start


def run_level_of(seed: int) -> int:
    """Return the level of the runs that a seed keeps open across its upgrade."""
    return INITIAL_LEVEL + seed // 5 % OLDEST_LEVEL


def old_id(level: int, name: str) -> str:
    """Return an ID whose run gets this level, if a client starts it before the upgrade."""
    return f"level{level}-{name}"


def _start_at_level(
    core: Core, workflow_id: str, started: Started, *more: Any, **named: Any
) -> Any:
    found = _OLD_ID.match(workflow_id)
    if found and started.parent is None and started.format_level == OLDEST_LEVEL:
        started = replace(started, format_level=int(found[1]))
    return _start(core, workflow_id, started, *more, **named)


start.start = _start_at_level

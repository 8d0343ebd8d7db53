"""The rules for a seed that is upgraded while old runs are open.

Every feature works on such a run, before and after the upgrade, although it keeps its level.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from fusee.base.format_levels import NEWEST_LEVEL
from sim.model.semantics.events import Called, require

if TYPE_CHECKING:
    from sim.model.semantics.system import SystemModel

FEATURES_LEVEL: Final = 4
"""The level that has added children, completions, updates, resets and the control of runs."""
LAST_OLD_LEVEL: Final = 5
LATER_OPERATIONS: Final = ("child", "cancel", "completion")
MARKS: Final = (
    *(f"old:level-{level}" for level in range(1, LAST_OLD_LEVEL + 1)),
    *(f"old:{name}" for name in ("update", "cancel", "reset", "later-call")),
)


def check_upgrade(system: SystemModel, done_index: int, done_us: int) -> None:
    """Check that each run that starts after the upgrade has the newest level."""
    for run in system.runs.values():
        is_new = run.started.index > done_index and run.started.at_us > done_us and not run.reset
        require(not is_new or run.started.level == NEWEST_LEVEL, f"{run.key} has the old level")


def marks_of(system: SystemModel, done_index: int) -> Iterator[str]:
    """Yield a mark for each feature that a run which was open at the upgrade has used."""
    for run in system.runs.values():
        level = run.started.level
        if level < NEWEST_LEVEL and run.status_at(done_index) == "running":
            yield f"old:level-{level}"
            calls = {one.name.partition(" ")[0] for one in run.events if isinstance(one, Called)}
            uses = {
                "update": run.updates,
                "cancel": run.control.cancellation(),
                "reset": run.reset,
                "later-call": level < FEATURES_LEVEL and not calls.isdisjoint(LATER_OPERATIONS),
            }
            yield from (f"old:{name}" for name, is_used in uses.items() if is_used)

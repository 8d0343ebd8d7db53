"""All diagnostics, by the subjects under which the manual lists them."""

from typing import Final

from fusee.base.diagnostics import (
    calls,
    compatibility,
    go,
    integrations,
    java,
    operations,
    rust,
    settings,
    steps,
    typescript,
    workflows,
)
lazy from fusee.base.diagnostics.entry import Diagnostic

SUBJECTS: Final[dict[str, tuple[Diagnostic, ...]]] = {
    "Workflow code": workflows.ENTRIES,
    "Replays": (*workflows.REPLAYS, *compatibility.ENTRIES),
    "Steps": steps.ENTRIES,
    "Calls and schedules": calls.ENTRIES,
    "Databases and agents": integrations.ENTRIES,
    "Other languages": (*typescript.ENTRIES, *go.ENTRIES, *java.ENTRIES, *rust.ENTRIES),
    "Settings": settings.ENTRIES,
    "Operation": operations.ENTRIES,
}
CATALOGUE: Final = {entry.code: entry for entries in SUBJECTS.values() for entry in entries}

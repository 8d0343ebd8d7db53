"""Check that an idle admitter knows of the waiting runs, and will wake for those with room."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from fusee.engine.queues.admitter import ADMISSIONS_MAX
from fusee.engine.queues.runs import QueuedRuns
from fusee.engine.timers import QUEUES_POSITION
from fusee.record.group import last_queued
from fusee.record.kinds import QueueStage

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.core import Core
    from fusee.engine.queues.admitter import Admitter


def admitter_of(core: Core) -> Admitter | None:
    """Return the admitter of an engine or a server that leads, if it has queues."""
    return core.queues.admitter if isinstance(core.queues, QueuedRuns) else None


def stalled_queues(core: Core) -> Iterator[str]:
    """Yield a message for each queue that would leave a run waiting although it has room."""
    admitter = admitter_of(core)
    if admitter is None or core.encryption.lacks_key:
        return
    for cycle in admitter.finder.deadlocks:  # No workload has runs that wait for each other.
        yield f"a deadlock is reported: {cycle}"
    places = (last_queued(run.groups) for run in core.table.open_runs())
    waiting = Counter(one.options.name for one in places if one and one.stage == QueueStage.WAITING)
    is_armed = any(key.position == QUEUES_POSITION for key in core.timers.live)
    for name, queue in admitter.queues.items():
        if waiting[name] > queue.waiting:
            yield f"{waiting[name]} runs wait in queue {name}, which knows of {queue.waiting}"
        is_stopped = admitter.is_paused(name) or len(queue.granted) >= ADMISSIONS_MAX
        if queue.due_us() is not None and not (is_stopped or is_armed):
            yield f"queue {name} has room for a waiting run, and nothing will wake it"

"""What the end of a run means for its outbox. `turns` calls this for every kind of end."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.outbox.links import leaves_messages, links_of

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.run_state import RunState


def is_awaited_by_run(core: Core, run: RunState) -> bool:
    """Return whether the end of a run goes to another run that is still open."""
    parent = run.facts().parent
    if run.links is not None and run.links.waiters:
        return True
    if core.remote is not None:
        return parent is not None  # The receipt of the result will say if the parent has ended.
    return parent is not None and core.table.latest_open(parent.workflow_id) is not None


def note_closed(core: Core, run: RunState) -> None:
    """Have the outbox of a run that has just closed deliver what its end causes.

    Requests that were still unsent are dropped, like steps that have not passed the gate (OB-3).
    """
    links = links_of(run)
    links.is_due = leaves_messages(run)
    if links.is_due:
        core.table.sending[run.workflow_id, run.ordinal] = run
        if core.watch.run is not run:  # Otherwise the scheduler goes on after the current turn.
            core.queue(run)

"""Workflow IDs and chains: which run a call reaches, and what a start does."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from sim.model.semantics.events import Result

if TYPE_CHECKING:
    from sim.model.semantics.run import RunModel

OPEN: Final = ("running", "continued")
"""The statuses at which a chain of runs is open. A successor starts as its predecessor ends."""
DEFAULT_REUSE_LEVEL: Final = 9
"""The child of a run below this format level treats no `reuse` as "allow_failed_only"."""
ERRORS: Final = {
    "failed": "WorkflowFailed",
    "cancelled": "WorkflowCancelled",
    "terminated": "WorkflowTerminated",
    "timed_out": "WorkflowTimedOut",
}


def chain_of(run: RunModel) -> list[RunModel]:
    """Return the runs that callers see as one with this run, oldest first."""
    while run.previous is not None:
        run = run.previous
    chain = [run]
    while chain[-1].next is not None:
        chain.append(chain[-1].next)
    return chain


def newest_at(runs: list[RunModel], index: int) -> RunModel | None:
    """Return the last of these runs that existed at an index."""
    return next((run for run in reversed(runs) if run.started.index <= index), None)


def result_at(run: RunModel | None, index: int) -> Result | None:
    """Return what a caller that waits for a run gets at an index, or None if it has to wait."""
    if run is None or run.closed is None or run.is_open_at(index):
        return None
    status = run.closed.status
    return Result(error=ERRORS[status]) if status in ERRORS else run.closed.result


def message_refusal(run: RunModel | None, index: int) -> str:
    """Return the error of a message to a run at an index, or ""."""
    if run is None:
        return "RunNotFound"
    return "" if run.is_open_at(index) else "WorkflowFinished"


def _has_dropped(parent: RunModel, child: RunModel) -> bool:
    """Return whether a new start or a reset lies between a run and the call of an earlier child."""
    if child.started.parent.rpartition("/")[0] != parent.workflow_id:
        return False
    run, resets = parent, []
    while run.key != child.started.parent:
        if run.previous is None:
            return True
        resets.append(run.reset)
        run = run.previous
    position = child.started.parent_position
    return None not in resets and any(
        reset and not reset.is_retry and reset.position <= position for reset in resets
    )


def start_refusal(
    before: RunModel | None, status: str, options: dict[str, Any], parent: RunModel | None = None
) -> str:
    """Return why a start creates no run, or "". `before` is the ID's newest run, in this status."""
    if before is None:
        return ""
    if status in OPEN:
        refusals = {"fail": "AlreadyRunning", "use_existing": "existing", "terminate_existing": ""}
        return refusals[options["on_conflict"]]
    reuse = options["reuse"]
    if reuse is None and parent is not None and parent.started.level < DEFAULT_REUSE_LEVEL:
        reuse = "allow_failed_only"
    if reuse is None and parent is not None and _has_dropped(parent, before):
        reuse = "allow"
    if reuse is None:
        has_effects = any(op.has_effects for op in before.operations.values())
        is_allowed = status != "completed" and not has_effects and before.previous is None
    else:
        is_allowed = reuse == "allow" or (reuse == "allow_failed_only" and status != "completed")
    return "" if is_allowed else "AlreadyFinished"

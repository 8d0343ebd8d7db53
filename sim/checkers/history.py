"""Check real-time order: a reply must reflect everything that was durable when its call arrived.

A sequential model of each workflow ID is enough, because run n+1 starts only after run n has ended.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sim.checkers.facts import Facts


class StateAtCall:
    """What was durable for one ID at the moment a call arrived."""

    __slots__ = ("batch_count", "changes", "closed", "newest")

    def __init__(self, facts: Facts, workflow_id: str) -> None:
        self.newest = facts.newest.get(workflow_id, 0)
        run = f"{workflow_id}/{self.newest}"
        self.batch_count = len(facts.batches)
        self.closed = run in facts.closed
        self.changes = len(facts.attributes.get(run, ()))
        """How many versions of the newest run's search attributes were durable."""

    def stale(self, kind: str, ordinal: int) -> str | None:
        """Return what is wrong with an answer about a run, given what was durable before.

        kind: "started" (by this call), "AlreadyRunning", "AlreadyFinished", "WorkflowFinished".
        """
        if kind == "RunNotFound":
            return "no run was found, but one existed before the call" if self.newest else None
        if ordinal < self.newest:
            return f"{kind} refers to run {ordinal}, but run {self.newest} existed before the call"
        if kind == "started" and ordinal == self.newest and self.closed:
            return f"run {ordinal} is reported as started, but had ended before the call"
        if kind == "AlreadyRunning" and ordinal == self.newest and self.closed:
            return f"run {ordinal} is reported as open, but had ended before the call"
        return None

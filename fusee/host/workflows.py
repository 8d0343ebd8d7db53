"""The program's workflows, as the engine registers them."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any

from msgspec import UNSET

from fusee.host.messages import WorkflowFields
from fusee.host.runs import HostedRun, Runs
from fusee.host.values import ABSENT, queue_of
from fusee.record.codec.signature import CallSignature
from fusee.record.kinds import RETENTION_S
from fusee.sdk.workflow import Workflow

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from fusee.host.attempts import Attempts
    from fusee.host.pipe import Pipe


class _OptionalInput(CallSignature):
    """The signature of a workflow that may be started with or without its one input."""

    def _place(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
        return [placed for placed in super()._place(args, kwargs) if placed[1] is not ABSENT]


class HostedWorkflow(Workflow[Any, Any]):
    """A workflow whose code is in the program."""

    def __init__(self, runs: Runs, fields: WorkflowFields) -> None:
        async def run(ctx: Any, input: Any = ABSENT) -> Any:
            return await HostedRun(runs, ctx).run(input)

        retention = RETENTION_S if fields.retention is UNSET else fields.retention
        queue = None if fields.queue is None else queue_of(fields.queue)
        function: Any = run
        super().__init__(function, fields.name, fields.version, (), retention, queue)

    @cached_property
    def signature(self) -> CallSignature:
        """See `Workflow.signature`."""
        return _OptionalInput(self.fn, skip_first=True, name=self.name)

    def hold_reason(self, error: BaseException) -> str:
        """Return a reason if the program has asked for a hold."""
        return f"hold_on:{vars(error)['type']}" if vars(error).get("holds") else ""


def define(
    pipe: Pipe, attempts: Attempts, declared: Sequence[WorkflowFields]
) -> tuple[Runs, list[Workflow[Any, Any]]]:
    """Return the table of loaded runs, and the workflows that add to it."""

    def named(name: str) -> Workflow[Any, Any]:
        """Return the workflow of a child. Only other workers may have its code."""
        return by_name.get(name) or HostedWorkflow(runs, WorkflowFields(name))

    runs = Runs(pipe, attempts, named)
    workflows: list[Workflow[Any, Any]] = [HostedWorkflow(runs, fields) for fields in declared]
    by_name = {workflow.name: workflow for workflow in workflows}
    return runs, workflows

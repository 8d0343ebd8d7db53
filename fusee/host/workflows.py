"""The program's workflows, as the engine registers them."""

from functools import cached_property, partial
from typing import Any, Literal

from msgspec import UNSET

from fusee.engine.program import HoldReason, detailed
from fusee.host.checks import checked
from fusee.host.messages.outgoing import Turn
from fusee.host.messages.terms import WorkflowFields
from fusee.host.runs import HostedRun, Runs
from fusee.host.signatures import WorkflowSignature
from fusee.host.stored_inputs import StoredInputs
from fusee.host.values import ABSENT, limit_of, queue_of
from fusee.record.kinds import RETENTION_S
from fusee.sdk.registry import Registry
from fusee.sdk.workflow import Workflow
from fusee.values.codec.signature import CallSignature
lazy from fusee.host.attempts import Attempts
lazy from fusee.host.declared_types import declared_types
lazy from fusee.host.messages.commands import AnyCommand
lazy from fusee.host.messages.events import Check
lazy from fusee.host.messages.incoming import Open
lazy from fusee.host.pipe import Pipe


class HostedWorkflow(Workflow[Any, Any]):
    """A workflow whose code is in the program."""

    def __init__(self, runs: Runs, fields: WorkflowFields, schema: int | None = None) -> None:
        async def run(ctx: Any, input: Any = ABSENT) -> Any:
            return await HostedRun(runs, ctx, self._check_input).run(input)

        retention = RETENTION_S if fields.retention is UNSET else fields.retention
        queue = None if fields.queue is None else queue_of(fields.queue)
        function: Any = run
        self._codecs = runs.codecs
        exchange = partial(_outside_runs, runs.pipe)
        self._check_input = None if schema is None else partial(checked, exchange, schema)
        self._has_schema = schema is not None and not runs.attempts.inputs.is_typed
        super().__init__(function, fields.name, fields.version, (), retention, queue)

    @cached_property
    def signature(self) -> CallSignature:
        """See `Workflow.signature`."""
        signature = WorkflowSignature(self.fn, self._codecs, self.name)
        signature.check_input = self._check_input
        signature.has_schema = self._has_schema
        return signature

    def hold_reason(self, error: BaseException) -> HoldReason | Literal[""]:
        """Return a reason if the program has asked for a hold."""
        return detailed("hold_on", vars(error)["type"]) if vars(error).get("holds") else ""


def _outside_runs(pipe: Pipe, event: Check) -> list[AnyCommand]:
    return pipe.answer(pipe.ask(Turn(0, event))).commands


def define(pipe: Pipe, attempts: Attempts, opening: Open) -> tuple[Runs, list[Workflow[Any, Any]]]:
    """Return the table of loaded runs, and the workflows that add to it."""

    def named(name: str, version: str | None) -> Workflow[Any, Any]:
        """Return the workflow of a child. Only other workers may have its code."""
        known = by_name.get(name) if version is None else by_version.get((name, version))
        return known or HostedWorkflow(runs, WorkflowFields(name, version or "1"))

    attempts.inputs = StoredInputs(opening.features)
    is_test = opening.simulation is not None or opening.replay is not None
    runs = Runs(pipe, attempts, named, has_batches="batches" in opening.features, is_test=is_test)
    workflows: list[Workflow[Any, Any]] = [
        HostedWorkflow(runs, fields, index if index in opening.checked else None)
        for index, fields in enumerate(opening.workflows or ())
    ]
    by_version = {(workflow.name, workflow.version): workflow for workflow in workflows}
    by_name = {workflow.name: workflow for workflow in workflows}
    runs.first_turns.workflows.update(by_version)
    return runs, workflows


def registry_of(opening: Open, workflows: list[Workflow[Any, Any]]) -> Registry:
    """Return the registry of all that the program has declared."""
    limits, queues = map(limit_of, opening.limits), map(queue_of, opening.queues)
    registry = Registry(workflows, list(limits), list(queues))
    if opening.schemas:
        registry.declared_types = declared_types(opening.schemas, registry)
    return registry

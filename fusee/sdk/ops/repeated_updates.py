"""Stop the repetitions of an update that a journal holds (UP-8).

In a run below format level 3, the release of format level 4 recorded an accepted update without
its ID, and therefore accepted it again after every turn. A replay must start the handler for each
of those records. But only the first of them is an update that a client sent, so the steps of the
others fail without running. Their failures are ordinary outcomes, which every release can replay.
"""

from contextvars import Context as VarContext
from contextvars import ContextVar
from typing import Any

from msgspec.structs import replace

from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import StepCancelled
from fusee.sdk.step import spec_of
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.op import StepOp

IN_REPETITION: ContextVar[bool] = ContextVar("fusee_in_repeated_update", default=False)
"""Set in the task of a handler that repeats an update, and in the tasks that it creates."""


class Repetitions:
    """Tells the updates without an ID in one loaded run from their repetitions."""

    __slots__ = ("_first",)

    def __init__(self) -> None:
        self._first: dict[tuple[str, bytes], int] = {}
        """By name and input, the position of the first such update."""

    def note(
        self, activation: Activation, name: str, payload: bytes, variables: VarContext
    ) -> None:
        """Take the update that has just got its position. Mark `variables` if it repeats one."""
        machine = activation.machine
        first = self._first.setdefault((name, payload), machine.position)
        if first == machine.position:
            return
        variables.run(IN_REPETITION.set, True)
        text = (
            f"{activation.run_state.key} has repetitions of update {name!r} at position"
            f" {first}, from position {machine.position} on, which an earlier release of Fusee"
            " made by mistake. Their unfinished steps do not run. Check the effects of the"
            " finished ones with `fusee runs show --journal`"
        )
        activation.take_finding(Finding("repeated-update", text))


def withhold(op: StepOp[Any]) -> None:
    """Make a step fail without a call of its function, unless the journal has its outcome."""
    op.spec, op.args, op.kwargs = spec_of(_refuse), (), {}
    op.options = replace(op.options, retry=None, limits=None)


async def _refuse() -> None:
    raise StepCancelled("the step belongs to a repetition of an update, so Fusee does not run it")

"""Hold a run whose program refuses an input that an earlier build has accepted (J-27)."""

from collections.abc import Callable, Collection, Mapping
from typing import Any

lazy from msgspec import Raw

from fusee.base.errors import DecodeError
from fusee.engine.runs.run_state import AttemptState, RunState
from fusee.engine.turns.accepted_inputs import (
    Refusal,
    unreadable_input,
    was_start_accepted,
    was_step_accepted,
)
from fusee.host.messages.commands import Answer, Fail
from fusee.host.messages.events import Check
from fusee.host.messages.terms import NO_VALUE
from fusee.host.values import raw_of
from fusee.sdk.op import Op, StepOp
from fusee.values.failure.recorded import text_of
lazy from fusee.base.diagnostics.entry import Finding
lazy from fusee.executor.attempt import Attempt
lazy from fusee.host.checks import Exchange
lazy from fusee.host.messages.incoming import Commands
lazy from fusee.sdk.activation import Activation


class StoredInputs:
    """Decides what the refusals of one program mean."""

    def __init__(self, features: Collection[str]) -> None:
        self.is_typed = "plain_values" in features
        """Whether the compiler has checked the inputs that the program's workflows pass."""
        self.has_checks = "input_checks" in features

    def _trusts_calls(self, run: RunState) -> bool:
        """Return whether an input that workflow code has passed without a mark was accepted."""
        has_marks = self.has_checks and run.facts().rules.marks_unchecked_inputs
        return self.is_typed or has_marks

    def review_hold(self, activation: Activation, check: Callable[[Raw], Raw], value: Raw) -> None:
        """Find out whether the program has held a new run for its input."""
        try:
            check(value)
        except DecodeError as error:
            run = activation.run_state
            was_accepted = was_start_accepted(run, trusts_calls=self._trusts_calls(run))
            text = f"run {run.key} cannot decode its input: {text_of(error)}"
            activation.refusal = Refusal(text, was_accepted)

    def review_refusal(self, activation: Activation, answer: Commands) -> None:
        """Take the first turn of a run whose schema has refused its input."""
        run = activation.run_state
        why = next((one.error.message for one in answer.commands if type(one) is Fail), "")
        if activation.machine.history is not None or was_start_accepted(
            run, trusts_calls=self._trusts_calls(run)
        ):
            activation.take_finding(unreadable_input(run, f"run {run.key}", why))
        else:
            activation.refusal = Refusal(why, False)

    def review_attempt(self, attempt: Attempt, why: str) -> None:
        """Take the end of an attempt whose input the program has refused."""
        task = attempt.task
        assert isinstance(task, AttemptState)
        if not (task.cancel_requested or attempt.is_lost) and (program := task.run.program):
            build, given = program.machine.facts.build, task.call.given
            if finding := self._of_step(task.run, task.position, task.name, given, build, why):
                attempt.take_finding(finding)
                attempt.note_not_called()

    def check_steps(
        self, activation: Activation, pending: Mapping[int, Op[Any]], exchange: Exchange
    ) -> None:
        """Have the program decode the input of each step that would run after this replay."""
        run, machine = activation.run_state, activation.machine
        history = machine.history
        assert history is not None
        if history.control is not None and history.control.is_cancel_pending:
            return  # The code may cancel them.
        for operation, op in pending.items():
            is_due = op.position in history.scheduled and op.position not in history.undelivered
            if not (is_due and isinstance(op, StepOp)) or op.options.pool:
                continue
            value = raw_of(op.args[0]) if op.args else NO_VALUE
            match exchange(Check(0, value, step=operation)):
                case [Answer(error=error)] if error is not None:
                    build, why = machine.facts.build, error.message
                    if finding := self._of_step(run, op.position, op.name, op.given, build, why):
                        activation.take_finding(finding)
                        return
                case _:
                    pass

    def _of_step(
        self,
        run: RunState,
        position: int,
        name: str,
        given: bytes | None,
        build: str | None,
        why: str,
    ) -> Finding | None:
        trusts, has_changed = self._trusts_calls(run), given is not None
        if was_step_accepted(run, position, build, trusts_calls=trusts, has_changed=has_changed):
            return unreadable_input(run, f"step '{name}' of run {run.key}", why)
        return None

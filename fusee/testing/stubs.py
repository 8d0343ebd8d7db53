"""Stubs, which replace step functions and child workflows, and the records of their calls.

By default a stub acts like an idempotent service: a repeated key gets the same result. A stub with
`varies=True` computes a new result each time, which only correct recovery code tolerates.
`step_calls.py` routes calls to stubs.
"""

import inspect
from collections.abc import Callable
from copy import copy, deepcopy
from dataclasses import dataclass
from functools import partial, wraps
from typing import Any, Final

from fusee.testing.assertion_errors import accepts, is_test_failure
from fusee.values.codec.signature import name_of
lazy from fusee.sdk.context import Context
lazy from fusee.sdk.step import StepSpec
lazy from fusee.sdk.workflow import Workflow
lazy from fusee.testing.cold_process import Call, ModuleCopies


class NotAnswered:
    """Marks a call that did not finish, for example because its process crashed."""

    def __repr__(self) -> str:
        return "NOT_ANSWERED"


NOT_ANSWERED: Final = NotAnswered()


@dataclass(frozen=True, slots=True)
class StubCall:
    """One call of a step, as its stub or the step's own function received it."""

    key: str
    """The idempotency key, `"id/ordinal/position"`."""
    step: str
    """The name of the step."""
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    attempt: int
    life: int
    """The number of the process that made the call. The first process is 1."""
    answer: Any = NOT_ANSWERED
    """The return value or the raised exception; `NOT_ANSWERED` if the call did not finish."""

    @property
    def is_answered(self) -> bool:
        """Whether the call returned a value."""
        return self.answer is not NOT_ANSWERED and not isinstance(self.answer, BaseException)


def snapshot_of(value: Any) -> Any:
    """Return a deep copy, so that later changes to the value do not affect the record."""
    try:
        return deepcopy(value)
    except Exception:
        return value  # Recording a call must not fail the step.


def place_of(spec: StepSpec) -> str:
    """Return a key that identifies a step, and is the same for a cold process's copy of it."""
    function: Callable[..., Any] = spec.fn
    while isinstance(function, partial):
        function = function.func
    return f"{getattr(function, '__module__', '')}:{name_of(spec.fn)}:{spec.name}"


def as_step(workflow: Workflow[Any, Any]) -> Callable[..., Any]:
    """Return a step with a workflow's name, result and parameters after `ctx`, to be stubbed."""

    @wraps(workflow.fn, updated=())
    async def step(*args: Any, **kwargs: Any) -> Any:
        raise AssertionError("the simulator calls the stub instead")

    signature = inspect.signature(workflow.fn)
    parameters = list(signature.parameters.values())
    if parameters and parameters[0].kind is not inspect.Parameter.VAR_POSITIONAL:
        del parameters[0]
    vars(step)["__signature__"] = signature.replace(parameters=parameters)
    step.__qualname__ = workflow.name
    return step


def stand_in(
    workflow: Workflow[Any, Any], version: str, step: Callable[..., Any]
) -> Workflow[Any, Any]:
    """Return a version of a workflow whose code only calls a step that `as_step` has made."""

    async def call_step(ctx: Context, /, *args: Any, **kwargs: Any) -> Any:
        return await ctx.step(step, *args, **kwargs)

    _ = workflow.signature  # The copy keeps it, instead of deriving one from the new function.
    replaced = copy(workflow)
    replaced.fn, replaced.version = call_step, version
    return replaced


class Stub:
    """Replaces one step or workflow in all processes. Create it with `Simulator.stub`."""

    def __init__(self, spec: StepSpec, function: Callable[..., Any], *, varies: bool) -> None:
        self.calls: list[StubCall] = []
        """Every call of the stub, in order, including repeats after a crash."""
        self.name = spec.name
        self.spec = spec
        """The test's own description of the step. Used by the simulator."""
        self._function = function
        self._varies = varies
        self._remembered: dict[str, Any] = {}

    def __repr__(self) -> str:
        return f"<stub of {self.name}, called {len(self.calls)} times>"

    def effects(self) -> list[StubCall]:
        """Return the first successful call of each key.

        These are the side effects that an idempotent service would have performed.
        """
        first: dict[str, StubCall] = {}
        for call in self.calls:
            if call.is_answered:
                first.setdefault(call.key, call)
        return list(first.values())

    def ask(self, key: str, given: Call, modules: ModuleCopies | None) -> Any:
        """Return the result of a call. Used by the simulator."""
        if not self._varies and key in self._remembered:
            return snapshot_of(self._remembered[key])
        args, kwargs = given
        if modules is not None:
            return modules.outside(self._function, *args, **kwargs)
        return self._function(*args, **kwargs)

    def fails_test(self, error: BaseException, given: Call) -> bool:
        """Whether an exception fails the test rather than the step. Used by the simulator."""
        if isinstance(error, TypeError):
            return not accepts(self._function, given)
        return is_test_failure(error)

    def remember(self, call: StubCall, answer: Any) -> None:
        """Keep a result for later calls with the same key. Used by the simulator."""
        self._remembered[call.key] = answer

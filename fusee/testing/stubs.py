"""Stubs: functions that stand in for step functions, and what a call of a step looks like.

A stub whose answers do not vary is a service that remembers: asked again with the same key it
gives the same answer. One that varies answers anew each time, and only a correct engine makes
nothing of that. What leads to them is in `calls.py`.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from fusee.record.codec.signature import name_of
from fusee.testing.assertion_errors import is_verdict, takes

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.sdk.step import StepSpec
    from fusee.testing.cold_process import Call, Modules


class NotAnswered:
    """The answer of a call whose process died before it came."""

    def __repr__(self) -> str:
        return "NOT_ANSWERED"


NOT_ANSWERED: Final = NotAnswered()


@dataclass(frozen=True, slots=True)
class StubCall:
    """One call of a step, as it arrived at its stub or at the step's own function."""

    key: str
    """The idempotency key "id/ordinal/position"."""
    step: str
    """The name of the step."""
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    attempt: int
    life: int
    """Which life of the process made it, from 1."""
    answer: Any = NOT_ANSWERED
    """What it returned, or the exception that it raised."""

    @property
    def is_answered(self) -> bool:
        """Whether the service did what it was asked."""
        return self.answer is not NOT_ANSWERED and not isinstance(self.answer, BaseException)


def as_now(value: Any) -> Any:
    """Return a copy that stays as it is, whatever is done to the value later."""
    try:
        return deepcopy(value)
    except Exception:
        return value  # To keep a log must not fail a step.


def place_of(spec: StepSpec) -> str:
    """Return what tells a step from its namesakes, and is the same for a cold process's copy."""
    function: Callable[..., Any] = spec.fn
    while isinstance(function, partial):
        function = function.func
    return f"{getattr(function, '__module__', '')}:{name_of(spec.fn)}:{spec.name}"


class Stub:
    """Stands in for one step function in every life. `Simulator.stub` makes it."""

    def __init__(self, spec: StepSpec, function: Callable[..., Any], *, varies: bool) -> None:
        self.calls: list[StubCall] = []
        """Every call that reached the service, in order."""
        self.name = spec.name
        self.spec = spec
        """The step, as the test knows it."""
        self._function = function
        self._varies = varies
        self._remembered: dict[str, Any] = {}

    def __repr__(self) -> str:
        return f"<stub of {self.name}, called {len(self.calls)} times>"

    def effects(self) -> list[StubCall]:
        """Return the first answered call of each key: what happened, not what was asked for."""
        first: dict[str, StubCall] = {}
        for call in self.calls:
            if call.is_answered:
                first.setdefault(call.key, call)
        return list(first.values())

    def ask(self, key: str, given: Call, modules: Modules | None) -> Any:
        """Answer a call from code of a life, which may have modules of its own."""
        if not self._varies and key in self._remembered:
            return as_now(self._remembered[key])
        args, kwargs = given
        if modules is not None:
            return modules.outside(self._function, *args, **kwargs)
        return self._function(*args, **kwargs)

    def fails_test(self, error: BaseException, given: Call) -> bool:
        """Whether what came of a call is a failure of the test rather than of the step."""
        if isinstance(error, TypeError):
            return not takes(self._function, given)
        return is_verdict(error)

    def remember(self, call: StubCall, answer: Any) -> None:
        """Give the same answer when the key comes again, unless answers vary."""
        self._remembered[call.key] = answer

"""The usage that steps add to a run, as when a tool passes `ctx.usage` to a sub-agent.

Each step counts on a copy, and records its own part. The copies of parallel steps see each other's
counts, so that a limit holds for all of them together.
"""

import copy
import json
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from pydantic_ai import RunUsage

from fusee.integrations.pydantic_ai.values import CODEC

_NOTE = "Usage of the agent's steps, by position: "
"""Begins a note of a step's error. Unlike an attribute, a note is recorded with every class."""
_OPEN: dict[tuple[int, int], dict[int, StepUsage]] = {}
"""The unfinished steps by position, for each `id` of a workflow's context and of a `RunUsage`."""


class _ReportingUsage(RunUsage):
    """A `RunUsage` that reports each change of a count."""

    __slots__ = ("report",)
    report: Callable[[str, Any], None]

    def __setattr__(self, name: str, value: Any) -> None:
        before: Any = getattr(self, name, None) or 0
        super().__setattr__(name, value)
        if isinstance(value, int | float | Decimal) and hasattr(self, "report"):
            self.report(name, value - before)

    def __copy__(self) -> Any:
        plain = RunUsage()
        vars(plain).update(vars(self), details=dict(self.details))
        return plain

    def __reduce_ex__(self, protocol: object) -> Any:
        return RunUsage, (), vars(self)

    def __eq__(self, other: object) -> bool:
        return copy.copy(self) == other

    __hash__ = RunUsage.__hash__

    def __repr__(self) -> str:
        return repr(copy.copy(self))


class StepUsage:
    """The usage of one step, from its call until workflow code has its outcome."""

    def __init__(self, workflow: object, position: int, total: RunUsage) -> None:
        self._key, self._position, self._total = (id(workflow), id(total)), position, total
        self._steps = _OPEN.setdefault(self._key, {})
        self._steps[position] = self
        self._copy, self._others = RunUsage(), RunUsage()
        """The attempt's copy, and the part of it that this step has not added."""
        self.recorded: dict[str, Any] | None = None
        """What the journal says that this step has used."""

    def close(self) -> None:
        """Add the recorded usage to the run's, in workflow code."""
        del self._steps[self._position]
        if not self._steps:
            del _OPEN[self._key]
        if self.recorded is not None:
            self._total.incr(CODEC.load(RunUsage, self.recorded))

    def for_attempt(self, *, is_shared: bool) -> RunUsage:
        """Return the `ctx.usage` of an attempt, which includes that of the earlier attempts."""
        own, others = self._own(), copy.copy(self._total)
        for step in self._steps.values() if is_shared else ():
            if step is not self and (used := step._own()) is not None:
                others.incr(used)
        usage = copy.copy(others) if own is None else others + own
        if is_shared and type(usage) is RunUsage:
            usage = _ReportingUsage(**vars(usage))
            usage.report = self._report
        self._copy, self._others = usage, others
        return usage

    def _report(self, name: str, amount: Any) -> None:
        for step in tuple(self._steps.values()):
            if step is not self and isinstance(step._copy, _ReportingUsage):
                for counts in (vars(step._copy), vars(step._others)):
                    counts[name] = (counts.get(name) or 0) + amount

    def _own(self) -> RunUsage | None:
        return None if vars(self._copy) == vars(self._others) else self._copy - self._others

    def dump(self) -> dict[str, Any] | None:
        """Return what the step has used so far as JSON data, or None if it has used nothing."""
        own = self._own()
        data: dict[str, Any] | None = None if own is None else CODEC.dump(RunUsage, own)
        return data

    def dump_open(self) -> dict[str, Any]:
        """Return the usage of this step and of those that its failure may cancel, by position."""
        return {
            str(position): {name: count for name, count in data.items() if count}
            for position, step in self._steps.items()
            if (data := step.dump())
        }

    def load_open(self, used: dict[str, Any]) -> None:
        """Give the unfinished steps the usage that the journal has from `dump_open`."""
        for position, data in used.items():
            if (step := self._steps.get(int(position))) is not None:
                step.recorded = data

    def note_in(self, error: BaseException) -> None:
        """Let an attempt's error carry its usage, and that of the steps that it may cancel."""
        _take_note(error)  # A tool may raise one object again.
        if used := self.dump_open():
            vars(error).setdefault("__notes__", []).insert(0, _NOTE + json.dumps(used))

    def read_from(self, error: BaseException) -> None:
        """Take the usage out of the error with which the step has ended."""
        self.load_open(_take_note(error))


def _take_note(error: BaseException) -> dict[str, Any]:
    notes: list[str] = getattr(error, "__notes__", [])
    if notes and notes[0].startswith(_NOTE):
        used: dict[str, Any] = json.loads(notes.pop(0).removeprefix(_NOTE))
        return used
    return {}

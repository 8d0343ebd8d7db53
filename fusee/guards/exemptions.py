"""Decide from the source whether a call goes on: its line is exempt, or its value is only logged.

The engine reads the source only after a guard has seen such a call. Without source, none is exempt.
"""

import ast
import linecache
from functools import lru_cache
from itertools import islice
from pathlib import Path
from types import CodeType, FrameType
from typing import Literal, override

from fusee.guards.arguments import SITES_MAX
from fusee.guards.callers import origin_of
from fusee.lint.sources import UNREADABLE, Function, Module, Project, is_ignored_in
from fusee.lint.uses import is_only_logged
from fusee.lint.workflow_code import WorkflowFunction
lazy from fusee.lint.finding import Rule

_Use = Literal["logged", "returned", "used"]


class _Site:
    """One call in the source."""

    def __init__(self, code: CodeType, offset: int) -> None:
        self._path = code.co_filename
        first, last, _, column = next(islice(code.co_positions(), offset // 2, None))
        self._end = last, column
        linecache.checkcache(self._path)
        self._lines = [linecache.getline(self._path, line or 0) for line in (first, last)]
        self._use: _Use | None = None

    def is_ignored(self, rule: Rule) -> bool:
        """Return whether a comment on the call's first or last line turns a rule off."""
        return any(is_ignored_in(line, rule) for line in self._lines)

    def use(self) -> _Use:
        """Return what the function does with the call's value."""
        self._use = self._use or self._find_use()
        return self._use

    def _find_use(self) -> _Use:
        try:
            module = Module(Path(self._path), "".join(linecache.getlines(self._path)))
        except UNREADABLE:
            return "used"
        calls = (node for node in module.parents if isinstance(node, ast.Call))
        call = next((c for c in calls if (c.end_lineno, c.end_col_offset) == self._end), None)
        if call is None or (scope := next(module.scopes(call), None)) is None:
            return "used"
        function = _LoneFunction(Project([module]), module, scope)
        if isinstance(scope, Function) and is_only_logged(function, call):
            return "logged"
        return "returned" if is_only_logged(function, call, may_return=True) else "used"


class _LoneFunction(WorkflowFunction):
    """Follows no calls, so that a helper may format a value on its way to the log."""

    counts_metrics_as_logs = True

    @override
    def callees(self, call: ast.Call) -> list[tuple[Module, Function]]:
        return []


@lru_cache(maxsize=SITES_MAX)
def _site_at(code: CodeType, _identity: int, offset: int) -> _Site:
    """Code objects are equal although their files or comments differ, so the identity counts."""
    return _Site(code, offset)


def _site_of(frame: FrameType) -> _Site:
    return _site_at(frame.f_code, id(frame.f_code), frame.f_lasti)


def is_ignored(frames: list[FrameType], rule: Rule) -> bool:
    """Return whether one of the application's lines on a stack has `# fusee: ignore`."""
    own = (frame for frame in frames if origin_of(frame) == "application")
    return any(_site_of(frame).is_ignored(rule) for frame in own)


def reaches_only_log(frames: list[FrameType]) -> bool:
    """Return whether the innermost call's value is only logged, perhaps after helpers return it."""
    for frame in frames:
        if (origin := origin_of(frame)) != "proxy":
            use = _site_of(frame).use() if origin == "application" else "used"
            if use != "returned":
                return use == "logged"
    return False

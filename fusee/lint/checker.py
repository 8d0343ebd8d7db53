"""Apply every rule to the workflow code of some files."""

from collections.abc import Iterable
lazy from pathlib import Path

import msgspec

from fusee.lint.finding import Finding, Rule
from fusee.lint.rules import (
    awaits,
    calls,
    direct_steps,
    discarded_waits,
    loop_variables,
    patches,
    replay_branches,
    set_order,
    shared_objects,
    step_state,
)
from fusee.lint.sources import UNREADABLE, Module, Project, python_files
from fusee.lint.workflow_code import findings_in, workflow_functions

_CHECKS = (
    calls.check,
    direct_steps.check,
    set_order.check,
    awaits.check,
    discarded_waits.check,
    loop_variables.check,
    patches.check,
    replay_branches.check,
    shared_objects.check,
    step_state.check,
)


class CheckReport(msgspec.Struct, frozen=True):
    """The result of a check. `functions` counts the functions that are workflow code."""

    files: int
    functions: int
    findings: list[Finding]


def check_paths(paths: Iterable[Path]) -> CheckReport:
    """Check files and directories. A file that cannot be parsed is a finding too."""
    files = python_files(paths)
    modules: list[Module] = []
    findings: set[Finding] = set()
    for path in files:
        try:
            modules.append(Module(path))
        except UNREADABLE as error:
            findings.add(_unreadable(path, error))
    functions = workflow_functions(Project(modules))
    return CheckReport(
        len(files), len(functions), sorted(findings | findings_in(functions, _CHECKS))
    )


def _unreadable(path: Path, error: Exception) -> Finding:
    line = column = 1
    if isinstance(error, SyntaxError):
        line, column = error.lineno or 1, error.offset or 1
        reason = f"it is not valid in this version of Python ({error.msg})"
    elif isinstance(error, OSError):
        reason = f"it cannot be read ({error.strerror})"
    else:
        reason = f"it cannot be parsed ({error})"
    return Finding(str(path), line, column, Rule.UNREADABLE, f"the file was not checked: {reason}")

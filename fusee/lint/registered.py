"""Check the source of the workflows that an engine opens with. A finding holds a workflow's runs.

A false finding would stop a correct program, so this is a part of `fusee check`. It has only the
rules whose mistakes nothing shows while the code runs, and it reads only the functions that a
workflow calls or registers as its handlers.
"""

import inspect
import os
import sys
from collections.abc import Iterable
from functools import lru_cache
from pathlib import Path
from types import CodeType
from typing import Any, NamedTuple

from fusee.base.diagnostics import entry
from fusee.lint.finding import Finding, Rule
from fusee.lint.rules import awaits, direct_steps, step_state
from fusee.lint.sources import Project
from fusee.lint.workflow_code import WorkflowFunction, findings_in, reachable
lazy from fusee.sdk.workflow import Workflow

RELIABLE_RULES = frozenset({Rule.DIRECT_STEP, Rule.MISSING_RETURN, Rule.STEP_STATE})
_CHECKS = direct_steps.check, awaits.check, step_state.check
"""The checks that have those rules. The others would only slow the opening."""
_LISTED_MAX = 10
_INSTALLED = frozenset(("site-packages", "dist-packages"))


class _Place(NamedTuple):
    """Where a workflow is defined."""

    package: str
    file: str
    code: CodeType


def mistakes_of(workflows: Iterable[Workflow[Any, Any]]) -> dict[Workflow[Any, Any], entry.Finding]:
    """Return a diagnostic for each workflow in which the reliable rules find something."""
    places = {one: place for one in workflows if (place := _place_of(one)) is not None}
    found = _findings(frozenset(places.values()))
    return {one: _diagnostic(one, found[place]) for one, place in places.items() if found[place]}


def _place_of(workflow: Workflow[Any, Any]) -> _Place | None:
    function = inspect.unwrap(workflow.fn)
    package = str(function.__module__).partition(".")[0]
    if package == "fusee" or not inspect.isfunction(function):
        return None
    return _Place(package, function.__code__.co_filename, function.__code__)


def _diagnostic(workflow: Workflow[Any, Any], findings: list[Finding]) -> entry.Finding:
    lines = [f"{one.path}:{one.line}: {one.message} [{one.rule}]" for one in findings[:_LISTED_MAX]]
    if len(findings) > _LISTED_MAX:
        lines.append(f"and {len(findings) - _LISTED_MAX:,} more, which `fusee check` lists")
    head = f"the code of {workflow.name}@{workflow.version} would not replay correctly:"
    hint = f"To accept one line, end it with a comment such as # fusee: ignore[{findings[0].rule}]"
    text = "\n  ".join([head, *lines, hint])
    return entry.Finding("unsafe-workflow-code", text, workflow=workflow.name, logger="fusee")


@lru_cache(maxsize=32)
def _findings(places: frozenset[_Place]) -> dict[_Place, list[Finding]]:
    """Check the functions at some places. A simulator opens often, so the result is cached."""
    files = {Path(place.file) for place in places}
    project = Project([], files | _imported_files({place.package for place in places}))
    return {place: _findings_at(project, place) for place in places}


def _findings_at(project: Project, place: _Place) -> list[Finding]:
    if (module := project.module_at(Path(place.file))) is None:
        return []
    entries = [(module, node) for node in module.functions_at(place.code.co_firstlineno)]
    functions = reachable(project, entries, WorkflowFunction.certainly_reached)
    findings = findings_in(functions, _CHECKS)
    return sorted(finding for finding in findings if finding.rule in RELIABLE_RULES)


def _imported_files(packages: set[str]) -> set[Path]:
    """Return the files of the application's modules. An installed package may be one of its own."""
    standard, files = os.path.dirname(os.__file__) + os.sep, set[Path]()
    for name, module in sys.modules.copy().items():
        package = name.partition(".")[0]
        if package == "fusee" or (package in sys.stdlib_module_names and package not in packages):
            continue
        # Reading an attribute would import a lazy module.
        file = inspect.getattr_static(module, "__file__", None)
        if isinstance(file, str) and file.endswith(".py"):
            is_library = file.startswith(standard) or not _INSTALLED.isdisjoint(file.split(os.sep))
            if package in packages or not is_library:
                files.add(Path(file))
    return files

"""Check the workflows that an engine opens with. Under `strict`, a finding refuses the opening.

A false finding would keep a correct program from starting, so this is a part of `fusee check`. It
has only the rules that need no guess about a type or an intention, and it reads only the functions
that a workflow calls or registers as its handlers.
"""

from __future__ import annotations

import inspect
import os
import sys
import sysconfig
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from fusee.lint.checker import findings_in
from fusee.lint.finding import Finding, Rule
from fusee.lint.sources import Function, Project
from fusee.lint.workflow_code import WorkflowFunction, reachable

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

RELIABLE_RULES = frozenset(
    {
        *(Rule.CLOCK, Rule.RANDOMNESS, Rule.IO, Rule.THREAD),
        *(Rule.DIRECT_STEP, Rule.MISSING_RETURN, Rule.STEP_STATE),
    }
)
_LISTED_MAX = 10
_INSTALLED = frozenset(("site-packages", "dist-packages"))


def mistakes_text(functions: Iterable[Callable[..., Any]]) -> str:
    """Describe what the reliable rules find in some workflows; "" if they find nothing."""
    inner = map(inspect.unwrap, functions)
    own = (one for one in inner if inspect.isfunction(one) and _package_of(one) != "fusee")
    places = [
        (_package_of(one), one.__code__.co_filename, one.__code__.co_firstlineno) for one in own
    ]
    if not (findings := _findings(frozenset(places))):
        return ""
    lines = [f"{one.path}:{one.line}: {one.message} [{one.rule}]" for one in findings[:_LISTED_MAX]]
    if len(findings) > _LISTED_MAX:
        lines.append(f"and {len(findings) - _LISTED_MAX:,} more, which `fusee check` lists")
    hint = f"To accept one line, end it with a comment such as # fusee: ignore[{findings[0].rule}]"
    return "\n  ".join(["workflow code has calls that a replay would not repeat:", *lines, hint])


def _package_of(function: Callable[..., Any]) -> str:
    return str(function.__module__).partition(".")[0]


@lru_cache(maxsize=32)
def _findings(places: frozenset[tuple[str, str, int]]) -> list[Finding]:
    """Check the functions at these packages, files and first lines. A simulator opens often."""
    files = {Path(file) for _, file, _ in places}
    imported = _imported_files({package for package, _, _ in places})
    # Earlier releases follow no chains, and a program that they open must still open.
    project = Project([], files | imported, follows_chains=False)
    entries = [
        (module, node)
        for _, file, line in places
        if (module := project.module_at(Path(file))) is not None
        for node in module.parents
        if isinstance(node, Function) and (*node.decorator_list, node)[0].lineno == line
    ]
    findings = findings_in(reachable(project, entries, WorkflowFunction.certainly_reached))
    return sorted(finding for finding in findings if finding.rule in RELIABLE_RULES)


def _imported_files(packages: set[str]) -> set[Path]:
    """Return the files of the application's modules. An installed package may be one of its own."""
    standard, files = sysconfig.get_path("stdlib") + os.sep, set[Path]()
    for name, module in sys.modules.copy().items():
        # Reading an attribute would import a lazy module.
        file = inspect.getattr_static(module, "__file__", None)
        if isinstance(file, str) and file.endswith(".py"):
            package = name.partition(".")[0]
            is_library = file.startswith(standard) or not _INSTALLED.isdisjoint(file.split(os.sep))
            if package in packages or not (is_library or package == "fusee"):
                files.add(Path(file))
    return files
